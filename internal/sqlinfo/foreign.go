package sqlinfo

import "github.com/tidewire/tidewire/live/row"

// ForeignKey is a declared reference: Columns equal Targets of the table Target, pair by pair.
type ForeignKey struct {
	Columns []string
	Target  row.Name
	Targets []string
}
