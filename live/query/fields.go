package query

import (
	"slices"
	"unicode/utf16"

	"github.com/tidewire/tidewire/live/internal/plans"
	"github.com/tidewire/tidewire/live/row"
)

// planFields notes the members of the query's rows as JSON objects, in both of their orders.
func (q *Query) planFields() {
	field := func(name string, column, include int) plans.Field {
		quoted := row.AppendJSON(nil, row.Type{Kind: row.Text}, row.TextValue(name))
		return plans.Field{Name: name, Quoted: quoted, Column: column, Include: include}
	}
	byName := func(a, b plans.Field) int {
		return slices.Compare(utf16.Encode([]rune(a.Name)), utf16.Encode([]rune(b.Name)))
	}
	var fields []plans.Field
	for _, column := range q.Columns {
		fields = append(fields, field(q.Table.Columns[column].Name, column, -1))
	}
	slices.SortFunc(fields, byName)
	for i, n := range q.Nested {
		fields = append(fields, field(n.Name, -1, i))
	}
	plans.Of(q).Fields = fields
	plans.Of(q).CanonicalFields = slices.SortedFunc(slices.Values(fields), byName)
}
