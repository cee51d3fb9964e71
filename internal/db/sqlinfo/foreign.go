package sqlinfo

import (
	"slices"

	"github.com/tidewire/tidewire/live/row"
)

// ForeignKey is a declared reference: Columns equal Targets of the table Target, pair by pair.
type ForeignKey struct {
	Columns []string
	Target  row.Name
	Targets []string
	// Enforced means that every row is known to meet the key. In SQLite none is, because each
	// connection chooses whether keys are checked.
	Enforced bool
	// UniqueUnder has the collations that ignore differences of spelling, and under which an index
	// of SQLite keeps one of the targets unique by itself.
	UniqueUnder []row.Collation
}

// FindsOneRowUnder reports whether a reference with that collation matches at most one row.
func (k ForeignKey) FindsOneRowUnder(c row.Collation) bool { return slices.Contains(k.UniqueUnder, c) }
