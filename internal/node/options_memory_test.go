package node

import (
	"testing"

	"github.com/tidewire/tidewire/internal/base/memory"
)

func TestTheNumberOfResultsFollowsTheirBudget(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		given Limits
		want  int
	}{
		{Limits{LiveBytes: 64 << 20}, 10_000},
		{Limits{LiveBytes: 1 << 30}, 65_536},
		{Limits{LiveBytes: 1 << 30, LiveQueries: 5}, 5},
		{Limits{}, max(10_000, memory.ForLiveQueries()/bytesPerResult)},
	} {
		if got := (Options{Limits: c.given}).withDefaults().Limits.LiveQueries; got != c.want {
			t.Errorf("%d bytes, %d given: %d results, want %d", c.given.LiveBytes, c.given.LiveQueries, got, c.want)
		}
	}
}
