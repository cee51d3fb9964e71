package checks

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/secrets"
	"github.com/tidewire/tidewire/internal/server"
)

const (
	codeWithheld = "COLUMN_WITHHELD"
	codeHarmless = "COLUMN_ASSUMED_HARMLESS"
)

// secretColumns names the columns about which their names decide, because no declaration does.
func (x *examination) secretColumns(ctx context.Context) {
	for _, e := range x.declared.Entities {
		if len(e.Columns) == 0 {
			x.undecidedColumns("entity", e.Name, server.TableOf(ctx, x.db, e), e.Hide)
		}
	}
	for _, q := range x.cfg.Queries {
		if q.From != "" && len(q.Columns) == 0 {
			x.undecidedColumns("query", q.Name, x.tableOfQuery(q.Name), nil)
		}
	}
}

// tableOfQuery returns nil for a query that was refused, or that shows no rows of its table.
func (x *examination) tableOfQuery(name string) *row.Table {
	for _, q := range x.declared.Queries {
		if q.Definition.Name == name && !q.Definition.Derived() {
			return q.Table
		}
	}
	return nil
}

func (x *examination) undecidedColumns(kind, name string, t *row.Table, hidden []string) {
	if t == nil {
		return
	}
	var withheld, harmless []string
	for i, c := range t.Columns {
		switch {
		case c.Unreadable, slices.Contains(hidden, c.Name), slices.Contains(t.Key, i):
		case c.Secret:
			withheld = append(withheld, t.Table+"."+c.Name)
		case secrets.AssumedHarmless(t.Table, c):
			harmless = append(harmless, t.Table+"."+c.Name)
		}
	}
	if withheld != nil {
		x.hint(codeWithheld, name,
			fmt.Sprintf("%s %q: clients do not get what looks secret: %s", kind, name, strings.Join(withheld, ", ")),
			"to send such a column, list it with the others in columns; otherwise an entity can list it in hide")
	}
	if harmless != nil {
		x.hint(codeHarmless, name,
			fmt.Sprintf("%s %q: clients get what only sounds secret: %s", kind, name, strings.Join(harmless, ", ")),
			"if such a column is private, list it in the entity's hide, or leave it out of columns")
	}
}
