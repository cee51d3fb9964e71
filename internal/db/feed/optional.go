package feed

import (
	"context"

	"github.com/tidewire/tidewire/internal/db/row"
)

// As finds an optional interface of a database. It looks through wrappers that have a method
// Unwrap() Database.
func As[T any](db Database) (T, bool) {
	for {
		found, ok := db.(T)
		wrapper, wraps := db.(interface{ Unwrap() Database })
		if ok || !wraps {
			return found, ok
		}
		db = wrapper.Unwrap()
	}
}

// Expression is a statement that computes one column of integers from its arguments. It reads no
// rows of any table.
type Expression struct {
	SQL  string
	Args []any
}

// Evaluator is a [Database] that can run statements without a snapshot.
type Evaluator interface {
	// Evaluate returns the result of each expression. With an error, it returns the results of
	// those before the one that failed.
	Evaluate(ctx context.Context, all []Expression) ([][]int, error)
}

// Prefetcher is a [Database] that can describe many tables at once.
type Prefetcher interface {
	// Prefetch describes tables, and returns a context with which [Database.Table] answers from
	// these descriptions. They are never refreshed, so the context is for one pass over the tables.
	Prefetch(ctx context.Context, names []row.Name) context.Context
}

// Prefetch calls [Prefetcher.Prefetch], or returns ctx if the database has no such method.
func Prefetch(ctx context.Context, db Database, names []row.Name) context.Context {
	if p, ok := As[Prefetcher](db); ok {
		return p.Prefetch(ctx, names)
	}
	return ctx
}

// Progress is a [Database] that can tell a busy feed from a stuck one.
type Progress interface {
	// Advancing reports whether the database answers and the feed is working through changes.
	Advancing(ctx context.Context) bool
}

// InvalidatingSink is a [Sink] that understands [Invalidate]. Any other sink is reset instead.
type InvalidatingSink interface {
	Sink
	// AcceptsInvalidate marks the sink. It is never called.
	AcceptsInvalidate()
}

// Obstacle is something in the database that keeps a feed from beginning.
type Obstacle struct {
	Cause string // one line that names it
	Fix   string
}

// Diagnoser is a [Database] that can say why its feed does not begin.
type Diagnoser interface {
	// Obstacles returns what the feed is waiting for now. An obstacle holds up every process that
	// begins to follow the database. The error means that the database does not answer.
	Obstacles(ctx context.Context) ([]Obstacle, error)
}
