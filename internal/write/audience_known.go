package write

import (
	"bytes"
	"encoding/json"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/timeformat"
)

// A response keeps the values that its user knows without a query: those that the client has
// supplied, and those that follow from the declaration and a row that the user had. A trigger may
// store another value, so each is compared with the stored one.

// sum is a value that increments have stored, with the total of their amounts.
type sum struct {
	cell
	added float64
}

// noteWritten notes what the client knows of a row from its own write. The audience may be nil.
func (a *audience) noteWritten(r *run, stored row.Row) {
	s := a.subjectOfRow(r, stored)
	if s == nil {
		return
	}
	if len(a.w.steps) > 1 {
		s.noteStep(r, stored)
	}
	s.filled = nil
	for i, v := range stored {
		if !v.IsNull() && v.Kind() != row.Absent {
			s.filled = append(s.filled, r.table.Columns[i].Name)
		}
	}
	for _, to := range r.sets {
		s.noteSet(r, to, stored[to.column])
	}
	for i, from := range r.finder().keySources {
		column := r.finder().key[i]
		if from.isKnownToClient() {
			s.noteSet(r, set{column: column, source: from}, stored[column])
		}
	}
}

// noteStep marks the values of earlier steps that a step has replaced.
func (s *subject) noteStep(r *run, stored row.Row) {
	if len(s.replaced) == 0 {
		s.isNew = r.w.def.Insert != nil
	}
	for c := range s.replaced {
		s.replaced[c] = true
	}
	for _, i := range r.seen.Columns {
		c := r.table.Columns[i]
		s.replaced[cellOf(c.Name, row.AppendJSON(nil, c.Type, stored[i]))] = false
	}
}

// noteVersion notes a returned value. If the response also has it as a final one, that counts.
func (s *subject) noteVersion(c cell, isReplaced bool) {
	if _, isNoted := s.replaced[c]; !isNoted || !isReplaced {
		s.replaced[c] = isReplaced
	}
}

func (s *subject) hasReplacedCell() bool {
	return slices.ContainsFunc(s.cells, func(c cell) bool { return s.replaced[c] })
}

func (s *subject) noteSet(r *run, to set, stored row.Value) {
	c := r.table.Columns[to.column]
	raw, err := to.json(&r.in)
	if err != nil || stored.Kind() == row.Absent || !to.isFixed() && !to.isKnownToClient() {
		return
	}
	told := cellOf(c.Name, row.AppendJSON(nil, c.Type, stored))
	origins := r.origins.Load()
	isOnlyWriter := origins != nil && !origins.hasTriggers && len(r.audience.w.steps) <= 1
	switch {
	case isOnlyWriter && (to.adds || to.isFixed()): // The database may round it, but adds nothing.
		s.predicted[told] = true
	case to.subtracts:
		s.noteSum(told, -numberOf(string(raw)))
	case to.adds:
		s.noteSum(told, numberOf(string(raw)))
	case to.isKnownToClient() && isStoredAs(c.Type, raw, stored):
		s.supplied[told] = true
	case isStoredAs(c.Type, to.literal, stored), to.now != "" && isPresentTime(c, to.now, r.in.at, stored):
		s.predicted[told] = true
	}
}

func (s *subject) noteSum(stored cell, amount float64) {
	for _, earlier := range slices.Backward(s.sums) {
		if earlier.column == stored.column {
			amount += earlier.added
			break
		}
	}
	s.sums = append(s.sums, sum{stored, amount})
}

// followsFromOld reports whether a user who had the row before the write knows a cell.
func (s *subject) followsFromOld(c cell) bool {
	if s.former[c] || s.predicted[c] {
		return true
	}
	for old := range s.former {
		if old.column == c.column && slices.ContainsFunc(s.sums, func(to sum) bool { return to.cell == c && to.beganAt(old) }) {
			return true
		}
	}
	return false
}

// beganAt allows for the rounding of a float of 32 bits.
func (to sum) beganAt(old cell) bool {
	before := numberOf(old.value)
	tolerance := min(1e-6*(math.Abs(before)+math.Abs(to.added)), 0.5)
	return math.Abs(before+to.added-numberOf(to.value)) <= tolerance
}

// numberOf reads JSON as an increment does, for which NULL and a missing amount are 0.
func numberOf(text string) float64 {
	if text == "" || text == "null" {
		return 0
	}
	n, err := strconv.ParseFloat(strings.Trim(text, `"`), 64)
	if err != nil {
		return math.NaN()
	}
	return n
}

// isStoredAs reports whether a column holds a value, perhaps in its own form, as 1.50 is for 1.5.
func isStoredAs(t row.Type, raw json.RawMessage, stored row.Value) bool {
	if raw == nil {
		return false
	}
	v, err := valueOf(t, raw)
	if err != nil {
		return false
	}
	if exact := t.InBytes(); exact.Ordered() == nil && row.Compare(v, stored, exact.Collation) == 0 {
		return true
	}
	return isSameJSON(row.AppendJSON(nil, t, v), row.AppendJSON(nil, t, stored))
}

// isSameJSON ignores white space and the order of members, which jsonb does not keep.
func isSameJSON(a, b []byte) bool {
	decode := func(text []byte) (value any) {
		d := json.NewDecoder(bytes.NewReader(text))
		d.UseNumber()
		if d.Decode(&value) != nil {
			return text
		}
		return value
	}
	return bytes.Equal(a, b) || reflect.DeepEqual(decode(a), decode(b))
}

// isPresentTime reports whether a column that was set to $now holds the time of the write. The
// database may have rounded it, moved it to its time zone, or taken it from its own clock.
func isPresentTime(c row.Column, format string, at time.Time, stored row.Value) bool {
	const clocks, zones, day = time.Minute, 14 * time.Hour, 24 * time.Hour
	switch stored.Kind() {
	case row.TimestampTZ:
		return stored.Time().Sub(at).Abs() <= clocks
	case row.Timestamp:
		offset := stored.Time().Sub(at).Round(15 * time.Minute)
		return offset.Abs() <= zones && stored.Time().Sub(at.Add(offset)).Abs() <= clocks
	case row.Date:
		midnight, err := time.Parse(time.DateOnly, stored.String())
		return err == nil && midnight.Sub(at).Abs() <= zones+day
	}
	if reader := timeformat.ReaderOf(c); reader != nil {
		millis, isTime := reader.Instant(stored)
		if isTime && time.UnixMilli(int64(millis)).Sub(at).Abs() <= clocks {
			return true
		}
	}
	v, err := timeValue(c, format, at)
	return err == nil && isStoredAs(c.Type, row.AppendJSON(nil, c.Type, v), stored)
}

// isKnownToClient reports whether a value is an input or the actor's id. Other claims may come from
// a session that the client cannot read.
func (s source) isKnownToClient() bool {
	isUnknown := func(leaf source) bool { return !leaf.fromClient() && leaf.param != actorPrefix+"id" }
	return !slices.ContainsFunc(s.leaves(), isUnknown)
}
