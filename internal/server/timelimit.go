package server

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// TimeLimit is the error of a command that has used up its time. It says nothing about whether the
// database is reachable.
type TimeLimit struct{ Limit time.Duration }

// TimeLimitFix says what to do about a [TimeLimit].
const TimeLimitFix = "raise --timeout, or end the transaction that holds a lock on a table"

func (e *TimeLimit) Error() string { return fmt.Sprintf("the time limit of %s was reached", e.Limit) }

// Unwrap returns [context.DeadlineExceeded].
func (e *TimeLimit) Unwrap() error { return context.DeadlineExceeded }

// WithTimeLimit returns a context that ends after a time, for [ReachedLimit].
func WithTimeLimit(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, limit, &TimeLimit{limit})
}

// ReachedLimit returns the [TimeLimit] that has ended a context, or nil. Every call to the database
// fails from then on, so its errors are not worth reporting.
func ReachedLimit(ctx context.Context) error {
	if limit, reached := errors.AsType[*TimeLimit](context.Cause(ctx)); reached {
		return limit
	}
	return nil
}
