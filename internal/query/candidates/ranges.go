package candidates

import (
	"math"
	"strconv"
	"time"

	"github.com/tidewire/tidewire/internal/db/row"
)

// A guard may limit how long a range is, how far back it reaches, and may require that it begins
// before it ends. So a candidate has the shortest range that is not empty.

func (r Relation) isLower() bool { return r == AtMost || r == Less }

func (r Relation) isUpper() bool { return r == AtLeast || r == Greater }

// startOfRow returns the earliest time that some input has to follow, or NULL. A range begins
// there, since starts < $to AND ends > $from would otherwise get one that runs backwards.
func startOfRow(inputs []Input, samples [][]row.Value) (start row.Value) {
	for _, in := range inputs {
		for _, s := range in.Sources {
			for _, v := range samples[s.Sample] {
				if s.Relation.isUpper() && precedes(v, start) {
					start = v
				}
			}
		}
	}
	return start
}

// precedes reports whether a value is a time, and comes before another or that is NULL.
func precedes(v, other row.Value) bool {
	const earliestCount = 1e9 // Smaller integers are no seconds or milliseconds of this century.
	_, isTime := dayOf(v)
	isTime = isTime || v.Kind() == row.Int && v.Int() > earliestCount
	return isTime && (other.IsNull() || v.Kind() == other.Kind() && row.Compare(v, other, row.C) < 0)
}

func dayOf(v row.Value) (day time.Time, isTime bool) {
	text := v.String()
	day, err := time.Parse(time.DateOnly, text[:min(len(text), len(time.DateOnly))])
	return day, err == nil
}

var dayLayouts = map[row.Kind]string{row.Date: time.DateOnly, row.Timestamp: "2006-01-02T15:04:05", row.TimestampTZ: time.RFC3339}

// bounds returns the ends of a range that has a value.
func (in Input) bounds(s Source, v row.Value) []string {
	direction := 1
	if s.Relation.isLower() {
		direction = -1
	}
	if extremes := extremesOf(s.Type); extremes != nil {
		return []string{s.encode(v), extremes[max(direction, 0)]}
	}
	// A time that is converted to another type may move by hours, so the range has whole days.
	day, isTime := dayOf(v)
	if layout := dayLayouts[in.Type.Kind]; isTime && layout != "" && in.Type.Kind != v.Kind() {
		nearest := day.AddDate(0, 0, max(direction, 0))
		return []string{quote(nearest.Format(layout)), quote(nearest.AddDate(0, 0, direction).Format(layout))}
	}
	beyond := s.encode(neighbor(v, int64(direction)))
	switch {
	case s.Relation == Less, s.Relation == Greater, in.Type.Kind == row.Int && v.Kind() != row.Int:
		return []string{beyond}
	case s.Relation == AtLeast:
		return []string{beyond, s.encode(v)}
	}
	return []string{s.encode(v)}
}

// extremesOf returns the least and the greatest value of a type that has only a few.
func extremesOf(t row.Type) []string {
	switch {
	case t.Kind == row.Bool:
		return []string{"false", "true"}
	case len(t.Labels) > 0:
		return []string{quote(t.Labels[0]), quote(t.Labels[len(t.Labels)-1])}
	}
	return nil
}

// neighbor returns a nearby value that is less for the direction -1, and greater for 1. Where a
// type has no such step, it returns the value itself, which then selects nothing.
func neighbor(v row.Value, direction int64) row.Value {
	const second = 1e6 // A finer step would add a fraction, and guards may compare times as text.
	switch v.Kind() {
	case row.Int:
		return row.IntValue(v.Int() + direction)
	case row.Date:
		return row.DateValue(v.Int() + direction)
	case row.Timestamp:
		return row.TimestampValue(v.Int() + direction*second)
	case row.TimestampTZ:
		return row.TimestampTZValue(v.Int() + direction*second)
	case row.Float, row.Numeric:
		number, _ := strconv.ParseFloat(v.String(), 64) // Beyond its range, the value selects nothing.
		if direction < 0 {
			return row.FloatValue(math.Ceil(number) - 1)
		}
		return row.FloatValue(math.Floor(number) + 1)
	case row.Text:
		return row.TextValue(neighboringText(v.Text(), direction))
	case row.UUID:
		if direction < 0 {
			return row.TextValue("00000000-0000-0000-0000-000000000000")
		}
		return row.TextValue("ffffffff-ffff-ffff-ffff-ffffffffffff")
	}
	return v
}

// neighboringText keeps the form of a time that is stored as text, since a guard may parse it.
func neighboringText(text string, direction int64) string {
	if day, err := time.Parse(time.DateOnly, text); err == nil {
		return day.AddDate(0, 0, int(direction)).Format(time.DateOnly)
	}
	head := text[:min(len(text), len(time.DateTime))]
	for _, layout := range []string{time.DateTime, "2006-01-02T15:04:05"} {
		if at, err := time.Parse(layout, head); err == nil {
			return at.Add(time.Duration(direction)*time.Second).Format(layout) + text[len(head):]
		}
	}
	if direction < 0 {
		return ""
	}
	return text + "0"
}
