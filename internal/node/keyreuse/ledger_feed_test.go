package keyreuse

import (
	"strconv"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/live/rowcheck"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/rowguard"
)

func TestReuseShowsWhileDeletionsFillTheQueue(t *testing.T) {
	t.Parallel()
	l, id := New(nil, Options{}), rowID{key: "7"}
	l.lastGap = time.Now().Add(-time.Hour)
	l.queued = maxRowEvents
	written := time.Now()
	insert := rowEvent{op: feed.Insert, columns: digests{"org": "other"}, deletedBy: l.lastGap}
	if l.queueLocked(id, rowEvent{op: feed.Delete}) {
		t.Fatal("the queue has no bound")
	}
	if !l.queueLocked(id, insert) {
		t.Fatal("the insert is dropped too")
	}
	o := owner{Columns: digests{"org": "acme"}}
	for _, e := range l.backlogs[id].events {
		o.apply(e, rowcheck.Audience{Columns: []string{"org"}}, period{})
	}
	if o.ForeignUntil.Before(written) {
		t.Errorf("data is withheld until %v, but some was written at %v", o.ForeignUntil, written)
	}
}

func TestWriteHasItsRowReadWhileTheFeedFillsTheQueue(t *testing.T) {
	t.Parallel()
	l := New(nil, Options{Keepers: map[string]*Keeper{"object": {}}})
	l.audiences = map[string]rowcheck.Audience{"note": {Key: []string{"id"}}}
	for i := range roomFor(feed.Insert) {
		l.queueLocked(rowID{key: strconv.Itoa(i)}, rowEvent{op: feed.Insert})
	}
	rule, err := rowguard.NewRule("object", "note.{id}", &access.RowGuard{Entity: "note"})
	if err != nil {
		t.Fatal(err)
	}
	l.NoteRetained(rule, "note.written")
	if l.backlogs[rowID{rule.Scope, "written"}] == nil {
		t.Error("no read is due, so the record may keep a member who was removed before the write")
	}
}
