package depend

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/query"
)

// maxDeltas bounds the deltas of one transaction. With more, the result is read again.
const maxDeltas = 10_000

// Delta is a change of the source of a [query.Aggregation]. It leaves the tracker exact. Old and
// New have all columns that the query reads, and are nil where the row is outside the watch.
type Delta struct {
	Key      row.Value
	Old, New row.Row
}

// TakeDeltas returns the deltas since the last call, in their order.
func (t *Tracker) TakeDeltas() []Delta {
	deltas := t.deltas
	t.deltas = nil
	return deltas
}

// aggregates reports whether a watch is the source of the tracker's aggregation.
func (t *Tracker) aggregates(w *query.Watch) bool {
	a := t.bound.Query.Aggregation()
	return a != nil && a.Source == w
}

// keepDelta keeps a change of an aggregation's source for [Tracker.TakeDeltas]. It reports whether
// the result has to be read instead, because a version of the row is not known well enough.
func (w *watcher) keepDelta(c change) (outdated bool) {
	old, now := c.Old, c.New
	if w.rows != nil && old != nil {
		old = w.rows[c.key]
	}
	if old != nil {
		now = Filled(w.Query, now, old)
	}
	if Unchanged(w.Query, old, now, c.Op) {
		return false
	}
	d := Delta{Key: c.key}
	if w.mayMatch(old) {
		d.Old = old
	}
	if w.mayMatch(now) {
		now = w.keep(c, now)
		d.Key = w.Query.Table.KeyOf(now)
		d.New = now
	}
	w.remember(c, now, d.New != nil)
	if d.Old == nil && d.New == nil {
		return false
	}
	reads := w.Query.Reads
	if !d.Old.Complete(reads) || !d.New.Complete(reads) || len(w.tracker.deltas) == maxDeltas {
		return true
	}
	w.tracker.deltas = append(w.tracker.deltas, d)
	return false
}

// remember updates the rows of an aggregation's source. A row that has left the watch stays in its
// last version, because [query.Sets.RevokedSince] needs it if the result is read again. When the
// rows become too many, the watcher forgets them all.
func (w *watcher) remember(c change, now row.Row, matches bool) {
	key := c.key
	_, held := w.rows[key]
	if w.rows == nil || !held && !matches {
		return
	}
	w.ownRows()
	switch {
	case now == nil:
		w.deleteRow(key)
		w.unpost(posting(byKey, key))
	case held:
		w.putRow(w.keep(c, now))
	case len(w.rows) < sqlinfo.MaxWatchedRows:
		w.putRow(w.keep(c, now))
		w.post(posting(byKey, key))
	default:
		w.forgetRows()
	}
}

// forgetRows makes the watcher rely on the old rows of changes.
func (w *watcher) forgetRows() {
	byKeys := make(map[uint64]bool, len(w.rows))
	for key := range w.rows {
		p := posting(byKey, key)
		byKeys[p] = true
		w.index.postings.remove(p, w)
	}
	w.postings = slices.Clone(slices.DeleteFunc(w.postings, func(p uint64) bool { return byKeys[p] }))
	w.clearRows(nil)
	w.postWithoutRows()
}
