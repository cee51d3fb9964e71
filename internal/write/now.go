package write

import (
	"time"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/timeformat"
)

// timeValue returns a time as the value of a column.
func timeValue(c row.Column, format string, at time.Time) (row.Value, error) {
	at = at.Truncate(c.TimeStep) // The database would round half of all times into the future.
	t := c.Type
	switch {
	case t.Zone != nil: // A text without a zone would be read in that zone.
		format = timeformat.Of(c)
	case format != timeformat.Auto:
	case t.Kind == row.Timestamp, t.Kind == row.Date, t.Kind == row.Opaque: // time is opaque
		t = row.Type{Kind: row.TimestampTZ} // PostgreSQL converts it to the database's time zone
	default:
		format = timeformat.Of(c)
	}
	if isDynamic(t) && format == timeformat.OfDefault(c) {
		t = row.Type{Engine: row.SQLite, Kind: row.Dynamic} // a default may contradict the type
	}
	raw, err := timeformat.JSON(format, at)
	if err != nil {
		return row.Value{}, err
	}
	return valueOf(t, raw)
}

// stamp notes that the write stores a value for $now in a column, and returns that value.
func (r *run) stamp(column int, v row.Value) row.Value {
	if r.stamps == nil {
		r.stamps = map[int]row.Value{}
	}
	r.stamps[column] = v
	return v
}

// unwritten returns a copy of the run that judges the record before the write. A time in that
// record has passed, even if it equals the coarse value that the write is about to store.
func (r *run) unwritten() *run {
	before := *r
	before.stamps = nil
	return &before
}
