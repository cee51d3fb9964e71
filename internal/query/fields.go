package query

import (
	"slices"
	"unicode/utf16"

	"github.com/tidewire/tidewire/internal/db/row"
)

// Field is a member of a row as a JSON object. One of Column and Include is a position, and the
// other is negative.
type Field struct {
	Name            string
	Quoted          []byte
	Column, Include int
}

// planFields notes the members of the query's rows as JSON objects, in both of their orders.
func (q *Query) planFields() {
	units := map[string][]uint16{}
	field := func(name string, column, include int) Field {
		units[name] = utf16.Encode([]rune(name))
		quoted := row.AppendJSON(nil, row.Type{Kind: row.Text}, row.TextValue(name))
		return Field{Name: name, Quoted: quoted, Column: column, Include: include}
	}
	byName := func(a, b Field) int { return slices.Compare(units[a.Name], units[b.Name]) }
	fields := make([]Field, 0, len(q.Columns)+len(q.Nested))
	for _, column := range q.Columns {
		fields = append(fields, field(q.Table.Columns[column].Name, column, -1))
	}
	slices.SortFunc(fields, byName)
	for i, n := range q.Nested {
		fields = append(fields, field(n.Name, -1, i))
	}
	canonical := fields
	if len(q.Nested) > 0 {
		canonical = slices.Clone(fields)
		slices.SortFunc(canonical, byName)
	}
	q.Fields = fields
	q.CanonicalFields = canonical
}
