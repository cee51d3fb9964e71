package query

import (
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/timeformat"
)

// This file compares a time column of SQLite with an input or a literal that may be a time. In
//
//	created >= $from
//
// the input "2027-01-05T00:00:00+02:00" is compared with the instant of each stored value, which
// may be 2027-01-04 23:00:00 or Unix milliseconds. If the schema says that the column holds times,
// a date or a time without a zone is read so too, as UTC. Any other input, such as a number, is
// compared as SQLite does. So the choice is made when the query is bound. In a column that is not
// declared as a time, a value that is no time is compared as SQLite does too.
//
// Results are found by the values of their equalities, and one instant has many spellings. An
// equality therefore becomes two bounds, or is left to the database.

// timeInput belongs to a leaf whose argument may be an instant.
type timeInput struct {
	clock
	// takesZoneless means that a date, or a time without a zone, stands for UTC.
	takesZoneless bool
	// holdsOthers means that the column is not declared as a time, so any value is valid in it.
	holdsOthers bool
}

// withInstants returns a comparison or an IN that also takes instants, if its column holds times.
func (c *compiler) withInstants(n *node) *node {
	if !n.leaf() || n.col < 0 || !c.mayBeInstant(n.col, n.arg) {
		return n
	}
	column := *c.q.terms[n.col].Column
	switch {
	case strings.HasPrefix(n.arg.param, instantPrefix): // A filter knows that its value is one.
	case n.op >= opLt && n.op <= opGe:
		return c.takeInstants(n)
	case timeformat.Of(column) == timeformat.Date:
		n.arg.value = asDay(n.arg.value)
		n.arg.isDay = true
		return n
	case !timeformat.IsDeclared(column) && !c.q.isDeclaredTime(n.arg): // Most integers are no times.
		return n
	case n.op == opEq, n.op == opNe:
		c.takeInstants(n)
		from, to := *n, *n
		from.op, to.op = opGe, opLe
		if n.op == opEq {
			return &node{op: opAnd, kids: []*node{&from, &to}}
		}
		from.op, to.op = opLt, opGt
		return &node{op: opOr, kids: []*node{&from, &to}}
	}
	return c.rerun(c.takeInstants(n), "column %s: the database reads its values as instants", column.Name)
}

// mayBeInstant reports whether a column without a type is compared with an input, a claim or a
// literal time.
func (c *compiler) mayBeInstant(col int, a arg) bool {
	column := *c.q.terms[col].Column
	switch {
	case !isDynamic(column.Type):
		return false
	case a.param == "":
		_, isTime := c.timeInputOf(column, a).instantOf(a.value)
		return isTime
	}
	isInput := isClientInput(a.param) && !strings.Contains(a.param, ".")
	isOfFilter := strings.HasPrefix(a.param, instantPrefix)
	return isInput || isOfFilter || strings.HasPrefix(a.param, actorPrefix)
}

func (q *Query) isDeclaredTime(a arg) bool {
	return slices.Contains([]string{"timestamp", "timestamptz"}, q.Definition.Input[a.param].Type)
}

func (c *compiler) timeInputOf(column row.Column, a arg) *timeInput {
	t := newTimeInput(column)
	t.denies = c.denies && !strings.HasPrefix(a.param, instantPrefix)
	t.takesZoneless = t.takesZoneless || c.q.isDeclaredTime(a)
	return t
}

func newTimeInput(column row.Column) *timeInput {
	reader := timeformat.ReaderOf(column)
	reader.Precision = time.Millisecond
	isDeclared := timeformat.IsDeclared(column)
	return &timeInput{
		clock:         clock{reader: reader},
		takesZoneless: isDeclared && timeformat.Of(column) != timeformat.Date,
		holdsOthers:   !isDeclared,
	}
}

func (c *compiler) takeInstants(n *node) *node {
	n.timeInput = c.timeInputOf(*c.q.terms[n.col].Column, n.arg)
	if i := slices.IndexFunc(c.q.params, func(p param) bool { return p.name == n.arg.param }); i >= 0 {
		c.q.params[i].takesInstants = true
	}
	return n
}

// instantOf returns the instant that an input stands for. t may be nil.
func (t *timeInput) instantOf(v row.Value) (_ time.Time, isInstant bool) {
	if t == nil || v.Kind() != row.Text {
		return time.Time{}, false
	}
	at, isInstant := zonedInstant(v)
	if !isInstant && t.takesZoneless && !isExactStoredTime(v) {
		return timeformat.ParseZoneless(v.Text()) // It reads other spellings of an offset too.
	}
	return at, isInstant
}

// isExactStoredTime reports whether a text is finer than an instant, as Rails and Django store it.
// It comes from a row, and only a comparison of texts finds the rows next to that one.
func isExactStoredTime(v row.Value) bool {
	return timeformat.OfValue(v) == timeformat.SQL && timeformat.FractionDigits(v) > 3
}

func zonedInstant(v row.Value) (_ time.Time, isInstant bool) {
	if v.Kind() != row.Text {
		return time.Time{}, false
	}
	return timeformat.ParseInstant(v.Text())
}

// asDay returns the date of an instant that is midnight in UTC. No date equals any other instant,
// so all other values stay as they are.
func asDay(v row.Value) row.Value {
	at, isInstant := zonedInstant(v)
	if !isInstant || !at.Equal(at.Truncate(24*time.Hour)) {
		return v
	}
	return row.TextValue(at.UTC().Format(time.DateOnly))
}

// timeInputLeaf writes a leaf of [compiler.takeInstants].
func (w *writer) timeInputLeaf(n *node) {
	if !n.byList {
		given, _ := w.inputOf(n.arg).resolve(n.arg) // Bind has resolved it before.
		w.timeTest(n, given)
		return
	}
	values, _, _ := w.inputOf(n.arg).list(n.arg)
	if len(values) == 0 {
		w.leaf(n)
		return
	}
	one, separator := *n, " OR "
	one.op, one.byList = opEq, false
	if n.op == opNotIn {
		one.op, separator = opNe, " AND "
	}
	var tests []string
	for _, v := range values {
		one.arg = arg{value: v, typ: n.arg.typ}
		tests = append(tests, w.captured(func() { w.timeTest(&one, v) }))
	}
	w.text("(", strings.Join(tests, separator), ")")
}

// timeTest writes the comparison with one value.
func (w *writer) timeTest(n *node, given row.Value) {
	at, isInstant := n.timeInput.instantOf(given)
	if !isInstant {
		w.leaf(n)
		return
	}
	writeTime := w.writeTime
	w.writeTime = nil // The instant is not the present, so it does not follow the statement's clock.
	defer func() { w.writeTime = writeTime }()
	k, value := n.timeInput.clock, w.captured(func() { w.column(n.col) })
	if !n.timeInput.holdsOthers {
		w.instantLeaf(n, k, value, at, at)
		return
	}
	asStored := w.captured(func() { w.leaf(n) })
	test := "coalesce(" + w.instantTest(n, k, value, at, at) + ", " + asStored + ")"
	w.text(w.withinRanges(n, k, value, at, test))
}

// isInstant reports whether a JSON value is a time with a zone, as in RFC 3339.
func isInstant(raw json.RawMessage) bool {
	_, is := timeformat.InstantOfJSON(raw)
	return is
}
