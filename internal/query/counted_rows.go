package query

import (
	"maps"
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query/tally"
)

// CountedRows describes what the count(*) of a query with values counts.
type CountedRows struct {
	// Rows selects those rows. It is never run.
	Rows *Query
	// Group has the columns that name a group, and Counts the names of the values.
	Group, Counts []string
}

// countedRows compiles the result of [Query.CountedRows].
func (s splitter) countedRows() *CountedRows {
	a := s.whole.Aggregation()
	if a == nil || s.def.Entity == "" {
		return nil
	}
	counted := &CountedRows{}
	for i, name := range slices.Sorted(maps.Keys(s.def.Values)) {
		if a.Plan.Aggregates[i].Function == tally.CountRows {
			counted.Counts = append(counted.Counts, name)
		}
	}
	for _, i := range a.Plan.GroupBy {
		column := a.Plan.Source.Columns[i]
		if !hasOneSpelling(column.Type) {
			return nil
		}
		counted.Group = append(counted.Group, column.Name)
	}
	if counted.Counts == nil {
		return nil
	}
	def := s.def
	def.Group = nil
	def.Values = nil
	def.Order = ""
	def.Orders = nil
	def.Sort = nil
	def.Limit = 0
	rows, err := CompileWith(def, a.Plan.Source, s.catalog)
	if err != nil { // Clients then wait for the server's counts.
		return nil
	}
	counted.Rows = rows
	return counted
}

// hasOneSpelling reports whether a client can tell the group of a value that it writes by its text.
func hasOneSpelling(t row.Type) bool {
	isPlain := slices.Contains([]row.Kind{row.Bool, row.Int, row.Text, row.UUID, row.Enum}, t.Kind)
	return isPlain && slices.Contains([]row.Collation{row.C, row.CUTF8, row.Locale}, t.Collation)
}
