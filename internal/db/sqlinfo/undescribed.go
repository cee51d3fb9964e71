package sqlinfo

import "github.com/tidewire/tidewire/internal/db/row"

// undescribed is not the name of a table in any database.
const undescribed = "\x00"

// Undescribed stands for a table while the database cannot be asked. Conditions that are compiled
// for it resolve their rules, entities and sets, but no columns: the query reports its ActorParams,
// and must not be used for anything else.
func Undescribed(engine row.Engine) *row.Table {
	return &row.Table{Name: row.Name{Table: undescribed}, Engine: engine}
}

// IsUndescribed reports whether a table is a result of [Undescribed].
func IsUndescribed(t *row.Table) bool { return t.Table == undescribed }
