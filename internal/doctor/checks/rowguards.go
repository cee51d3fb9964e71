package checks

import (
	"context"
	"fmt"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
)

// rowGuardKeys warns of the row guards whose database gives the key of a deleted row to a new one.
func (x *examination) rowGuardKeys(ctx context.Context) {
	for _, g := range x.cfg.RowGuards() {
		table, err := x.db.Table(ctx, row.ParseName(x.db.Engine(), entityOf(x.cfg, g.Row.Entity).From))
		if err != nil { // the entity has its own finding
			continue
		}
		reused, err := sqldialect.Of(table.Engine).ReusesKeys(ctx, sqldialect.Latest{DB: x.db}, table)
		if err != nil {
			x.failDatabase(err)
		} else if reused {
			const problem = "%s[%d] %q: SQLite can give the key of a deleted row of %s to a new row, whose users could then read what was kept for the old one, or be refused because of it"
			x.warn("KEY_REUSED", g.Pattern,
				fmt.Sprintf(problem, g.List, g.Index, g.Pattern, table.Name.Table),
				"declare the key as INTEGER PRIMARY KEY AUTOINCREMENT")
		}
	}
}
