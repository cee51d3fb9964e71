package checks

import (
	"context"
	"fmt"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/doctor/accesslint"
	"github.com/tidewire/tidewire/internal/node/keyreuse"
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

// codeUndated says that a key can be reused unseen during an outage.
const codeUndated = "ROW_WITHOUT_CREATION_TIME"

// rowGuardIdentities finds the row guards that could then give a new row the data of a deleted one.
func (x *examination) rowGuardIdentities(ctx context.Context) {
	for _, g := range x.cfg.RowGuards() {
		e := entityOf(x.cfg, g.Row.Entity)
		if accesslint.ShowsEveryRow(e) || g.IsTransient || g.Row.NeverReused {
			continue
		}
		table, err := x.db.Table(ctx, row.ParseName(x.db.Engine(), e.From))
		if err != nil { // The entity has its own finding.
			continue
		}
		if !keyreuse.MayMissReuse(table) {
			continue
		}
		x.undated = append(x.undated, table.Identity())
		const problem = "%s[%d] %q: if a row of %s is deleted and its key is used again while Tidewire is down, the new row gets the old data"
		x.warn(codeUndated, g.Pattern,
			fmt.Sprintf(problem, g.List, g.Index, g.Pattern, table.Name.Table),
			"give the table a created_at that defaults to the present time, or add never_reused: true to row if keys never repeat")
	}
}
