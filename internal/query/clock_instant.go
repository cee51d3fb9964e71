package query

import (
	"cmp"
	"iter"
	"time"

	"github.com/tidewire/tidewire/internal/db/row"
)

// compareInstant orders a stored instant and the clock. What a write would store as $now equals
// the clock, so today's date does in a column of dates.
func (k clock) compareInstant(millis float64, at time.Time) int {
	now := k.shifted(at)
	if millis == float64(now.Truncate(k.reader.Precision).UnixMilli()) {
		return 0
	}
	return cmp.Compare(millis, float64(now.UnixMilli()))
}

// nextInstant is [clockTest.next] for values that are read as instants.
func (t *clockTest) nextInstant(rows iter.Seq[row.Row], after time.Time) (first Boundary) {
	now := t.shifted(after)
	earliest, latest := float64(now.Add(-t.reader.Precision).UnixMilli()), float64(now.Add(horizon).UnixMilli())
	note := func(change time.Time) {
		if change.After(now) {
			first = first.Or(Boundary{At: after.Round(0).Add(change.Sub(now))})
		}
	}
	for r := range rows {
		v := r[t.column]
		if v.Kind() == row.Absent {
			return Boundary{Partial: true}
		}
		millis, readable := t.reader.Instant(v)
		if !readable && !v.IsNull() {
			t.unreadable.Store(true)
		}
		if !readable || millis < earliest || millis > latest {
			continue
		}
		reached := time.UnixMilli(int64(millis))
		passed := reached.Add(time.Millisecond)
		if reached.Equal(reached.Truncate(t.reader.Precision)) {
			passed = reached.Add(t.reader.Precision)
		}
		if t.op != opGe && t.op != opLt {
			note(reached)
		}
		if t.op != opGt && t.op != opLe {
			note(passed)
		}
	}
	if t.unreadable.Load() {
		first.Unreadable = t.source.table.Table + "." + t.source.table.Columns[t.column].Name
	}
	return first
}
