package typegen

import (
	"context"

	"github.com/tidewire/tidewire/live/row"
	"github.com/tidewire/tidewire/storage/sqlite"
)

// cachedTables describes each table once: SQLite walks its whole schema to describe one, and every
// query and mutation asks. It is not safe for concurrent use.
type cachedTables struct {
	*sqlite.Database
	tables map[row.Name]*row.Table
}

func (c *cachedTables) Table(ctx context.Context, name row.Name) (_ *row.Table, err error) {
	if c.tables[name] == nil {
		c.tables[name], err = c.Database.Table(ctx, name)
	}
	return c.tables[name], err
}
