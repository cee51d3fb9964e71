package postgres

import (
	"context"

	"github.com/tidewire/tidewire/mutation"
)

// Unkeyed returns the store for writes that are idempotent by themselves. It needs no table of
// idempotency keys, so its transactions must not claim one.
func (w writes) Unkeyed() mutation.Store { return unkeyedWrites{w} }

type unkeyedWrites struct{ writes }

// Write implements [mutation.Store].
func (w unkeyedWrites) Write(ctx context.Context, f func(mutation.Tx) error) error {
	pooled, err := w.acquire(ctx)
	if err != nil {
		return away(ctx, err)
	}
	defer pooled.Release()
	err = w.transact(ctx, pooled.Conn, "READ COMMITTED", nil, f)
	if sqlState(err) == "25006" { // the server was demoted; a new connection may reach the primary
		_ = pooled.Close(ctx)
	}
	return explain(err)
}
