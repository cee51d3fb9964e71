package session

import (
	"testing"

	"github.com/tidewire/tidewire/wire"
)

func TestNoPublishOvertakesARejectedOne(t *testing.T) {
	var s Session
	publish := func(tab string, run uint64) wire.Command {
		return wire.Command{Type: wire.TypePublish, Channel: "a", Tab: tab, Run: run}
	}
	check := func(what string, c wire.Command, queued, rejected bool) {
		t.Helper()
		if err := s.checkRun(c, queued); (err != nil) != rejected {
			t.Errorf("%s: error = %v, want rejected = %v", what, err, rejected)
		}
	}
	s.breakRun(publish("", 1).Named(), wire.Errorf(wire.CodeFrameRateLimit, "slower"), false)
	check("arrives later", publish("", 1), false, true)
	check("was queued earlier", publish("", 1), true, false)
	check("another tab", publish("t", 1), false, false)
	check("without a run", publish("", 0), false, false)
	s.breakRun(publish("", 1), wire.Errorf(wire.CodeHistoryUnavailable, "down"), true)
	check("queued behind an engine failure", publish("", 1), true, true)
	check("resent", publish("", 2), true, false)
	if len(s.broken) != 0 {
		t.Errorf("%d runs are still marked", len(s.broken))
	}
}
