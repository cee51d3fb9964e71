package query

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
)

// GrantingTable is one mention of a stored table in an access rule.
type GrantingTable struct {
	Table *row.Table
	Reads row.Mask
	// Key has the columns that are compared with the key of the query's table. It may be nil.
	Key []int
}

// GrantingTables describes the stored tables whose rows can make the access rules hold.
func (q *Query) GrantingTables() (tables []GrantingTable) {
	o := &operands{q: q}
	for _, n := range q.access {
		o.add(n)
	}
	for _, s := range q.sources[1:] {
		if s.derived != nil || s.negated {
			continue
		}
		granting := GrantingTable{Table: s.table, Reads: s.reads}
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
