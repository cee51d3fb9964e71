package write

import (
	"context"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltx"
)

// stepwiseTx makes a speculation an ordinary transaction for one write. It is no [sqltx.Batcher],
// so the write takes no shortcut, and its failure is final. Its batches still take one round trip.
type stepwiseTx struct{ s *speculation }

// Batch implements [pipeliner].
func (tx stepwiseTx) Batch(ctx context.Context, statements []sqltx.Statement) ([]sqltx.Result, error) {
	return tx.s.Batch(ctx, statements)
}

// Select implements [Tx].
func (tx stepwiseTx) Select(ctx context.Context, q feed.Select) ([]row.Row, error) {
	return tx.s.Select(ctx, q)
}

// Run implements [Tx].
func (tx stepwiseTx) Run(ctx context.Context, sql string, args []any) (int64, error) {
	results, err := tx.Batch(ctx, []sqltx.Statement{{Select: feed.Select{SQL: sql, Args: args}, Exec: true, Unprepared: true}})
	if err != nil {
		return 0, err
	}
	return results[0].Changed, nil
}

// EndStep implements [sqltx.Stepper].
func (tx stepwiseTx) EndStep(ctx context.Context, kind sqltx.Boundary) error {
	_, err := tx.Batch(ctx, []sqltx.Statement{{Boundary: kind}})
	return err
}

// Temporary implements [sqltx.Classifier].
func (tx stepwiseTx) Temporary(err error) bool { return tx.s.Temporary(err) }

// RetryIf implements [sqltx.Retrier].
func (tx stepwiseTx) RetryIf(outdated func() bool) {
	if retrier, ok := tx.s.Tx.(sqltx.Retrier); ok {
		retrier.RetryIf(outdated)
	}
}
