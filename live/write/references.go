package write

import (
	"context"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
)

// withReferences adds the columns to a foreign key error of SQLite, which names none: it looks for
// the parent rows of the values that were written over old.
func (r *run) withReferences(ctx context.Context, err error, old row.Row, columns []int, values []row.Value) error {
	if r.table.Engine != row.SQLite || !strings.Contains(err.Error(), "FOREIGN KEY constraint failed") {
		return err
	}
	record := make(row.Row, len(r.table.Columns))
	copy(record, old)
	for i, c := range columns {
		record[c] = values[i]
	}
	parts, failed := r.tx.Select(ctx, feed.Select{Table: r.table, Args: []any{r.table.Table}, SQL: `
		SELECT count(*) OVER (PARTITION BY id), "table", "from",
			coalesce("to", (SELECT name FROM pragma_table_info(f."table") WHERE pk = f.seq + 1))
		FROM pragma_foreign_key_list(?1) AS f ORDER BY id, seq`})
	v := &sqltx.Violation{Err: err}
	for failed == nil && len(parts) > 0 && v.Columns == nil {
		n := parts[0][0].Int()
		v.Columns, parts = r.dangling(ctx, parts[:n], record), parts[n:]
	}
	return v
}

// dangling returns the columns of a foreign key if the record's parent is known to be missing.
func (r *run) dangling(ctx context.Context, key []row.Row, record row.Row) (columns []sqltx.Column) {
	s := &builder{t: r.table}
	s.text("SELECT 1 FROM ", sqltext.Quote(key[0][1].Text()), " WHERE 1")
	for _, part := range key {
		i := r.table.Column(part[2].Text())
		if i < 0 || record[i].IsNull() {
			return nil
		}
		s.text(" AND ", sqltext.Quote(part[3].Text()), " = ")
		s.arg(record[i])
		columns = append(columns, sqltx.Column{Table: r.table.Name, Origin: part[2].Text(), Key: slices.Contains(r.table.Key, i)})
	}
	if parents, err := r.tx.Select(ctx, s.query()); err != nil || len(parents) > 0 {
		return nil
	}
	return columns
}
