package query

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/timeformat"
)

// clockOf returns the clock that a leaf compares with, if it does.
func (q *Query) clockOf(n *node) (k clock, ok bool) {
	if n.col2 >= 0 && len(q.terms[n.col2].sql) == 1 {
		k, ok = q.terms[n.col2].sql[0].(clock)
	}
	return k, ok
}

// timedLeaf writes a leaf, which may depend on the clock.
//
// Nothing tells whether another row in a scalar subquery gives access or takes it. So if such a
// subquery may meet unreadable times, the leaf has to hold both with and without their rows. The
// same goes for other spellings of a text: see [reading].
func (w *writer) timedLeaf(n *node) {
	write := w.leaf
	if k, ok := w.q.clockOf(n); ok {
		write = func(n *node) { w.stampedLeaf(n, k) }
	} else if n.timeInput != nil {
		write = w.timeInputLeaf
	}
	sub := w.q.timedScalar(n.col, n.col2)
	if sub == nil {
		write(n)
		return
	}
	w.text("(")
	write(n)
	if sub.denies != w.inverted {
		w.text(" OR ")
	} else {
		w.text(" AND ")
	}
	w.inverted = !w.inverted
	write(n)
	w.inverted = !w.inverted
	w.text(")")
}

// timedScalar returns a scalar subquery within terms that has two readings, or nil.
func (q *Query) timedScalar(terms ...int) *subquery {
	for _, i := range terms {
		if i < 0 {
			continue
		}
		for _, part := range q.terms[i].sql {
			sub, _ := part.(*subquery)
			if inner, isTerm := part.(int); isTerm {
				sub = q.timedScalar(inner)
			}
			if sub != nil && sub.hasTwoReadings {
				return sub
			}
		}
	}
	return nil
}

// present returns the first and the last time that count as now. They differ only in a write, where
// all that it stores as the present must equal $now: its own value, which is cut to milliseconds,
// and defaults. PostgreSQL may round those up, and SQLite reads the clock for each statement.
func (w *writer) present() (first, last time.Time) {
	now := time.Now()
	if w.writeTime == nil {
		return now, now
	}
	first = w.writeTime.Truncate(time.Millisecond)
	if w.q.dialect().StatementClock != "" {
		return first, now
	}
	return first, first.Add(time.Millisecond)
}

// captured returns the SQL that f writes instead of adding it to the statement, which only gets
// the arguments.
func (w *writer) captured(f func()) string {
	before := w.Builder
	w.Builder = strings.Builder{}
	f()
	sql := w.String()
	w.Builder = before
	return sql
}

func (w *writer) placeholder(v row.Value, t row.Type) string {
	return w.captured(func() { w.value(v, t, true) })
}

func (w *writer) integer(n int64) string {
	return w.placeholder(row.IntValue(n), row.Type{Kind: row.Int})
}

// stampedLeaf writes a comparison with the clock. If that holds for $now itself, it also holds for
// the value that the write stores for $now: see [Bound.Stamps].
func (w *writer) stampedLeaf(n *node, k clock) {
	stamp, isStamped := w.stamps[n.col]
	namesFormat := k.reader == nil && k.format != timeformat.Auto
	if !isStamped || namesFormat || !n.op.holdsAt(w.writeTime.Compare(k.shifted(*w.writeTime))) {
		w.clockLeaf(n, k)
		return
	}
	stored := w.placeholder(stamp, row.Type{Kind: stamp.Kind()})
	t := w.q.terms[n.col].Type
	if k.reader == nil && (t.Kind == row.Date || t.Kind == row.Timestamp) {
		stored = "CAST(" + stored + " AS " + castName(t) + ")"
	}
	w.text("(")
	w.clockLeaf(n, k)
	w.text(" OR ")
	w.column(n.col)
	w.text(" = ", stored, ")")
}

func (w *writer) clockLeaf(n *node, k clock) {
	if k.reader == nil && w.writeTime == nil {
		w.leaf(n)
		return
	}
	value := w.captured(func() { w.column(n.col) })
	first, last := w.present()
	if k.reader != nil {
		w.instantLeaf(n, k, value, first, last)
		return
	}
	compared := func(operator string, at time.Time) func() string {
		return func() string {
			v, _ := k.valueAt(at) // The compiler has tried it.
			return value + operator + w.placeholder(v, k.typ)
		}
	}
	w.text(comparison(n.op, value, compared(" <= ", last), compared(" >= ", first)))
}

// comparison builds any comparison with the clock from two: that the value is not after it, and
// that it is not before it. It asks only for those that it uses, because they add arguments.
func comparison(o op, value string, notAfter, notBefore func() string) string {
	switch o {
	case opLe:
		return "(" + notAfter() + ")"
	case opGe:
		return "(" + notBefore() + ")"
	case opEq:
		return "(" + notAfter() + " AND " + notBefore() + ")"
	case opNotDistinct:
		return "(" + value + " IS NOT NULL AND " + notAfter() + " AND " + notBefore() + ")"
	}
	return "(NOT " + comparison(o.negated(), value, notAfter, notBefore) + ")"
}

// instantLeaf is the SQL for [clockTest.holds]. The times from began to ended count as equal.
func (w *writer) instantLeaf(n *node, k clock, value string, began, ended time.Time) {
	test := w.instantTest(n, k, value, began, ended)
	unreadableHolds := k.denies != w.inverted && k.reader.Texts
	if unreadableHolds {
		w.text("coalesce(", test, ", ", value, " IS NOT NULL)")
		return
	}
	w.text(w.withinRanges(n, k, value, k.shifted(began), test))
}

// instantTest returns a comparison of instants, which is NULL for a value that is no time.
func (w *writer) instantTest(n *node, k clock, value string, began, ended time.Time) string {
	first, last := k.shifted(began), k.shifted(ended)
	instant := w.instantOf(n.col, k, value)
	notAfter := func() string {
		// This very statement may compute a default.
		if clock := w.q.dialect().StatementClock; w.writeTime != nil && clock != "" {
			shift := w.integer(last.UnixMilli() - ended.UnixMilli())
			return instant + " <= " + clock + " + " + shift
		}
		return instant + " <= " + w.integer(last.UnixMilli())
	}
	notBefore := func() string {
		sql := instant + " >= " + w.integer(first.UnixMilli())
		if precision := k.reader.Precision; precision > time.Millisecond {
			sql += " OR " + instant + " = " + w.integer(first.Truncate(precision).UnixMilli())
		}
		return "(" + sql + ")"
	}
	return comparison(n.op, value, notAfter, notBefore)
}

// withinRanges adds the [writer.indexRanges] to a test.
func (w *writer) withinRanges(n *node, k clock, value string, at time.Time, test string) string {
	ranges := w.indexRanges(n, k, value, at)
	if ranges == nil {
		return test
	}
	return "((" + strings.Join(ranges, " OR ") + ") AND " + test + ")"
}

// instantOf returns the SQL for the instant of a term, whose own SQL is value.
func (w *writer) instantOf(col int, k clock, value string) string {
	t := w.q.terms[col]
	if t.source != nil || w.q.dialect().StrictSubqueries { // A derived table cannot read the row there.
		return k.reader.SQL(value)
	}
	instant := k.reader.SQL("_time")
	sub, _ := t.sql[0].(*subquery)
	if sub != nil && (sub.aggregate == "min" || sub.aggregate == "max") { // The largest value may not be the latest.
		all := *sub
		all.aggregate = ""
		lock := w.lock
		w.lock = false
		rows := w.captured(func() { w.subquery(&all) })
		w.lock = lock
		const extreme = "(WITH _times (_time) AS %s SELECT CASE WHEN count(_time) = count(%s) THEN %s(%[2]s) END FROM _times WHERE %[4]s IS NOT NULL)"
		return fmt.Sprintf(extreme, rows, instant, sub.aggregate, value)
	}
	return "(SELECT " + instant + " FROM (SELECT " + value + " AS _time LIMIT 1) AS _times)"
}

// indexRanges returns ranges of stored values, one for each form, outside which a comparison of
// instants cannot hold, nor one of other values with the text of that instant. They let an index on
// the column serve it. Nil means that there are none.
func (w *writer) indexRanges(n *node, k clock, column string, now time.Time) (ranges []string) {
	t, r := w.q.terms[n.col], k.reader
	if t.source == nil || r.Digits || now.Year() >= 9999 || n.op == opNe || n.op == opDistinct {
		return nil
	}
	hasStart := !slices.Contains([]op{opLt, opLe}, n.op)
	hasEnd := !slices.Contains([]op{opGt, opGe}, n.op)
	const day = 24 * time.Hour
	if r.Texts { // An offset moves the date by at most a day.
		date := func(at time.Time) string {
			return w.placeholder(row.TextValue(at.UTC().Format(time.DateOnly)), row.Type{Kind: row.Text})
		}
		var bounds []string
		if hasStart {
			bounds = append(bounds, column+" >= "+date(now.Add(-day)))
		}
		if hasEnd {
			bounds = append(bounds, column+" < "+date(now.Add(2*day)))
		}
		// SQLite sorts numbers before texts, so an end alone covers them. Most rows are in the
		// past, and with several ranges a query with a limit would have to sort them all.
		if !n.dynamic || t.Type.Affinity == row.AffinityText || !hasStart && w.q.Definition.Limit > 0 {
			return []string{strings.Join(bounds, " AND ")}
		}
		if !hasStart {
			bounds = append(bounds, column+" >= ''")
		}
		if !hasEnd { // This is the share of a table that SQLite assumes for a closed range.
			bounds[0] = "likelihood(" + bounds[0] + ", 0.015)"
		}
		ranges = append(ranges, strings.Join(bounds, " AND "))
	}
	bound := func(operator string, number float64) []string {
		if math.IsInf(number, 0) {
			return nil
		}
		const largest = 9e18 // fits a bigint
		return []string{column + operator + w.integer(int64(max(-largest, min(number, largest))))}
	}
	for _, s := range r.Scales {
		from, to := s.From, s.To
		if hasStart {
			from = max(from, math.Floor(s.Number(now.Add(-r.Precision-time.Second))))
		}
		if hasEnd { // The margin covers the time that a write has taken.
			to = min(to, math.Ceil(s.Number(now.Add(time.Hour))))
		}
		bounds := slices.Concat(bound(" >= ", from), bound(" <= ", to))
		if n.dynamic && math.IsInf(from, 0) { // It takes an open range for a quarter of the table.
			bounds = append(bounds, column+" >= -9e999")
		}
		if n.dynamic && math.IsInf(to, 0) {
			bounds = append(bounds, column+" <= 9e999")
		}
		ranges = append(ranges, strings.Join(bounds, " AND "))
	}
	return ranges
}
