package documents

import (
	"context"
	"sync"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
)

// inbox is the work of a document's pump, a goroutine that exists while there is some.
type inbox struct {
	mu      sync.Mutex // guards below; taken after the mu of a document or of the tables
	rows    []arrival
	bytes   int
	stale   bool // the rows must be read again
	moved   bool // cursors have changed
	pumping bool
	// reloaded is closed after the last read that was asked for.
	reloaded chan struct{}
}

// arrival is a new row of a document.
type arrival struct {
	row row.Row // a pair of id and data
	// tx has inserted it, and is kept without its changes. It is nil if a poll has found the row.
	tx *feed.Tx
}

// rowOverhead is about what a row or a message takes in a queue, beside its data.
const rowOverhead = 128

// arrive queues a row from the feed. If the pump is far behind, it reads the table instead.
func (d *document) arrive(a arrival) {
	in := &d.inbox
	in.mu.Lock()
	defer in.mu.Unlock()
	size := len(a.row[1].Text()) + rowOverhead
	if in.bytes > d.decl.Load().MaxBytes || !d.service.hasRoom(size) {
		in.markStaleLocked()
	} else {
		in.rows = append(in.rows, a)
		in.bytes += size
		d.service.memory.Add(int64(size))
	}
	d.wakeLocked()
}

func (d *document) reread() {
	d.inbox.mu.Lock()
	defer d.inbox.mu.Unlock()
	d.inbox.markStaleLocked()
	d.wakeLocked()
}

func (in *inbox) markStaleLocked() {
	if !in.stale {
		in.stale = true
		in.reloaded = make(chan struct{})
	}
}

// awaitCurrent returns when a loaded copy has lost the edits that were deleted before the caller's
// barrier. They may be those of a deleted row, whose key now belongs to other users.
func (d *document) awaitCurrent(ctx context.Context) error {
	if d.service.Rows.Guards.WithoutFeed() {
		d.reread()
	}
	d.inbox.mu.Lock()
	reloaded := d.inbox.reloaded
	d.inbox.mu.Unlock()
	select {
	case <-reloaded:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (d *document) cursorsMoved() {
	d.inbox.mu.Lock()
	defer d.inbox.mu.Unlock()
	d.inbox.moved = true
	d.wakeLocked()
}

func (d *document) wakeLocked() {
	if !d.inbox.pumping {
		d.inbox.pumping = true
		d.service.spawn(d.pump)
	}
}

// pump applies the inbox and tells the members. Work that arrives meanwhile is merged into one
// message.
func (d *document) pump() {
	in := &d.inbox
	for {
		in.mu.Lock()
		rows, bytes, stale, moved, reloaded := in.rows, in.bytes, in.stale, in.moved, in.reloaded
		in.rows = nil
		in.stale = false
		in.moved = false
		idle := len(rows) == 0 && !stale && !moved
		in.pumping = !idle
		in.mu.Unlock()
		if idle {
			return
		}
		if stale {
			d.refresh()
			close(reloaded)
		} else if news := d.sinceLoad(rows); len(news) > 0 {
			d.apply(news)
		}
		if moved {
			d.sendCursors()
		}
		in.mu.Lock()
		in.bytes -= bytes
		in.mu.Unlock()
		d.service.memory.Add(-int64(bytes))
	}
}

// sinceLoad leaves out the rows that were inserted before the last load. That load has them, unless
// they were deleted, and then a late feed must not bring them back.
func (d *document) sinceLoad(arrivals []arrival) (rows []row.Row) {
	for _, a := range arrivals {
		if a.tx == nil || d.fence == nil || !d.fence.Includes(a.tx) {
			rows = append(rows, a.row)
		}
	}
	return rows
}
