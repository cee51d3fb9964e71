package keyreuse

import (
	"encoding/json"
	"strconv"
	"testing"

	"github.com/tidewire/tidewire/internal/db/feed"
)

func TestOverflowsAreBoundedAndForgetNoDeletion(t *testing.T) {
	t.Parallel()
	const rows = 2000
	l := New(nil, Options{})
	l.queued = maxRowEvents
	for i := 0; i < rows; i += 2 {
		l.queueLocked(rowID{key: strconv.Itoa(i)}, rowEvent{op: feed.Delete})
		for _, f := range l.overflows[""] {
			f.count = overflowDeletions
		}
	}
	if got := len(l.overflows[""]); got != maxOverflows || len(l.backlogs) > 0 {
		t.Errorf("got %d overflows and %d backlogs, want %d and none", got, len(l.backlogs), maxOverflows)
	}
	for i := range rows {
		if got, want := len(l.overflowedLocked(rowID{key: strconv.Itoa(i)}, nil)), 1-i%2; got != want {
			t.Fatalf("row %d has %d deletions, want %d", i, got, want)
		}
	}
}

func TestFilterSurvivesTheJournal(t *testing.T) {
	t.Parallel()
	stopped, started := New(nil, Options{}), New(nil, Options{})
	stopped.overflowLocked(rowID{key: "deleted"}, rowEvent{op: feed.Delete, position: "\xff1"})
	if pages := stopped.duePages("", running); len(pages) > 0 {
		t.Error("a filter is written while it grows")
	}
	for _, written := range stopped.duePages("", stopping) {
		text, _ := json.Marshal(written)
		read, err := parsePage(string(text))
		if err != nil {
			t.Fatal(err)
		}
		started.queuePage("", "id", read)
	}
	for key, want := range map[string]int{"deleted": 1, "kept": 0} {
		if got := len(started.overflowedLocked(rowID{key: key}, nil)); got != want {
			t.Errorf("the %s row has %d deletions, want %d", key, got, want)
		}
	}
	if ids := started.settledPages(""); len(ids) > 0 {
		t.Error("the page goes before its filter is drained")
	}
}
