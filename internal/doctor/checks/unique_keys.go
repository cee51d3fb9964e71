package checks

import (
	"context"
	"slices"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
)

// uniqueKeys has the unique indexes of each table, by its [comparableName].
type uniqueKeys map[row.Name][]sqlinfo.Index

// readUniqueKeys takes one statement for all tables. After an error it returns no keys.
func readUniqueKeys(ctx context.Context, db feed.Database) uniqueKeys {
	indexes, _ := sqldialect.Of(db.Engine()).UniqueIndexes(ctx, sqldialect.Latest{DB: db})
	keys := uniqueKeys{}
	for _, x := range indexes {
		table := comparableName(db.Engine(), x.Table)
		keys[table] = append(keys[table], x)
	}
	return keys
}

// identify reports whether some columns include all of a unique key.
func (u uniqueKeys) identify(t *row.Table, columns []int) bool {
	var names []string
	for i, c := range t.Columns {
		if slices.Contains(columns, i) {
			names = append(names, c.Name)
		}
	}
	return slices.ContainsFunc(u[comparableName(t.Engine, t.Identity())], func(x sqlinfo.Index) bool {
		return x.IsUniqueUnder(names, nil)
	})
}

// has reports whether a column has a unique index of its own, which may be partial.
func (u uniqueKeys) has(t *row.Table, column string) bool {
	return slices.ContainsFunc(u[comparableName(t.Engine, t.Identity())], func(x sqlinfo.Index) bool {
		return len(x.Columns) == 1 && x.Columns[0].Name == column
	})
}
