package query

import (
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// A correlated subquery costs a lookup for each row that a list tests, however few it shows. If
// the actor's own rows bound the subquery, a long list collects those first:
//
//	EXISTS (SELECT 1 FROM ancestors a WHERE a.page = pages.parent
//		AND a.ancestor = ANY (ARRAY((the actor's shares) UNION ALL (those of the actor's teams))))
//
// PostgreSQL then reads what the actor can see, once. That is too much for a short list, and only
// the data tells the two apart. So the statement has both forms, and chooses by counting.

// longListRows is the number of tested rows beyond which a list is long.
const longListRows = 2000

// longForm is a correlated subquery as a long list runs it.
type longForm struct {
	list   *Query
	tested *node // the conditions that the list's own table decides
	// The subquery has the rows that meet rest, and whose column is in the result of one of values.
	// Without values, the actor's rows bound it as it is written.
	rest   *node
	column int
	values []*subquery
}

// planLongForm returns nil unless the query may be a long list, and the actor's rows bound a test's
// subquery. where is that of the definition.
func (c *compiler) planLongForm(n *node, where *node) *longForm {
	q, s := c.q, n.sub.sources[0]
	needsMore := func(part *node) bool {
		return q.canFail(part) || slices.ContainsFunc(q.operandsOf(part).tests, func(t *node) bool { return t.sub != nil })
	}
	// A list such as that of a page's children is short, and is spared the count.
	isShort := q.Definition.Limit > 0 || q.isKeyed() || slices.Contains(q.operandsOf(where).columns, s.lookup.term)
	if !n.sub.correlated || isShort || c.admission != nil || needsMore(where) || q.canFail(n) {
		return nil
	}
	tested, parts := conjunction(slices.DeleteFunc(conjuncts(q.where), needsMore)), n.sub.conditions()
	for i, part := range parts {
		column, values := q.ownValues(part)
		leads := func(index []row.OrderKey) bool { return s.base+index[0].Column == column }
		if values != nil && slices.ContainsFunc(c.catalog.Indexes(s.table), leads) {
			return &longForm{q, tested, conjunction(slices.Delete(parts, i, i+1)), column, values}
		}
	}
	if reachesActor(n) {
		return &longForm{list: q, tested: tested}
	}
	return nil
}

// conditions returns a new list of all that a row of the subquery must meet.
func (sub *subquery) conditions() []*node {
	if sub.link == nil {
		return conjuncts(sub.where)
	}
	return append(conjuncts(sub.where), sub.link)
}

// ownValues reads a test, or an OR of tests, each of which finds one and the same column among rows
// of the actor. It returns that column, and subqueries for those values that need no outer row.
// values is nil for any other condition.
func (q *Query) ownValues(n *node) (column int, values []*subquery) {
	tests := []*node{n}
	if n.op == opOr {
		tests = n.kids
	}
	for _, test := range tests {
		if test.op != opExists || !test.sub.where.requires(reachesActor) {
			return 0, nil
		}
		isOuter := func(term int) bool { return term < test.sub.sources[0].base }
		readsOuter := func(part *node) bool { return slices.ContainsFunc(q.operandsOf(part).columns, isOuter) }
		parts := test.sub.conditions()
		at := slices.IndexFunc(parts, readsOuter)
		if at < 0 || slices.ContainsFunc(parts[at+1:], readsOuter) || !q.joins(parts[at]) {
			return 0, nil
		}
		outer, inner := min(parts[at].col, parts[at].col2), max(parts[at].col, parts[at].col2)
		fitsArray := q.terms[outer].Type.Kind != row.Array
		if isOuter(inner) || !fitsArray || values != nil && outer != column {
			return 0, nil
		}
		column = outer
		where := conjunction(slices.Delete(parts, at, at+1))
		values = append(values, &subquery{sources: test.sub.sources, where: where, result: inner})
	}
	return column, values
}

// reachesActor reports whether a leaf needs a row that names the actor.
func reachesActor(n *node) bool {
	return equalsActorID(n) || n.op == opExists && n.sub.where.requires(reachesActor)
}

// longOrCorrelated writes a test of IN or EXISTS in both of its forms.
func (w *writer) longOrCorrelated(n *node) {
	long, alias := n.sub.long, sqltext.Quote(w.q.Table.Identity().Table)
	if w.many {
		alias = "r"
	}
	w.nested++
	w.text("CASE WHEN EXISTS (SELECT 1 FROM ")
	w.table(w.q.sources[0])
	w.text(" AS ", alias, " WHERE ")
	w.node(long.tested)
	w.text(" OFFSET ", strconv.Itoa(longListRows), ") THEN ")
	w.longTest(n)
	w.nested--
	w.text(" ELSE ")
	w.correlatedExists(n)
	w.text(" END")
}

func (w *writer) longTest(n *node) {
	long, sub := n.sub.long, *n.sub
	sub.correlated, sub.long = false, nil
	if long.values == nil {
		w.subqueryTest(&node{op: opExists, sub: &sub})
		return
	}
	sub.where = long.rest
	w.text("EXISTS (SELECT 1 FROM ")
	w.subqueryRows(&sub)
	w.text(" AND ", w.columnSQL(long.column), " = ANY (ARRAY(")
	for i, values := range long.values {
		w.text(strings.Repeat(" UNION ALL ", min(i, 1)))
		w.subquery(values)
	}
	w.text(")))")
}
