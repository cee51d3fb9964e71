package query

import (
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/walltime"
)

// This file passes values to a database that has no infinities, and no years outside 0 to 9999. Its
// zero date sorts first, and so stands for minus infinity.

// onWallClock returns an instant for the comparison with a column of wall times. A write compares
// the wall time itself, because that is what it stores for $now.
func (w *writer) onWallClock(v row.Value, t row.Type) row.Value {
	isEnd := v.Int() == row.Infinity || v.Int() == row.NegInfinity
	if t.Zone == nil || v.Kind() != row.TimestampTZ || isEnd || w.writeTime != nil {
		return v
	}
	at := walltime.ForComparison(v.Time(), t.Zone)
	if at.Equal(v.Time()) {
		return v
	}
	return row.TimeValue(at)
}

// nearestStorable returns a value for a comparison. The database would reject one outside its
// range, or read it as zero.
func nearestStorable(v row.Value) row.Value {
	const microsPerDay = int64(24 * time.Hour / time.Microsecond)
	first := row.TimeValue(time.Date(1, 1, 1, 0, 0, 0, 0, time.UTC)).Int()
	last := row.TimeValue(time.Date(10000, 1, 1, 0, 0, 0, 0, time.UTC)).Int() - 1
	if v.Kind() == row.Date {
		first, last = first/microsPerDay, last/microsPerDay
	}
	switch {
	case v.IsPartialDate():
	case v.IsTime() && v.Int() < first:
		return row.TimestampValue(row.NegInfinity)
	case v.Kind() == row.Date && v.Int() > last:
		return row.DateValue(last)
	case v.IsTime() && v.Int() > last:
		return row.TimestampValue(last)
	case v.Kind() == row.Numeric && (v.Text() == "NaN" || strings.HasSuffix(v.Text(), "Infinity")):
		return row.FloatValue(map[bool]float64{false: 1e300, true: -1e300}[v.Text()[0] == '-'])
	}
	return v
}
