package timeformat

import (
	"github.com/tidewire/tidewire/internal/base/attach"
	"github.com/tidewire/tidewire/internal/db/row"
)

// Comparison is a stored column that a compiled condition compares with $now.
type Comparison struct {
	Table  row.Name
	Column string
	// Format is the one that $now has in the comparison.
	Format string
	// Explicit means that the condition names the format, as in $now.date.
	Explicit bool
	// AsText means that SQLite turns a numeric $now into text, because of the column's affinity.
	AsText bool
}

// observed is a pointer to the attachment of a query.Catalog, whose type only live can name.
type observed[T any] interface {
	*T
	ClockObserver() *func(Comparison)
}

// ObserverOf returns the slot of a query.Catalog for a function that the compiler calls with each
// comparison.
func ObserverOf[T any, P observed[T]](catalog attach.Holder[T]) *func(Comparison) {
	return P(attach.Of(catalog)).ClockObserver()
}
