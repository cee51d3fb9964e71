package keyreuse

import (
	"maps"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/live/rowcheck"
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
		r := &revision{Ledger: New(nil, Options{}), audience: rowcheck.Audience{Columns: []string{"org"}}, upTo: "5"}
		if c.read != nil {
			r.read = &rowEvent{op: feed.Update, columns: c.read}
		}
		c.stored.Columns = maps.Clone(c.stored.Columns)
		r.revise(&c.stored, after(c.events, c.applied), c.applied, period{})
		if c.stored.ForeignUntil.Equal(at) != c.withheld {
			t.Errorf("%s: the record is %+v, want it to withhold: %v", name, c.stored, c.withheld)
		}
	}
}

func TestOnlyACreationWithinAGapIsANewRow(t *testing.T) {
	at := func(seconds int64) creation {
		return creation{Column: "created_at timestamptz", Millis: seconds * 1000}
	}
	unwatched := period{time.Unix(100, 0), time.Unix(200, 0)}
	for name, c := range map[string]struct {
		old, now creation
		gap      period
		want     bool
	}{
		"within the gap":     {at(10), at(150), unwatched, true},
		"unchanged":          {at(99), at(99), unwatched, false},
		"a backfill":         {at(10), at(50), unwatched, false},
		"a later upsert":     {at(10), at(250), unwatched, false},
		"a new column":       {creation{}, at(150), unwatched, false},
		"another type":       {creation{Column: "created_at timestamp", Millis: 10}, at(150), unwatched, false},
		"written after it":   {at(10), at(200), period{time.Unix(201, 0), time.Unix(200, 0)}, false},
		"without any column": {creation{}, creation{}, unwatched, false},
	} {
		if got := c.now.succeeds(c.old, c.gap); got != c.want {
			t.Errorf("%s: succeeds = %v, want %v", name, got, c.want)
		}
	}
}
