package depend

import (
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/live/held"
)

// The rows of a [query.Watch.Statement] decide nothing in memory. A watcher keeps them only to
// recognize a change by its key, and the old row of the change serves as well. So while old rows
// are to be had, such a watcher keeps few rows, and neither stores nor rereads the others. Old rows
// are requested for this purpose once the copies cost more than a shared index is likely to.
const (
	// fewRows bounds the rows of a statement or an aggregation while old rows are available.
	fewRows = 200
	// maxCopies is the number of rows of one table that larger watchers may keep together before
	// old rows are requested in their place.
	maxCopies = 20_000
)

// movedRow is a row that has changed since the result was read, in a watch that keeps no rows.
type movedRow struct{ old, latest row.Row }

// replaceCopies counts the watcher's rows as copies that old rows could replace, and requests these
// if there are many.
func (w *watcher) replaceCopies() {
	if !w.Statement || len(w.rows) <= fewRows {
		return
	}
	w.copies = len(w.rows)
	w.index.copies += w.copies
	if w.index.copies > maxCopies {
		w.needOldRows()
	}
}

// noteMoved remembers an update in a guarded watch that keeps no rows, because it may have taken
// the row out of the actor's sight.
func (w *watcher) noteMoved(c change) {
	if !w.Guarded || !w.Statement || c.Old == nil || c.New == nil {
		return
	}
	m, noted := w.moved[c.key]
	known := c.Old.Complete(w.Query.Filter) && w.mayMatch(c.Old)
	switch {
	case noted:
		w.ledger.Release(m.latest, rowBytes)
		m.latest = w.keep(c, Filled(w.Query, c.New, m.latest))
	case known && len(w.moved) < sqlinfo.MaxWatchedRows:
		m = movedRow{held.Row(c.Old, w.Query.Reads), w.keep(c, Filled(w.Query, c.New, c.Old))}
		w.ledger.Hold(m.old, rowBytes)
	default:
		return
	}
	if w.moved == nil {
		w.moved = map[row.Value]movedRow{}
	}
	w.ledger.Hold(m.latest, rowBytes)
	w.moved[w.Query.Table.KeyOf(m.latest)] = m
}
