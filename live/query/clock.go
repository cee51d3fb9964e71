package query

import (
	"strconv"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/db/timeformat"
	"github.com/tidewire/tidewire/live/row"
)

// interval is an offset from $now. A day has 24 hours.
type interval struct{ months, seconds int64 }

var intervalUnits = map[string]interval{
	"second": {0, 1}, "sec": {0, 1}, "minute": {0, 60}, "min": {0, 60}, "hour": {0, 3600}, "day": {0, 86400}, "week": {0, 7 * 86400},
	"month": {1, 0}, "mon": {1, 0}, "year": {12, 0},
}

func parseInterval(text string, negative bool) (*interval, bool) {
	const mostYears = 1000
	var sum interval
	words := strings.Fields(strings.ToLower(text))
	for i := 0; i+1 < len(words); i += 2 {
		n, err := strconv.ParseUint(words[i], 10, 31)
		unit, known := intervalUnits[strings.TrimSuffix(words[i+1], "s")]
		sum.months, sum.seconds = sum.months+int64(n)*unit.months, sum.seconds+int64(n)*unit.seconds
		if err != nil || !known || sum.months/12+sum.seconds/(365*86400) > mostYears {
			return nil, false
		}
	}
	if negative {
		sum = interval{-sum.months, -sum.seconds}
	}
	return &sum, len(words) > 0 && len(words)%2 == 0
}

// from adds the interval. As in PostgreSQL, a month after January 31 is the end of February.
func (i interval) from(t time.Time) time.Time {
	moved := t.AddDate(0, int(i.months), 0)
	if moved.Day() != t.Day() {
		moved = moved.AddDate(0, 0, -moved.Day())
	}
	return time.Unix(moved.Unix()+i.seconds, int64(moved.Nanosecond()))
}

func (o operand) isNow() bool { return o.kind == isParam && timeformat.IsNow(o.text) }

// clock is $now, which is read each time a statement is written.
type clock struct {
	shift  interval
	format string
	typ    row.Type
}

// clock compiles $now in the format of the column that it is compared with.
func (c *compiler) clock(now, column operand) operand {
	col := c.q.terms[column.term].Column
	k := clock{format: "$" + now.text, typ: wide(col.Type)}
	if now.shift != nil {
		k.shift = *now.shift
	}
	switch {
	case k.format != timeformat.Auto:
	case k.typ.Kind == row.Timestamp || k.typ.Kind == row.Date: // compared in the database's time zone
		k.typ = row.Type{Kind: row.TimestampTZ}
	default:
		k.format = timeformat.Of(col)
	}
	if c.sqlite() {
		k.typ = c.kind(row.Dynamic)
	}
	if _, err := k.read(); err != nil {
		c.fail(now.pos, "$%s cannot be compared with column %s, which is %s", now.text, col.Name, col.Type.Kind)
	}
	c.reportClockColumns(column.term, timeformat.Comparison{
		Format:   k.format,
		Explicit: "$"+now.text != timeformat.Auto,
		AsText:   c.hasTextAffinity(column.term),
	})
	now.kind, now.term = isColumn, c.addTerm("$now", col.Type, k)
	return now
}

func (k clock) read() (row.Value, error) { return k.valueAt(time.Now()) }

func (k clock) valueAt(now time.Time) (row.Value, error) {
	at := k.shift.from(now.UTC())
	if k.typ.Kind == row.TimestampTZ {
		return row.TimeValue(at), nil
	}
	raw, err := timeformat.JSON(k.format, at)
	if err != nil {
		return row.Value{}, err
	}
	return row.ParseJSON(k.typ, raw)
}

func (w *writer) clock(k clock) {
	v, _ := k.read() // the compiler has tried it
	w.value(v, k.typ, true)
}
