package write

import (
	"context"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/sqltx"
)

// withReferences adds the columns to a foreign key error of SQLite, which names none: it looks for
// the parent rows of the values that were written over old.
func (r *run) withReferences(ctx context.Context, err error, old row.Row, columns []int, values []row.Value) error {
	if bare := r.dialect().BareViolation; bare == "" || !strings.Contains(err.Error(), bare) {
		return err
	}
	record := make(row.Row, len(r.table.Columns))
	copy(record, old)
	for i, c := range columns {
		record[c] = values[i]
	}
	keys, _ := r.dialect().ForeignKeys(ctx, r.tx, []row.Name{r.table.Name}) // err counts without them.
	v := &sqltx.Violation{Err: err}
	for _, key := range keys[r.table.Name] {
		if v.Columns == nil {
			v.Columns = r.dangling(ctx, key, record)
		}
	}
	return v
}

// dangling returns the columns of a foreign key if the record's parent is known to be missing.
func (r *run) dangling(ctx context.Context, key sqlinfo.ForeignKey, record row.Row) (columns []sqltx.Column) {
	s := &builder{t: r.table}
	s.text("SELECT 1 FROM ", sqltext.Quote(key.Target.Table), " WHERE 1")
	for at, name := range key.Columns {
		i := r.table.Column(name)
		if i < 0 || record[i].IsNull() {
			return nil
		}
		s.text(" AND ", sqltext.Quote(key.Targets[at]), " = ")
		s.arg(record[i])
		columns = append(columns, sqltx.Column{Table: r.table.Name, Origin: name, Key: slices.Contains(r.table.Key, i)})
	}
	if parents, err := r.tx.Select(ctx, s.query()); err != nil || len(parents) > 0 {
		return nil
	}
	return columns
}
