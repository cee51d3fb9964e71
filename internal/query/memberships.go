package query

import (
	"slices"

	"github.com/tidewire/tidewire/internal/query/plans"
)

// grantingTablesOf describes the stored tables whose rows can make some conditions hold.
func (q *Query) grantingTablesOf(conditions []*node) (tables []plans.GrantingTable) {
	o := &operands{q: q}
	for _, n := range conditions {
		o.add(n)
	}
	for _, s := range q.sources[1:] {
		if s.derived != nil || s.negated {
			continue
		}
		granting := plans.GrantingTable{Table: s.table, Reads: s.reads}
		for _, key := range q.Table.Key {
			granting.Key = append(granting.Key, o.columnEqualTo(key, s))
		}
		if slices.Contains(granting.Key, -1) {
			granting.Key = nil
		}
		tables = append(tables, granting)
	}
	return tables
}

// columnEqualTo returns the column of a source that is compared with a term, or -1.
func (o *operands) columnEqualTo(term int, s *source) int {
	for _, n := range o.joins {
		switch {
		case n.col == term && o.q.terms[n.col2].source == s:
			return n.col2 - s.base
		case n.col2 == term && o.q.terms[n.col].source == s:
			return n.col - s.base
		}
	}
	return -1
}
