package live

import (
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/nest"
	"github.com/tidewire/tidewire/internal/live/window"
	"github.com/tidewire/tidewire/internal/query"
)

// entryWindow is the window of an entry, with what its strategy keeps beside the rows.
type entryWindow struct {
	sets   *query.Sets  // the inner rows of a dependent entry; used by its worker alone
	tree   *nest.Tree   // its includes, likewise
	totals *groupTotals // of an aggregated entry; nil once it needs a read
	// borrowed means that the window is immutable, and that the viewers of a shared entry show it.
	borrowed bool

	window.Window
}

// newWindow makes a window of rows in their order, whose keys nobody holds. complete and boundary
// are those of [window.Window].
func newWindow(
	q *query.Query, images []*window.Image, complete bool, boundary row.Row,
) *entryWindow {
	return &entryWindow{Window: window.Of(q, images, complete, boundary, nil)}
}

// newOwnedWindow is [newWindow] for an entry that holds the keys of the rows.
func newOwnedWindow(
	owner *Entry, q *query.Query, images []*window.Image, complete bool, boundary row.Row,
) *entryWindow {
	return &entryWindow{Window: window.Of(q, images, complete, boundary, (*keyHolder)(owner))}
}

// low reports whether the slack should be filled by a read.
func (w *entryWindow) low() bool { return !w.borrowed && w.Low() }

// disown releases the keys of a window that is no longer maintained. w may be nil.
func (w *entryWindow) disown() {
	if w != nil {
		w.Disown()
	}
}
