package mysql

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// ProfileTable implements [sqlinfo.Profiler]. It counts up to 100,000 rows, because the estimate in
// MySQL's catalog can be a day old.
func (d *Database) ProfileTable(ctx context.Context, t *row.Table) (*sqlinfo.Profile, error) {
	counted, err := texts(ctx, d.pool, "SELECT count(*) FROM (SELECT 1 FROM "+sqltext.Quote(t.Table)+" LIMIT 100000) AS counted")
	if err != nil {
		return nil, fmt.Errorf("mysql: counting the rows of %s: %w", t.Table, err)
	}
	indexes, err := d.orderedIndexes(ctx, t)
	if err != nil {
		return nil, fmt.Errorf("mysql: reading the indexes of %s: %w", t.Table, err)
	}
	for i := range indexes { // InnoDB ends every index with the primary key.
		for _, column := range t.Key {
			if !slices.ContainsFunc(indexes[i], func(k row.OrderKey) bool { return k.Column == column }) {
				indexes[i] = append(indexes[i], row.OrderKey{Column: column})
			}
		}
	}
	rows, err := strconv.Atoi(counted[0][0])
	return &sqlinfo.Profile{Rows: rows, Indexes: indexes}, err
}

// orderedIndexes returns the declared keys of each B-tree of a table. The Column of an expression
// is -1.
func (d *Database) orderedIndexes(ctx context.Context, t *row.Table) (indexes [][]row.OrderKey, err error) {
	keys, err := texts(ctx, d.pool, `SELECT seq_in_index, column_name, "collation" FROM information_schema.statistics
		WHERE table_schema = database() AND table_name = ? AND index_type = 'BTREE' ORDER BY index_name, seq_in_index`, t.Table)
	for _, key := range keys {
		if key[0] == "1" || indexes == nil {
			indexes = append(indexes, nil)
		}
		last := len(indexes) - 1
		indexes[last] = append(indexes[last], row.OrderKey{Column: t.Column(key[1]), Desc: key[2] == "D"})
	}
	return indexes, err
}
