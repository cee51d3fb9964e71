package depend

import (
	"cmp"
	"context"
	"errors"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/rowstream"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/live/batch"
	"github.com/tidewire/tidewire/internal/query"
)

// maxWatchedBytes bounds the rows that a read keeps of one inner table for one tracker. With more,
// as with too many rows, the database decides about each change.
const maxWatchedBytes = 16 << 20

// Load reads the rows of new trackers of one query, and returns the number of statements. Where the
// database allows it, one statement reads a table for all trackers.
func Load(ctx context.Context, s feed.Snapshot, trackers []*Tracker) (statements int, err error) {
	for i, watch := range trackers[0].bound.Query.Watches() {
		most := trackers[0].maxRows(watch)
		var wanted []*watcher
		var bounds []*query.Bound
		for _, t := range trackers {
			if i < len(t.watchers) { // It was borrowed before the snapshot began.
				continue
			}
			w, filled, err := t.nextWatcher()
			if err != nil {
				return statements, err
			}
			t.watchers = append(t.watchers, w)
			overflows := t.aggregates(watch) && t.SourceRows > most
			if !filled && !overflows && (t.skip|t.Oversized)>>i&1 == 0 {
				w.rows = map[row.Value]row.Row{}
				wanted = append(wanted, w)
				bounds = append(bounds, w.bound)
			}
		}
		bit := uint64(1) << i
		n, err := batch.Select(ctx, s, watch.Query.Table, bounds, most+1, trackers[0].sinkOf(wanted, bit, most))
		if errors.Is(err, rowstream.ErrRowTooLarge) && len(trackers) == 1 && trackers[0].mayCancel(bit) {
			trackers[0].Oversized |= bit
			err = rowstream.ErrAbandoned
		}
		statements += n
		if err != nil {
			return statements, err
		}
	}
	return statements, nil
}

// Borrow takes as many watches as it can from the tracker's loan, and reports whether those are
// all. Otherwise [Load] reads the rest.
func (t *Tracker) Borrow() bool {
	for len(t.watchers) < len(t.bound.Query.Watches()) {
		w, filled, err := t.nextWatcher()
		if err != nil || !filled { // Load will meet the same error.
			return false
		}
		t.watchers = append(t.watchers, w)
	}
	return true
}

// nextWatcher binds the first watch that has no watcher. filled means that its rows need no read.
func (t *Tracker) nextWatcher() (w *watcher, filled bool, err error) {
	watch := t.bound.Query.Watches()[len(t.watchers)]
	w = &watcher{Watch: watch, tracker: t}
	w.bound, err = t.Sets().Bind(watch)
	if err != nil {
		return nil, false, err
	}
	w.access = w.bound.Access()
	if len(w.access) == 0 {
		w.rows = map[row.Value]row.Row{}
		return w, true, nil
	}
	return w, t.Loan.fill(w, t.maxRows(watch)), nil
}

// mayCancel reports whether the next load would leave out the watch with a bit. Only the first 64
// have one.
func (t *Tracker) mayCancel(bit uint64) bool { return t.MaxBytes > 0 && bit != 0 }

// sinkOf returns a sink that fills the watchers of one watch, within the limits of t.
func (t *Tracker) sinkOf(watchers []*watcher, bit uint64, maxRows int) rowstream.Sink {
	maxBytes := min(cmp.Or(t.MaxBytes, maxWatchedBytes), maxWatchedBytes)
	bytes := make([]int, len(watchers))
	var waste rowstream.Waste
	sink := rowstream.Sink{Take: func(at int, r row.Row) error {
		w := watchers[at]
		if w.rows == nil && t.mayCancel(bit) {
			return waste.Discard(r)
		}
		if w.rows == nil {
			return nil
		}
		w.rows[w.Query.Table.KeyOf(r)] = r
		bytes[at] += rowstream.Size(r)
		switch {
		case bytes[at] > maxBytes:
			w.rows = nil
			w.tracker.Oversized |= bit
		case len(w.rows) > maxRows:
			w.rows = nil
			w.tracker.skip |= bit
		}
		return nil
	}}
	if t.mayCancel(bit) {
		sink.RowLimit = func() int { return maxBytes }
	}
	return sink
}

// maxRows returns the most rows that the tracker keeps for a watch.
func (t *Tracker) maxRows(w *query.Watch) int {
	isReplaceable := w.Statement || t.aggregates(w) && !w.Query.Narrows
	switch {
	case !w.Selective:
		return sqlinfo.MaxCommonRows
	case isReplaceable && t.OldRows != nil && t.OldRows.Covers(w.Query.Table, w.Query.Reads):
		return fewRows
	}
	return sqlinfo.MaxWatchedRows
}
