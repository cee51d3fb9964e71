package rowguard

import (
	"strconv"
	"testing"

	"github.com/tidewire/tidewire/live/feed"
)

func TestOverflowsAreBoundedAndForgetNoDeletion(t *testing.T) {
	t.Parallel()
	const rows = 2000
	l := newLedger(nil)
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
