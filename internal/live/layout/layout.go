// Package layout puts the rows of a change into the column order that a query was compiled for.
// The two differ when the change comes from a partition, or when the table was altered.
package layout

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
)

// Order has, for each column of a table, its position in another description of that table. It is
// nil when the positions are the same.
type Order []int

// Of returns where other has the columns of table. It returns false if the table was altered: only
// a partition may have its columns in another order.
func Of(table, other *row.Table) (Order, bool) {
	if other == table {
		return nil, true
	}
	order := make(Order, len(table.Columns))
	same := len(other.Columns) == len(table.Columns)
	for i, c := range table.Columns {
		at := other.Column(c.Name)
		if at < 0 || !sameType(&c.Type, &other.Columns[at].Type) {
			return nil, false
		}
		order[i] = at
		same = same && at == i
	}
	partition := other.Root != row.Name{}
	switch {
	case !partition:
		return nil, same && slices.Equal(other.Key, table.Key) && slices.Equal(other.ExactKey, table.ExactKey)
	case same:
		return nil, true
	}
	return order, true
}

// Apply returns a row of the other description in the table's order. A nil row stays nil.
func (o Order) Apply(r row.Row) row.Row {
	if o == nil || r == nil {
		return r
	}
	out := make(row.Row, len(o))
	for i, at := range o {
		out[i] = r[at]
	}
	return out
}

func sameType(a, b *row.Type) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.Kind == b.Kind && a.Bits == b.Bits && a.Name == b.Name &&
		a.Collation == b.Collation && a.Affinity == b.Affinity &&
		a.CollationName == b.CollationName &&
		slices.Equal(a.Labels, b.Labels) && sameType(a.Elem, b.Elem)
}
