package sqlinfo

import "github.com/tidewire/tidewire/live/row"

// ForeignKey is a declared reference: Columns equal Targets of the table Target, pair by pair.
type ForeignKey struct {
	Columns []string
	Target  row.Name
	Targets []string
	// Enforced means that every row is known to meet the key. In SQLite none is, because each
	// connection chooses whether keys are checked.
	Enforced bool
}
