package rowguard

import (
	"maps"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/db/rowcheck"
	"github.com/tidewire/tidewire/live/feed"
)

func TestRevisionFindsAnotherAudience(t *testing.T) {
	old := digests{"id": "7", "org": "a", "name": "old"}
	renamed := digests{"id": "7", "org": "a", "name": "new"}
	foreign := digests{"id": "7", "org": "b", "name": "old"}
	at := time.Unix(100, 0)
	insert := func(d digests) []rowEvent {
		return []rowEvent{{op: feed.Insert, columns: d, position: "5", deletedBy: at}}
	}
	for name, c := range map[string]struct {
		stored   owner
		applied  feed.Position
		read     digests
		events   []rowEvent
		withheld bool
	}{
		"deleted while no node ran":   {stored: owner{Columns: old}, events: insert(foreign), withheld: true},
		"inserted while no node ran":  {stored: owner{Columns: old, DeletedAt: at}, read: foreign, withheld: true},
		"restored while no node ran":  {stored: owner{Columns: old, DeletedAt: at}, read: renamed},
		"moved while no node ran":     {stored: owner{Columns: old}, read: foreign},
		"deleted with its parent":     {stored: owner{Columns: old, DeletedAt: at, WithRelated: true}, events: insert(renamed), withheld: true},
		"only the old key is known":   {stored: owner{Columns: digests{"id": "7"}, DeletedAt: at}, events: insert(old), withheld: true},
		"another node has applied it": {stored: owner{Columns: old}, applied: "5", events: insert(foreign)},
		"the read is out of date":     {stored: owner{Columns: old, DeletedAt: at}, applied: "6", read: foreign},
		"the first row":               {events: insert(foreign)},
	} {
		r := &revision{ledger: newLedger(nil), audience: rowcheck.Audience{Columns: []string{"org"}}, read: c.read, events: c.events, upTo: "5"}
		c.stored.Columns = maps.Clone(c.stored.Columns)
		if err := r.revise(t.Context(), &c.stored, c.applied); err != nil || c.stored.ForeignUntil.Equal(at) != c.withheld {
			t.Errorf("%s: the record is %+v (error %v), want it to withhold: %v", name, c.stored, err, c.withheld)
		}
	}
}
