package rowscan

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
)

// This file finds the rows of a table that have equal values in a column.

// LeadingIndexSQL takes a table and a column, and finds an index of all rows that begins with it.
var LeadingIndexSQL = map[row.Engine]string{
	row.PostgreSQL: `SELECT '' FROM pg_index JOIN pg_attribute ON attrelid = indrelid AND attnum = indkey[0]
		WHERE indrelid = $1::regclass AND attname = $2 AND indisvalid AND indpred IS NULL`,
	row.SQLite: `SELECT '' FROM pragma_index_list(?1) i, pragma_index_info(i.name) c WHERE c.seqno = 0 AND c.name = ?2 AND NOT i.partial`,
}

// notBRIN leaves out the kind of index whose search may read most of its table.
const notBRIN = " AND pg_index_has_property(indexrelid, 'index_scan')"

// smallTable is the number of rows that may be read for each search.
const smallTable = 10_000

// IsSearchable reports whether it is cheap to find the rows that have a value in a column.
func IsSearchable(ctx context.Context, s feed.Snapshot, t *row.Table, column int) (bool, error) {
	quoted := sqltext.QuoteTable(t.Identity())
	sql, name := LeadingIndexSQL[row.PostgreSQL]+notBRIN, quoted
	if t.Engine == row.SQLite {
		sql, name = LeadingIndexSQL[row.SQLite], t.Table
	}
	indexes, err := texts(ctx, s, t.Engine, 1, sql, name, t.Columns[column].Name)
	if len(indexes) > 0 || err != nil {
		return err == nil, err
	}
	beyond, err := texts(ctx, s, t.Engine, 1, fmt.Sprintf("SELECT '' FROM %s LIMIT 1 OFFSET %d", quoted, smallTable))
	return len(beyond) == 0 && err == nil, err
}

// IsUniqueIn reports whether there is a row with a key, and no other that equals it both in a
// searchable column and in some further ones.
func IsUniqueIn(ctx context.Context, s feed.Snapshot, t *row.Table, key []row.Value, searched int, further []int) (bool, error) {
	condition := fmt.Sprintf("other.%[1]s = own.%[1]s", sqltext.Quote(t.Columns[searched].Name))
	for _, i := range further { // Not every type has an equality.
		condition += fmt.Sprintf(" AND CAST(other.%[1]s AS text) IS NOT DISTINCT FROM CAST(own.%[1]s AS text)", sqltext.Quote(t.Columns[i].Name))
	}
	own := selectWithKey(Own(t), key, append([]int{searched}, further...), 1)
	sql := fmt.Sprintf("SELECT '' FROM (%s) own JOIN %s other ON %s LIMIT 2", own.SQL, sqltext.QuoteTable(t.Identity()), condition)
	found, err := texts(ctx, s, t.Engine, 1, sql, own.Args...)
	return len(found) == 1, err
}

// UniqueValues returns those of some values that exactly one row has in a column. It reads the
// table once. The values must not be empty.
func UniqueValues(ctx context.Context, s feed.Snapshot, t *row.Table, column int, values []row.Value) ([]row.Row, error) {
	result, name := Project(t, []int{column})
	// Connections keep their statements, so the list has one of a few lengths.
	length := 1
	for length < len(values) {
		length *= 16
	}
	placeholders, args := bind(t.Engine, slices.Concat(values, slices.Repeat(values[:1], length-len(values))))
	// Unlike a plain list, VALUES is hashed under every plan. Its first row gives the others a
	// type.
	sql := fmt.Sprintf("SELECT %[1]s FROM %[2]s WHERE %[1]s IN (VALUES ((SELECT %[1]s FROM %[2]s LIMIT 0)), (%[3]s)) GROUP BY 1 HAVING count(*) = 1",
		name, sqltext.QuoteTable(t.Identity()), strings.ReplaceAll(placeholders, ", ", "), ("))
	return s.Select(ctx, feed.Select{Table: result, SQL: sql, Args: args})
}
