// Package sqltx defines what declared writes use of the built-in databases beyond write.Tx.
package sqltx

import (
	"context"
	"errors"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/rowstream"
)

// Statement is one statement of a batch. It may stay prepared while Table is the same pointer.
type Statement struct {
	feed.Select
	// Exec means that the statement returns no rows.
	Exec bool
	// Unprepared means that the statement's plan must not be kept for later executions.
	Unprepared bool
	// Sink receives the rows in place of the [Result]. Nil means that the result has them.
	Sink *rowstream.Sink
	// Boundary makes the statement, which then has no SQL, stand for the end of one write of
	// several.
	Boundary Boundary
}

// Boundary is what happens between two writes of one transaction, so that each meets the database
// as it would in a transaction of its own.
type Boundary uint8

const (
	// NoBoundary marks an ordinary statement.
	NoBoundary Boundary = iota
	// CheckingBoundary checks the constraints and runs the triggers that wait for the commit.
	CheckingBoundary
	// IsolatingBoundary also resets the settings, which policies and triggers may read or cache.
	IsolatingBoundary
)

// Stepper is a transaction that can hold several writes, and is no [Batcher]. Mutations with steps
// or a where fail in a transaction that is neither.
type Stepper interface {
	// EndStep ends one write.
	EndStep(ctx context.Context, kind Boundary) error
}

// Locker is a transaction that takes the locks which its database's SQL would not end with it.
type Locker interface {
	// Lock waits for the lock with a number, and holds it until the transaction has ended.
	Lock(ctx context.Context, number uint64) error
}

// Result holds the rows that a statement returned, or the number that it changed.
type Result struct {
	Rows    []row.Row
	Changed int64
}

// Batcher is a transaction that runs several statements in one round trip.
type Batcher interface {
	// Batch returns the results up to the first error. A transaction's first batch follows the
	// claim of the idempotency key, and the database runs it only if the key is new. Any failure of
	// that batch but contention or an outage is reported as [ErrUnbatched].
	Batch(ctx context.Context, statements []Statement) ([]Result, error)
	// Expect names the answer that the write will probably keep, before the first batch. It is
	// stored with the claim, which saves a statement if it is right.
	Expect(answer []byte)
}

// ErrUnbatched asks the store to roll back, and to run the function again in a transaction that is
// no [Batcher].
var ErrUnbatched = errors.New("the write cannot be batched")

// Classifier is a transaction that can tell an outage from an error that a statement caused.
type Classifier interface {
	// Temporary reports whether the same write may succeed later, as after a deadlock.
	Temporary(err error) bool
}

// Retrier is a transaction that can put off a question which needs another connection. Waiting for
// one while holding a session would deadlock a pooler.
type Retrier interface {
	// RetryIf has outdated called if the write fails, once its connection has been released. If
	// that returns true, the write is tried again.
	RetryIf(outdated func() bool)
}

// ErrNotSerializable asks the store to run the function again in a SERIALIZABLE transaction.
var ErrNotSerializable = errors.New("the write needs a serializable transaction")

// Column is a column of a result or of a constraint.
type Column struct {
	row.Column
	// Table and Origin name the stored column. They are zero for an expression.
	Table  row.Name
	Origin string
	Key    bool
}

// Signature holds a statement's parameter types, if the database has them, and result columns.
type Signature struct {
	Params  []row.Type
	Columns []Column
}

// Querier is a transaction that runs arbitrary statements with results.
type Querier interface {
	// Signature prepares a statement. The result holds until the transaction ends.
	Signature(ctx context.Context, sql string) (Signature, error)
	// Each runs a statement and passes its rows to a sink. If that fails, the transaction cannot
	// commit.
	Each(ctx context.Context, q feed.Select, to rowstream.Sink) error
}

// Violation adds the constrained columns to the error of a constraint.
type Violation struct {
	Err     error
	Columns []Column
}

func (v *Violation) Error() string { return v.Err.Error() }
func (v *Violation) Unwrap() error { return v.Err }

// IsDenied reports whether PostgreSQL has rejected a statement by a policy or a missing privilege.
func IsDenied(err error) bool {
	var raised interface{ SQLState() string }
	return errors.As(err, &raised) && raised.SQLState() == "42501"
}
