package query

import (
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// The admission of an included record is compiled as
//
//	SELECT … FROM folders WHERE EXISTS (SELECT 1 FROM docs WHERE folder = folders.id AND id = $key)
//
// which a database may answer by trying every folder. So it is written as one join that begins with
// the record. SQLite keeps the order of a CROSS JOIN, whether or not it has statistics.

// recordPath is such a join.
type recordPath struct {
	// sources begin with the record, and end with the query's own table.
	sources    []*source
	conditions []*node
}

func testsKey(n *node) bool { return strings.HasPrefix(n.arg.param, KeyParam) }

// andSameSpelling completes the test of a [KeyParam]. In SQLite, the index of that
// key may allow two rows that its column's collation takes for equal.
func (w *writer) andSameSpelling(n *node) {
	if !testsKey(n) || n.col < 0 {
		return
	}
	if s := w.q.terms[n.col].source; s == nil || !s.table.ExactKey.Has(n.col-s.base) {
		return
	}
	w.text(" AND ")
	w.key(row.OrderKey{Column: n.col, Bytes: true})
	w.text(" = ")
	w.arg(n.arg)
}

// leadsToRecord reports whether a test is a subquery that has the record or includes it.
func leadsToRecord(n *node) bool {
	return n.op == opExists && slices.ContainsFunc(conjuncts(n.sub.where), func(test *node) bool { return testsKey(test) || leadsToRecord(test) })
}

func (q *Query) pathOf(where *node) *recordPath {
	p := &recordPath{}
	p.add(q, q.sources[0], where, nil)
	return p
}

// add takes a table with its condition. guards are those of the subqueries around it.
func (p *recordPath) add(q *Query, from *source, where *node, guards []*node) {
	var junctions []*node
	for _, n := range conjuncts(where) {
		switch {
		case leadsToRecord(n):
			p.add(q, n.sub.sources[0], n.sub.where, withGuardOf(n, guards))
		case n.op == opExists && n.sub.sources[0].onPath:
			junctions = append(junctions, n)
		default:
			p.conditions = append(p.conditions, q.guardedOnPath(n, guards))
		}
	}
	p.sources = append(p.sources, from)
	for _, n := range junctions {
		p.add(q, n.sub.sources[0], n.sub.where, withGuardOf(n, guards))
	}
}

func withGuardOf(n *node, guards []*node) []*node {
	if n.guard == nil {
		return guards
	}
	return append(slices.Clip(guards), n.guard)
}

// guardedOnPath returns a copy of a test that has the guards of the subqueries which it has left.
// A plain equality gets none, because it cannot fail and an index has to serve it.
func (q *Query) guardedOnPath(test *node, guards []*node) *node {
	guards = withGuardOf(test, guards)
	copied := *test
	copied.guard = nil
	isPlainEquality := test.op == opEq && !q.hasExpression(test)
	if guards != nil && q.canFail(test) && !isPlainEquality {
		copied.guard = conjunction(guards)
	}
	return &copied
}

// isAboutIncluded reports whether the query is the admission of an included record.
func (q *Query) isAboutIncluded() bool {
	return q.Admission != nil && slices.ContainsFunc(conjuncts(q.where), leadsToRecord)
}

// parentsOfRecord writes the test for some rows that meet the condition of such an admission.
func (w *writer) parentsOfRecord(where *node, limit int) {
	w.nested++
	path := w.q.pathOf(where)
	w.single = true
	w.text("(")
	w.ownKey()
	isWrapped := w.q.dialect().StrictSubqueries // IN then takes no LIMIT.
	w.text(") IN ", strings.Repeat("(SELECT * FROM ", bit(isWrapped)))
	w.text("(SELECT ", strings.Repeat("DISTINCT ", bit(limit > 1)))
	w.ownKey()
	w.text(" FROM ")
	for _, s := range path.sources[:len(path.sources)-1] {
		w.table(s)
		w.text(" AS ", s.alias(), " CROSS JOIN ")
	}
	w.table(w.q.sources[0])
	alias := sqltext.Quote(w.q.Table.Identity().Table) // It hides that of the outer row.
	if w.many {
		alias = "r"
	}
	w.text(" AS ", alias, " WHERE ")
	w.node(conjunction(path.conditions))
	w.text(" LIMIT ", strconv.Itoa(limit), ")", strings.Repeat(" AS _first)", bit(isWrapped)))
	w.nested--
}

func (w *writer) ownKey() {
	for i, column := range w.q.Table.Key {
		w.text(strings.Repeat(", ", bit(i > 0)))
		w.column(column)
		w.text(w.q.Table.ExactKey.Collate(column))
	}
}
