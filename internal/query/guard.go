package query

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
)

// A database evaluates the parts of a condition in any order. So a cast in a query's where can fail
// on a row that the actor may not see, and one tenant's value would end another tenant's query.
// A guarded statement evaluates such parts only for rows that pass the access rules:
//
//	org = $1 AND lane = $2 AND CASE WHEN org = $1 THEN (meta->>'w')::int > 100 END
//
// That also keeps the database from using an index on the expression, so statements are guarded
// only on request.

// Guarded returns a bound whose statements evaluate expressions and handwritten SQL only for rows
// that the actor may see. They select the same rows, perhaps more slowly, and cannot fail because
// of a hidden row. The bounds of its includes and watches are guarded too.
func (b *Bound) Guarded() *Bound { return b.guardedIf(true) }

func (b *Bound) guardedIf(guarded bool) *Bound {
	if b == nil || !guarded {
		return b
	}
	copied := *b
	copied.guarded = true
	return &copied
}

// guard gives each test that can fail its guard. access are the conditions that say which rows the
// actor sees, and rest the others of the same conjunction. A rule's own expressions are guarded by
// its other tests.
func (q *Query) guard(access, rest []*node) {
	if len(access) == 0 {
		return
	}
	rule := conjunction(access)
	safe := slices.DeleteFunc(conjuncts(rule), q.canFail)
	for _, n := range conjuncts(rule) {
		if q.canFail(n) && len(safe) > 0 {
			n.guard = conjunction(safe)
		}
	}
	for _, n := range conjuncts(conjunction(rest)) {
		if q.canFail(n) {
			n.guard = rule
		}
	}
}

// canFail reports whether a stored value could make the database fail on a condition. It errs
// towards true: any expression counts, and so does a comparison that memory cannot decide.
func (q *Query) canFail(n *node) bool {
	switch {
	case !n.leaf():
		return slices.ContainsFunc(n.kids, q.canFail)
	case n.sub != nil:
		return q.canFail(n.sub.where) || n.sub.link != nil && q.canFail(n.sub.link)
	}
	return !n.exact || q.hasExpression(n)
}

// guardedBy writes what f writes, so that it is evaluated only where guard holds. Elsewhere it is
// NULL. guard may be nil.
func (w *writer) guardedBy(guard *node, f func()) {
	if guard == nil || !w.guarded {
		f()
		return
	}
	w.text("CASE WHEN ")
	w.node(guard)
	w.text(" THEN ")
	f()
	w.text(" END")
}

// operands returns the parts of AND or OR in the order in which they are written. SQLite uses a
// test such as org = ?1 to replace the column in the rest of the conjunction, which makes a guard
// on it always true. It evaluates such tests from left to right, so guarded parts must come last.
func (w *writer) operands(n *node) []*node {
	if !w.guarded || n.op != opAnd {
		return n.kids
	}
	switch w.q.Table.Engine {
	case row.PostgreSQL, row.MySQL:
		return n.kids
	case row.SQLite:
	default:
		panic(sqldialect.Unknown(w.q.Table.Engine))
	}
	parts := conjuncts(n)
	slices.SortStableFunc(parts, func(a, b *node) int { return bit(a.guard != nil) - bit(b.guard != nil) })
	return parts
}

// fence is the end of the subquery that filters a table for handwritten SQL. In a guarded statement
// it keeps the database from moving outer conditions inside.
type fence struct{}

func (w *writer) fence() {
	if w.guarded {
		w.text(w.q.dialect().Fence)
	}
}
