package query

import "github.com/tidewire/tidewire/live/row"

// Unlockable reports whether the predicate can become false although the rows of [Read.Lock] stay
// as they are: it has NOT EXISTS, NOT IN, a scalar subquery or a set. tables are the stored tables
// that those subqueries name.
func (q *Query) Unlockable() (tables []*row.Table, found bool) {
	var visit func(n *node, unlockable bool)
	visitSubquery := func(sub *subquery, unlockable bool) {
		for _, s := range sub.sources {
			found = found || unlockable || s.derived != nil
			if unlockable && s.derived == nil {
				tables = append(tables, s.table)
			}
		}
		visit(sub.where, unlockable)
	}
	visit = func(n *node, unlockable bool) {
		for _, kid := range n.kids {
			visit(kid, unlockable)
		}
		if n.sub != nil {
			visitSubquery(n.sub, unlockable || n.op == opNotExists)
		}
	}
	visit(q.where, false)
	for _, t := range q.terms {
		for _, part := range t.sql {
			if sub, ok := part.(*subquery); ok {
				visitSubquery(sub, true)
			}
		}
	}
	return tables, found
}
