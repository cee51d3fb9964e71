package write

import (
	"context"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/internal/db/timeformat"
	"github.com/tidewire/tidewire/internal/query"
)

// A mutation has one value of $now, for its require, its rules and its values in all steps. Where a
// decision depends on it, that is the time of the database, which PostgreSQL's defaults and
// policies get from now(). Other writes take the node's time, which saves a round trip.

// clockKey is the context key of the time that a requirement was decided by.
type clockKey struct{}

func readsClock(q *query.Query) bool { return q.ReadsClock }

// atTime makes the statements of a newly bound query use the time of a write.
func atTime(b *query.Bound, at time.Time) *query.Bound {
	b.WriteTime = &at
	return b
}

// transactionTime reads the database's clock.
func transactionTime(ctx context.Context, tx Tx, engine row.Engine) (time.Time, error) {
	if sqldialect.Of(engine).Embedded {
		return time.Now(), nil
	}
	sql := sqldialect.Of(engine).WriteClock
	results, err := batch(ctx, tx, []sqltx.Statement{{Select: feed.Select{Table: clockResult, SQL: sql}}})
	if err != nil {
		return time.Time{}, err
	}
	return time.UnixMicro(results[0].Rows[0][0].Int()), nil
}

// clockResult is always the same table, so that the statement stays prepared.
var clockResult = oneNumber(row.PostgreSQL)

// anyPlan reports whether f holds for the write or one of its steps.
func (w *Write) anyPlan(f func(*Write, *plan) bool) bool {
	return slices.ContainsFunc(append(w.parts(), w), func(part *Write) bool {
		p := part.plan.Load()
		return p != nil && f(part, p)
	})
}

// storesTimeAsRole reports whether a policy may compare a value of $now with now().
func (w *Write) storesTimeAsRole() bool {
	return w.anyPlan(func(part *Write, p *plan) bool {
		return part.secured() && slices.ContainsFunc(p.sets, func(s set) bool { return s.now != "" })
	})
}

// readClock returns the value of $now, and the transaction to go on with.
func (w *Write) readClock(ctx context.Context, tx Tx) (time.Time, Tx, error) {
	if at, decided := ctx.Value(clockKey{}).(time.Time); decided {
		return at, tx, nil
	}
	batcher, batches := tx.(sqltx.Batcher)
	inRules := w.anyPlan(func(_ *Write, p *plan) bool { return readsClock(p.seen) || readsClock(p.ours) || readsClock(p.result) })
	inSQL := slices.ContainsFunc(w.sql, func(s statement) bool { return slices.ContainsFunc(s.params, timeformat.IsNow) })
	// A batched write that policies deny is repeated without batches: see [Write.Run].
	inPolicies := (!batches || w.hasList()) && w.storesTimeAsRole()
	inWhere := slices.ContainsFunc(w.matchers(), (*matcher).readsClock)
	if !inRules && !inWhere && !inSQL && !inPolicies && !audienceOf(ctx).readsClock() {
		return time.Now(), tx, nil
	}
	at, err := transactionTime(ctx, tx, w.db.Engine())
	if batches {
		tx = &begunTx{Tx: tx, batcher: batcher}
	}
	return at, tx, err
}

// afterRequirement returns the transaction for a single write whose require has taken the first
// batch. Steps do not rely on being in that batch.
func (w *Write) afterRequirement(tx Tx) Tx {
	batcher, batches := tx.(sqltx.Batcher)
	if !batches || w.requirement == nil || w.def.Steps != nil || w.def.Where != "" {
		return tx
	}
	return &begunTx{Tx: tx, batcher: batcher}
}

// begunTx is a transaction whose first batch has read the clock or a condition. It treats the next
// batch as [sqltx.Batcher] promises for the first.
type begunTx struct {
	Tx
	batcher sqltx.Batcher
	used    bool
}

// Batch implements [sqltx.Batcher].
func (tx *begunTx) Batch(ctx context.Context, statements []sqltx.Statement) ([]sqltx.Result, error) {
	first := !tx.used
	tx.used = true
	results, err := tx.batcher.Batch(ctx, statements)
	if first && err != nil && !isTemporary(ctx, tx.Tx, err) {
		return nil, sqltx.ErrUnbatched
	}
	return results, err
}

// Expect implements [sqltx.Batcher]. It is too late, since the key has been claimed.
func (tx *begunTx) Expect([]byte) {}

// Temporary implements [sqltx.Classifier].
func (tx *begunTx) Temporary(err error) bool {
	classifier, ok := tx.Tx.(sqltx.Classifier)
	return ok && classifier.Temporary(err)
}

// RetryIf implements [sqltx.Retrier].
func (tx *begunTx) RetryIf(check func() bool) {
	if retrier, ok := tx.Tx.(sqltx.Retrier); ok {
		retrier.RetryIf(check)
	}
}
