package timeformat

import (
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
