package postgres

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/tidewire/tidewire/mutation"
)

// Unkeyed returns the store for writes that are idempotent by themselves. It needs no table of
// idempotency keys, so its transactions must not claim one.
func (w writes) Unkeyed() mutation.Store { return unkeyedWrites{w} }

type unkeyedWrites struct{ writes }

// Write implements [mutation.Store].
func (w unkeyedWrites) Write(ctx context.Context, f func(mutation.Tx) error) error {
	return w.withConnection(ctx, func(conn *pgx.Conn) error {
		err := w.transact(ctx, conn, "READ COMMITTED", nil, f)
		if sqlState(err) == "25006" { // the server was demoted; a new connection may reach the primary
			_ = conn.Close(ctx)
		}
		return explain(err)
	})
}
