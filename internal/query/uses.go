package query

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
)

// Uses describes what the conditions of a query depend on.
type Uses struct {
	// Actor means that they read the actor.
	Actor bool
	// Probed are the columns that share a test or a subquery with an input, so that a client could
	// find their values by trying. Those that only access rules read are left out.
	Probed []ProbedColumn
}

// ProbedColumn is a column of a table or of a set.
type ProbedColumn struct {
	Table  *row.Table
	Column int
	// Own means that it belongs to the query's own row.
	Own bool
}

// Uses describes the conditions of a query without sql or values.
func (q *Query) Uses() (uses Uses) {
	q.where.everyLeaf(func(n *node) bool {
		read := q.operandsOf(n)
		uses.Actor = uses.Actor || read.actor
		for _, term := range read.columns {
			if s := q.terms[term].source; len(read.inputs) > 0 && s.named.Has(term-s.base) {
				uses.Probed = append(uses.Probed, ProbedColumn{Table: s.table, Column: term - s.base, Own: s.index == 0})
			}
		}
		return true
	})
	return uses
}

// Excludes reports whether the conditions are known to fail for every row that has a value in a
// column. A value that is not exact stands for any but NULL. The query has neither sql nor values.
func (q *Query) Excludes(column int, v row.Value, exact bool) bool {
	r := make(row.Row, len(q.Table.Columns))
	r[column] = v
	var fails func(n *node) bool
	fails = func(n *node) bool {
		switch {
		case n.op == opAnd:
			return slices.ContainsFunc(n.kids, fails)
		case n.op == opOr:
			return !slices.ContainsFunc(n.kids, func(kid *node) bool { return !fails(kid) })
		case n.col != column || n.col2 >= 0 || n.sub != nil || !n.exact, !exact && n.op != opIsNull:
			return false
		}
		if read := q.operandsOf(n); read.actor || len(read.inputs) > 0 {
			return v.IsNull() && slices.Contains([]op{opEq, opIn, opNe, opLt, opLe, opGt, opGe}, n.op)
		}
		var none values
		b, err := none.bind(n)
		return err == nil && b.eval(r) != True
	}
	return fails(q.where)
}
