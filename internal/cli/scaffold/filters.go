package scaffold

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

// withFilterAndSort returns a list that clients may filter by its comparable columns, and sort by
// those that an index has in order. key is the column that the list's where fixes, or "".
func (p *Plan) withFilterAndSort(e *Entity, list query.Definition, key string) query.Definition {
	owner := ""
	if s := p.shapes[e.Table.Name]; s != nil {
		owner = s.owner
	}
	ordered := e.indexOrdered(key, owner)
	list.Filter, list.Sort = nil, nil
	var filter, sort []string
	for _, name := range e.shown {
		if name == key || !isComparable(e.Table.Def.Columns[e.Table.Def.Column(name)]) {
			continue
		}
		filter = append(filter, name)
		if slices.Contains(ordered, name) {
			sort = append(sort, name)
		}
	}
	offering := func(filter, sort []string) query.Definition {
		d := list
		d.Filter, d.Sort = filter, sort
		return d
	}
	if !p.compiles(e, offering(filter, sort)) {
		// A name can have another meaning there, as "or" and "-rank" do.
		filter = slices.DeleteFunc(filter, func(name string) bool { return !p.compiles(e, offering([]string{name}, nil)) })
		sort = slices.DeleteFunc(sort, func(name string) bool { return !p.compiles(e, offering(nil, []string{name})) })
	}
	return offering(filter, sort)
}

// isComparable reports whether the column's type is known to have equality and an order.
func isComparable(c row.Column) bool {
	return !slices.Contains([]row.Kind{row.JSON, row.Array, row.Opaque}, c.Type.Kind)
}

// indexOrdered returns the columns by which an index orders the rows of a list. The list's key and
// the owner, whom most rules fix, may precede such a column. If there is a key, it must.
func (e *Entity) indexOrdered(key, owner string) (columns []string) {
	var primary []string
	for _, i := range e.Table.Def.Key {
		primary = append(primary, e.Table.Def.Columns[i].Name)
	}
	for _, index := range append([][]string{primary}, e.Table.Indexes...) {
		for i, column := range index {
			if key == "" || slices.Contains(index[:i], key) {
				columns = append(columns, column)
			}
			if column == "" || column != key && column != owner {
				break
			}
		}
	}
	return columns
}
