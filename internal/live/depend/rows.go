package depend

import (
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/held"
	"github.com/tidewire/tidewire/internal/query"
)

// These estimate what a watcher takes without rows, and what it spends on each row in its map, its
// postings and the index of its sets.
const (
	watcherBytes = 1024
	rowBytes     = 200
)

// copies has the last row that was copied for each watch, so that its watchers share the copy.
type copies map[*query.Watch]row.Row

// keep returns the columns of a changed row that the watcher reads, in memory of their own.
func (w *watcher) keep(c change, r row.Row) row.Row {
	if r == nil {
		return nil
	}
	kept := c.copies[w.Watch]
	if kept == nil || w.Query.Reads.Differs(kept, r) {
		kept = held.Row(r, w.Query.Reads)
		c.copies[w.Watch] = kept
	}
	return kept
}

// putRow adds or replaces a row that has passed [watcher.keep]. The watcher owns its rows.
func (w *watcher) putRow(r row.Row) {
	key := w.Query.Table.KeyOf(r)
	w.deleteRow(key)
	w.rows[key] = r
	w.ledger.Hold(r, rowBytes)
}

func (w *watcher) deleteRow(key row.Value) {
	if r := w.rows[key]; r != nil {
		delete(w.rows, key)
		w.ledger.Release(r, rowBytes)
	}
}

// clearRows replaces the rows by an empty map, or by nil if they become unknown.
func (w *watcher) clearRows(empty map[row.Value]row.Row) {
	for _, r := range w.rows {
		w.ledger.Release(r, rowBytes)
	}
	w.rows = empty
}

// countIn moves the watcher's memory to a ledger, which may be nil.
func (w *watcher) countIn(ledger *held.Ledger) {
	previous := w.ledger
	if previous == ledger {
		return
	}
	w.ledger = ledger
	previous.Add(-watcherBytes)
	ledger.Add(watcherBytes)
	move := func(r row.Row) {
		previous.Release(r, rowBytes)
		ledger.Hold(r, rowBytes)
	}
	for _, r := range w.rows {
		move(r)
	}
	for _, m := range w.moved {
		move(m.old)
		move(m.latest)
	}
}
