package sqldialect

import (
	"context"

	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
)

// Triggers reports none: a user sees them only with the right to create them.
func (mysqlCatalog) Triggers(context.Context, Selector, row.Name) ([]Trigger, error) { return nil, nil }

func (mysqlCatalog) Defaults(_ context.Context, _ Selector, t *row.Table) ([]Default, error) {
	defaults := make([]Default, len(t.Columns))
	for i, c := range t.Columns {
		if c.Default != "auto_increment" {
			defaults[i].SQL = c.Default
		}
	}
	return defaults, nil
}

func (mysqlCatalog) Fingerprint(t *row.Table, _ FingerprintParts) feed.Select {
	return TextQuery(row.MySQL, t.Name, `SELECT sum(crc32(concat_ws(' ', ordinal_position, column_name, column_type, column_default)))
		FROM information_schema.columns WHERE table_schema = database() AND table_name = $1`, t.Table)
}

func (mysqlCatalog) ReplacesRows(string) bool { return false }
