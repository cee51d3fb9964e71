package typegen

import (
	"maps"
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

// choiceFields returns the members filter and sort of a query's input, if it declares them.
func (t *typeModel) choiceFields(q *query.Query) (members []string) {
	if len(q.FilterColumns()) > 0 {
		members = append(members, "filter?: "+t.filterType(q))
	}
	if names := slices.Sorted(maps.Keys(q.Sorts())); len(names) > 0 {
		for i, name := range names {
			names[i] = t.spell(name)
		}
		members = append(members, "sort?: "+t.packageType("Sort")+"<"+TypeOf(row.Type{Kind: row.Enum, Labels: names})+">")
	}
	return members
}

// reservedInputs returns those of filter and sort that a query declares.
func reservedInputs(q *query.Query) (names []string) {
	if len(q.Definition.Filter) > 0 {
		names = append(names, "filter")
	}
	if len(q.Definition.Sort) > 0 {
		names = append(names, "sort")
	}
	return names
}

// ownFilterColumns returns the listed columns that are not those of an include. It returns nil if
// the query declares no filter.
func ownFilterColumns(q *query.Query) map[string]any {
	if len(q.Definition.Filter) == 0 {
		return nil
	}
	columns := map[string]any{}
	for _, c := range q.FilterColumns() {
		if c.Include == "" {
			columns[c.Column.Name] = c.Described
		}
	}
	return columns
}

// filterType returns the type of the input filter.
func (t *typeModel) filterType(q *query.Query) string {
	columns := map[string][]string{} // by include
	for _, c := range q.FilterColumns() {
		columns[c.Include] = append(columns[c.Include], t.filterField(entityOf(q, c.Include), c.Column))
	}
	arguments := objectOf(columns[""])
	delete(columns, "")
	var includes []string
	for _, name := range slices.Sorted(maps.Keys(columns)) {
		includes = append(includes, t.field(name, objectOf(columns[name]), false, false))
	}
	if includes != nil {
		arguments += ", " + objectOf(includes)
	}
	return t.packageType("Filter") + "<" + arguments + ">"
}

// filterField returns a column of an entity with the type that rows give it, so that a filter takes
// any value of a row.
func (t *typeModel) filterField(entity string, c row.Column) string {
	typ := t.typeOf(c.Type)
	if e := t.optimistic(entity); e != nil && e.temporary[c.Name] {
		typ = orTemporary(typ)
	}
	e := t.entities[entity]
	if e != nil {
		typ = t.wide.widen(typ, e.table.Name, c.Name)
	}
	isKey := e != nil && slices.Contains(e.table.Key, e.table.Column(c.Name))
	return t.field(c.Name, typ, false, !c.NotNull && !isKey)
}

// entityOf returns the entity of an include, or that of the query for an empty name.
func entityOf(q *query.Query, include string) string {
	for _, n := range q.Nested {
		if n.Name == include {
			return n.Entity
		}
	}
	return q.Definition.Entity
}
