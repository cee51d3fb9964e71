package candidates

import (
	"encoding/json"
	"math"
	"strconv"
	"time"

	"github.com/tidewire/tidewire/live/row"
)

// searchRunes is how much of a text is searched for. It is short enough for the usual bounds of an
// input, and long enough for a guard that requires a few characters.
const searchRunes = 16

// values returns inputs, as JSON, that have the source's relation to some stored values.
func (s Source) values(stored []row.Value) (all []string) {
	switch s.Relation {
	case Part:
		all = append(all, `""`)
	case Pattern:
		all = append(all, `"%"`)
	}
	for _, v := range stored {
		if !v.IsNull() {
			all = append(all, s.relatedTo(v))
		}
	}
	return all
}

func (s Source) relatedTo(v row.Value) string {
	switch s.Relation {
	case Less:
		return string(row.AppendJSON(nil, s.Type, neighbor(v, -1)))
	case Greater:
		return string(row.AppendJSON(nil, s.Type, neighbor(v, 1)))
	case Part:
		return quote(beginning(v.String()))
	case Pattern:
		return quote(beginning(v.String()) + "%")
	}
	return string(row.AppendJSON(nil, s.Type, v))
}

func quote(text string) string {
	quoted, _ := json.Marshal(text) // A string always has an encoding.
	return string(quoted)
}

func beginning(text string) string {
	runes := 0
	for offset := range text {
		if runes == searchRunes {
			return text[:offset]
		}
		runes++
	}
	return text
}

// neighbor returns a nearby value that is less for the direction -1, and greater for 1. Where a
// type has no such step, it returns the value itself, which then selects nothing.
func neighbor(v row.Value, direction int64) row.Value {
	const millisecond = 1000 // Clients know no finer times.
	switch v.Kind() {
	case row.Int:
		return row.IntValue(v.Int() + direction)
	case row.Date:
		return row.DateValue(v.Int() + direction)
	case row.Timestamp:
		return row.TimestampValue(v.Int() + direction*millisecond)
	case row.TimestampTZ:
		return row.TimestampTZValue(v.Int() + direction*millisecond)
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
