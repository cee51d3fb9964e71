// Package offered tells the generator of types and doctor what clients may filter and sort a
// compiled query by.
package offered

import (
	"github.com/tidewire/tidewire/internal/base/attach"
	"github.com/tidewire/tidewire/internal/db/row"
)

// Choices are the names of a query's filter and sort, as they were resolved.
type Choices struct {
	// Columns are those that a filter may test, by include and name.
	Columns []Column
	// Sorts has, for each name, what describes its ascending order to clients in JSON.
	Sorts map[string]any
	// Rereads names the choices that make a result re-run, such as "sorting by title". It compiles
	// a form for each, but asks no database.
	Rereads func() []string
}

// Column is a column that a filter may test.
type Column struct {
	row.Column
	// Include names the include whose rows have it. It is empty for the query's own table.
	Include string
	// Described is its query.PredicateColumn.
	Described any
}

type offerer[T any] interface {
	*T
	Offered() Choices
}

// By returns the choices of a *query.Query.
func By[T any, P offerer[T]](q attach.Holder[T]) Choices { return P(attach.Of(q)).Offered() }
