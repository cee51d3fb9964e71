package mysql

import (
	"context"
	"fmt"
	"slices"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/rowstream"
)

// SelectMany implements [feed.BatchSnapshot].
func (s snapshot) SelectMany(ctx context.Context, b feed.Batch, f func(i int, r row.Row)) error {
	return s.StreamMany(ctx, b, rowstream.Sink{Take: func(i int, r row.Row) error {
		f(i, r)
		return nil
	}})
}

// StreamMany implements [rowstream.BatchSnapshot]. MySQL has no arrays, so the statement is a
// UNION ALL of the single reads, and all its parameters are shared.
func (s snapshot) StreamMany(ctx context.Context, b feed.Batch, to rowstream.Sink) error {
	if len(b.Args) > 0 && len(b.Args[0]) > 0 {
		return fmt.Errorf("%w: MySQL takes no arrays as parameters", feed.ErrStatement)
	}
	number := row.Column{Name: "number", Type: row.Type{Kind: row.Int, Engine: row.MySQL}}
	numbered := &row.Table{Name: b.Table.Name, Engine: row.MySQL, Columns: slices.Concat([]row.Column{number}, b.Table.Columns)}
	take := func(_ int, r row.Row) error {
		n := int(r[0].Int())
		if n < 1 || n > len(b.Args) {
			return fmt.Errorf("mysql: a row for number %d of %d", n, len(b.Args))
		}
		return to.Take(n-1, r[1:])
	}
	return s.Stream(ctx, feed.Select{Table: numbered, SQL: b.SQL, Args: b.Shared}, rowstream.Sink{Take: take, RowLimit: to.RowLimit})
}
