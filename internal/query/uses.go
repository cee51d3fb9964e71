package query

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query/plans"
)

// uses implements [plans.Query.Uses].
func (q *Query) uses() (uses plans.Uses) {
	q.where.everyLeaf(func(n *node) bool {
		read := q.operandsOf(n)
		uses.Actor = uses.Actor || read.actor
		for _, term := range read.columns {
			if s := q.terms[term].source; len(read.inputs) > 0 && s.named.Has(term-s.base) {
				uses.Probed = append(uses.Probed, plans.ProbedColumn{Table: s.table, Column: term - s.base, Own: s.index == 0})
			}
		}
		return true
	})
	return uses
}

// excludes implements [plans.Query.Excludes].
func (q *Query) excludes(column int, v row.Value, exact bool) bool {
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
