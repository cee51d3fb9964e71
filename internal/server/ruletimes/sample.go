package ruletimes

import (
	"context"
	"fmt"
	"strings"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// sampleRows is the number of rows that are read from each end of a table.
const sampleRows = 1000

// sample returns a column's values in the oldest and the newest rows, which differ if the
// application has changed its format.
func sample(ctx context.Context, db feed.Database, table row.Name, column string) ([]row.Value, error) {
	t, err := db.Table(ctx, table)
	if err != nil {
		return nil, err
	}
	switch t.Engine {
	case row.PostgreSQL, row.MySQL:
	case row.SQLite:
		if values, err := readEnds(ctx, db, table, column, []string{"_rowid_"}); err == nil {
			return values, nil
		}
	default:
		return nil, sqldialect.Unknown(t.Engine)
	}
	// A WITHOUT ROWID table rejects that order. It is stored in the order of its key.
	var key []string
	for _, i := range t.Key {
		key = append(key, sqltext.Quote(t.Columns[i].Name))
	}
	return readEnds(ctx, db, table, column, key)
}

// readEnds returns a column's values in the first and the last rows of an order.
func readEnds(ctx context.Context, db feed.Database, table row.Name, column string, order []string) (values []row.Value, err error) {
	anyValue := row.Column{Name: column, Type: row.Type{Engine: row.SQLite, Kind: row.Dynamic}}
	if !sqldialect.Of(db.Engine()).DynamicTypes { // Only text can be unreadable there.
		anyValue.Type = row.Type{Kind: row.Text}
	}
	result := &row.Table{Name: table, Engine: db.Engine(), Columns: []row.Column{anyValue}}
	err = db.Read(ctx, func(s feed.Snapshot) error {
		for _, direction := range []string{" ASC", " DESC"} {
			orderBy := strings.Join(order, direction+", ") + direction
			sql := fmt.Sprintf("SELECT %s FROM %s ORDER BY %s LIMIT %d",
				sqltext.Quote(column), sqltext.QuoteTable(table), orderBy, sampleRows)
			rows, err := s.Select(ctx, feed.Select{Table: result, SQL: sql})
			if err != nil {
				return err
			}
			for _, r := range rows {
				values = append(values, r[0])
			}
		}
		return nil
	})
	return values, err
}
