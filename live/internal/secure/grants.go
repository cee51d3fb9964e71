package secure

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/rlsplan"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/live/query"
	"github.com/tidewire/tidewire/live/row"
)

// NoteAccesses returns a hook for the compiler that collects the accesses to which the grants of
// the actor's role apply. It skips the tables of entities without row_security, whose rules replace
// those grants.
func NoteAccesses(declared map[string]query.Visibility, secured []rlsplan.Entity, accesses *[]sqlinfo.Access) func(sqlinfo.Access) {
	isSecured := func(name string) bool {
		return slices.ContainsFunc(secured, func(e rlsplan.Entity) bool { return e.Name == name && e.Imported == "" })
	}
	handWritten := map[row.Name]bool{}
	for name, entity := range declared {
		if !isSecured(name) {
			handWritten[row.ParseName(row.PostgreSQL, entity.From)] = true
		}
	}
	return func(a sqlinfo.Access) {
		takesGrants := isSecured(a.Entity) || !handWritten[a.Table]
		if takesGrants && !slices.Contains(*accesses, a) {
			*accesses = append(*accesses, a)
		}
	}
}
