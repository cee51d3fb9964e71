package live

import (
	"context"
	"fmt"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/rls/rlsplan"
)

// requireZones returns an error that wraps [ErrRefused] if an entity or a query shows a table whose
// times could be in either of two zones. Any other error is that of the database.
func (d *declarations) requireZones(ctx context.Context) error {
	if !sqlinfo.HasUnknownZone(d.db) {
		return nil
	}
	db, err := d.policies.Tables(ctx)
	if err != nil {
		return err
	}
	declared := d.newDeclarationCheck(ctx, db)
	var names []row.Name
	for _, entity := range declared.entities {
		names = append(names, row.ParseName(row.PostgreSQL, entity.From))
	}
	for _, tp := range declared.templates {
		names = append(names, row.ParseName(row.PostgreSQL, tp.def.From))
		for _, t := range rlsplan.TablesOf(db, []string{tp.def.SQL}) {
			names = append(names, t.Name)
		}
	}
	for _, name := range names {
		table, err := db.Describe(name)
		if err != nil { // The declaration reports that when it is used.
			continue
		}
		if err := table.RequireZone(); err != nil {
			return fmt.Errorf("%w: %w", ErrRefused, err)
		}
	}
	return nil
}
