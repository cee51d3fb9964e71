package sqlinfo

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
)

// ForeignKey is a declared reference: Columns equal Targets of the table Target, pair by pair.
type ForeignKey struct {
	Columns []string
	Target  row.Name
	Targets []string
	// Enforced means that every row is known to meet the key. In SQLite none is, because each
	// connection chooses whether keys are checked.
	Enforced bool
	// TargetKeys are the whole unique indexes of the target. Only SQLite reports them.
	TargetKeys []Index
}

// FindsOneRowUnder reports whether the reference matches at most one row, although it compares some
// targets under collations that take different texts for equal. A join may use any other key that
// has such a target, so those keys must stay unique too.
func (k ForeignKey) FindsOneRowUnder(loose map[string]row.Collation) bool {
	staysUnique := func(columns []string) bool {
		return slices.ContainsFunc(k.TargetKeys, func(x Index) bool { return x.IsUniqueUnder(columns, loose) })
	}
	for _, key := range k.TargetKeys {
		var columns []string
		isAffected := false
		for _, c := range key.Columns {
			_, isLoose := loose[c.Name]
			isAffected = isAffected || isLoose
			columns = append(columns, c.Name)
		}
		if isAffected && !staysUnique(columns) {
			return false
		}
	}
	return staysUnique(k.Targets)
}
