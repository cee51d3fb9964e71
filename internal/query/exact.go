package query

import (
	"cmp"
	"fmt"
	"math/bits"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// This file writes comparisons for a database whose own operators disagree with memory. MySQL says
// that 'bob' equals 'Bob', 'bób' and 'bob ', who are other users. So owner = $actor.id becomes
//
//	(owner = $1 AND bytes(owner) = bytes($1))
//
// An index serves the first half, and the second decides. A negation needs only the second. < and >
// keep the column's collation, as ORDER BY does, and memory never decides them for such a text. A
// collated leaf has only the first half: see [compiler.collate].

// needsExactForm reports whether the database's own comparison of a term differs from memory's.
func (w *writer) needsExactForm(term int) bool {
	if term < 0 {
		return false
	}
	d, kind := w.q.dialect(), w.q.terms[term].Type.Kind
	return d.LooseText && kind == row.Text
}

// comparedType returns the type by which the operands of a leaf are compared.
func (w *writer) comparedType(n *node) row.Type {
	if w.isCollated(n) {
		return row.Type{Kind: row.Opaque} // The database's own operators compare it.
	}
	if w.needsExactForm(n.col2) {
		return w.q.terms[n.col2].Type
	}
	return w.q.terms[n.col].Type
}

func (w *writer) columnSQL(term int) string { return w.captured(func() { w.column(term) }) }

// comparand writes a term that is compared with something other than a parameter. A numbered enum
// would there be a text, so comparand writes its position.
func (w *writer) comparand(term int) {
	w.column(term)
	if w.q.dialect().NumberedEnums && w.q.terms[term].Type.Kind == row.Enum {
		w.text(" + 0")
	}
}

// exactLeaf writes a leaf over a column, and reports whether it has. It leaves alone what all
// databases write alike.
func (w *writer) exactLeaf(n *node) (written bool) {
	if !w.q.dialect().LooseText || n.col < 0 {
		return false
	}
	switch n.op {
	case opIn, opNotIn:
		w.exactList(n)
	case opLike, opNotLike:
		w.exactLike(n)
	case opEq, opNe, opLt, opLe, opGt, opGe, opDistinct, opNotDistinct:
		w.exactComparison(n)
	default:
		return false
	}
	return true
}

// sides returns the SQL of the two operands of a leaf.
func (w *writer) sides(n *node) (left, right string) {
	if n.col2 < 0 {
		return w.columnSQL(n.col), w.captured(func() { w.arg(n.arg) })
	}
	return w.captured(func() { w.comparand(n.col) }), w.captured(func() { w.comparand(n.col2) })
}

func (w *writer) exactComparison(n *node) {
	d, t := w.q.dialect(), w.comparedType(n)
	left, right := w.sides(n)
	exactLeft, exactRight := d.Exact(t, left), d.Exact(t, right)
	switch {
	case n.op == opEq:
		w.text(d.Equal(t, left, right))
	case n.op == opDistinct:
		w.text("NOT (", exactLeft, d.NullSafeEqual, exactRight, ")")
	case n.op == opNotDistinct && t.Kind == row.Text:
		w.text("(", left, d.NullSafeEqual, right, " AND ", exactLeft, d.NullSafeEqual, exactRight, ")")
	case n.op == opNotDistinct:
		w.text(exactLeft, d.NullSafeEqual, exactRight)
	case n.op == opNe, n.bytes, t.Kind != row.Text:
		w.text(exactLeft, operators[n.op], exactRight)
	default:
		w.text(left, operators[n.op], right)
	}
}

// exactList writes IN or NOT IN with a list of values.
func (w *writer) exactList(n *node) {
	var values []row.Value
	given := true
	if n.optional {
		values = w.watched(n).list
	} else if n.byList {
		values, given, _ = w.inputOf(n.arg).list(n.arg) // Bind has checked it.
	}
	if !given {
		values = []row.Value{{}}
	}
	values = padded(values)
	for _, a := range n.list {
		v, _ := w.inputOf(a).resolve(a)
		values = append(values, v)
	}
	rows := make([]row.Row, len(values))
	for i := range values {
		rows[i] = values[i : i+1]
	}
	w.among([]int{n.col}, rows, n.op == opNotIn, w.isCollated(n))
}

// padded repeats the last element of a list up to a round length. Each length is a statement of its
// own, which the database has to prepare.
func padded[T any](list []T) []T {
	const largestStep = 1024
	if len(list) < 2 {
		return slices.Clip(list)
	}
	step := min(1<<bits.Len(uint(len(list)-1)), largestStep)
	missing := (step - len(list)%step) % step
	return slices.Concat(list, slices.Repeat(list[len(list)-1:], missing))
}

// among writes the test that some terms have, or do not have, the values of one of the tuples.
func (w *writer) among(terms []int, tuples []row.Row, not, collated bool) {
	if len(tuples) == 0 {
		w.truth(row.BoolValue(not))
		return
	}
	// The first of these lines has the terms, and each other one a tuple.
	loose, exact := make([]string, len(tuples)+1), make([]string, len(tuples)+1)
	hasText := false
	for i, term := range terms {
		t, comma := w.q.terms[term].Type, strings.Repeat(", ", bit(i > 0))
		hasText = hasText || t.Kind == row.Text
		add := func(line int, sql string) {
			exactSQL := w.q.dialect().Exact(t, sql)
			if t.Kind != row.Text {
				sql = exactSQL
			}
			loose[line] += comma + sql
			exact[line] += comma + exactSQL
		}
		add(0, w.columnSQL(term))
		for line, tuple := range tuples {
			add(line+1, w.placeholder(tuple[i], t))
		}
	}
	test := func(lines []string, operator string) string {
		return "(" + lines[0] + ")" + operator + "((" + strings.Join(lines[1:], "), (") + "))"
	}
	switch {
	case collated && not:
		w.text(test(loose, " NOT IN "))
	case collated:
		w.text(test(loose, " IN "))
	case not:
		w.text(test(exact, " NOT IN "))
	case hasText:
		w.text("(", test(loose, " IN "), " AND ", test(exact, " IN "), ")")
	default:
		w.text(test(exact, " IN "))
	}
}

// exactLike writes a LIKE. Unless the leaf is collated, it tells accents apart, and also case
// unless the leaf folds it.
func (w *writer) exactLike(n *node) {
	text, pattern := w.sides(n)
	if n.escape == "" { // The database always has an escape character, so the pattern escapes it.
		pattern = "replace(" + pattern + `, '\', '\\')`
	}
	escape := " ESCAPE " + sqltext.Literal(cmp.Or(n.escape, `\`))
	characters := func(sql string) string {
		if !w.isCollated(n) {
			sql = fmt.Sprintf(w.q.dialect().AsCharacters, sql)
		}
		if n.fold {
			return "lower(" + sql + ")"
		}
		return sql
	}
	exact := characters(text) + " LIKE " + characters(pattern) + escape
	switch {
	case n.op == opNotLike:
		w.text("NOT (", exact, ")")
	case n.fold, w.isCollated(n):
		w.text(exact)
	default: // An index can serve the first half.
		w.text("(", text, " LIKE ", pattern, escape, " AND ", exact, ")")
	}
}

// selection says in which forms a subquery selects its result.
type selection uint8

const (
	selectsPlain selection = iota
	selectsExact           // as [sqldialect.Dialect.Exact] writes it
	selectsBoth            // plain, and then exact
)

// exactIn writes IN or NOT IN with a subquery, for a link whose terms need their exact form.
func (w *writer) exactIn(n *node) {
	link, sub := n.sub.link, *n.sub
	t := w.comparedType(link)
	left := w.leftOfIn(link)
	exact := w.q.dialect().Exact(t, left)
	switch {
	case n.op == opNotExists:
		sub.selects = selectsExact
		w.text(exact, " NOT IN ")
	case t.Kind == row.Text:
		sub.selects = selectsBoth
		w.text("(", left, ", ", exact, ") IN ")
	default:
		sub.selects = selectsExact
		w.text(exact, " IN ")
	}
	w.subquery(&sub)
}

// resultOf writes the select list of a subquery.
func (w *writer) resultOf(sub *subquery) {
	plain := func() {
		w.text(sub.aggregate, "(")
		switch {
		case sub.result < 0:
			w.text("1")
		case w.q.terms[sub.result].source == nil: // an expression
			w.guardedBy(sub.visible, func() { w.column(sub.result) })
		default:
			w.comparand(sub.result)
		}
		w.text(")")
	}
	if sub.selects == selectsPlain {
		plain()
		return
	}
	sql := w.captured(plain)
	if sub.selects == selectsBoth {
		w.text(sql, ", ")
	}
	w.text(w.q.dialect().Exact(w.comparedType(sub.link), sql))
}
