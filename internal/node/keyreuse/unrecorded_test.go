package keyreuse

import (
	"testing"

	"github.com/tidewire/tidewire/internal/db/feed"
)

func TestInsertThatArrivesWithAReplayedDeletionIsAReuse(t *testing.T) {
	t.Parallel()
	insert := rowEvent{op: feed.Insert}
	r := &revision{Ledger: New(nil, Options{}), keeper: &Keeper{Database: struct{ DatabaseKeeper }{}}}
	r.events = []rowEvent{{op: feed.Delete, replayed: true, columns: digests{"id": "7"}}, insert}
	if got := r.reuseForDevices([]rowEvent{insert}); len(got) != 2 || !isDeletion(got[0]) {
		t.Errorf("got %+v, want the deletion and the insert", got)
	}
}
