package syntax

import (
	"strconv"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/db/timeformat"
)

// Interval is an offset from $now. A day has 24 hours.
type Interval struct{ Months, Seconds int64 }

var intervalUnits = map[string]Interval{
	"second": {0, 1}, "sec": {0, 1}, "minute": {0, 60}, "min": {0, 60}, "hour": {0, 3600}, "day": {0, 86400}, "week": {0, 7 * 86400},
	"month": {1, 0}, "mon": {1, 0}, "year": {12, 0},
}

func parseInterval(text string, negative bool) (*Interval, bool) {
	const mostYears = 1000
	var sum Interval
	words := strings.Fields(strings.ToLower(text))
	for i := 0; i+1 < len(words); i += 2 {
		n, err := strconv.ParseUint(words[i], 10, 31)
		unit, known := intervalUnits[strings.TrimSuffix(words[i+1], "s")]
		sum.Months, sum.Seconds = sum.Months+int64(n)*unit.Months, sum.Seconds+int64(n)*unit.Seconds
		if err != nil || !known || sum.Months/12+sum.Seconds/(365*86400) > mostYears {
			return nil, false
		}
	}
	if negative {
		sum = Interval{-sum.Months, -sum.Seconds}
	}
	return &sum, len(words) > 0 && len(words)%2 == 0
}

// From adds the interval. As in PostgreSQL, a month after January 31 is the end of February.
func (i Interval) From(t time.Time) time.Time {
	moved := t.AddDate(0, int(i.Months), 0)
	if moved.Day() != t.Day() {
		moved = moved.AddDate(0, 0, -moved.Day())
	}
	return time.Unix(moved.Unix()+i.Seconds, int64(moved.Nanosecond()))
}

// IsNow reports whether the operand is $now, in any of its formats.
func (o Operand) IsNow() bool { return o.Kind == IsParam && timeformat.IsNow(o.Text) }
