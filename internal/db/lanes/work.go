package lanes

import (
	"context"
	"errors"
	"time"
)

// Repeat says whether work may be interrupted, and who then runs it again.
type Repeat uint8

const (
	// Never is for a function of the application. It runs without limits, in any free place.
	Never Repeat = iota
	// InPlace lets the database call the same function again.
	InPlace
	// ByCaller makes the database return a [*Setback], which the caller passes with its next
	// attempt.
	ByCaller
	// NeverButLater is for background work that cannot be repeated. It waits for the lane
	// [Patient].
	NeverButLater
	// Irreversible is for a write that a rollback may not undo. It is never interrupted, and waits
	// for the lane [Long], so that the last connection stays free.
	Irreversible
)

// Work describes a read or a write to the database. The zero value is never interrupted.
type Work struct {
	Repeat Repeat
	// Access marks a read that decides access or loads a document.
	Access bool
	// Second marks a read whose caller holds a connection already. It gets [ErrBusy] if no other is
	// free, and gives up at a lock.
	Second bool
	// Unprepared marks statements that the database should plan for their arguments.
	Unprepared bool
	// Declared marks a declared write. Only a row policy of the application can run between its
	// statements, so it gets a shorter idle limit, which also ends a policy that blocks.
	Declared bool
	// Setback is how the last attempt has ended. It is zero before the first.
	Setback Setback
}

// IsRepeatable reports whether an attempt may be rolled back to free its connection.
func (w Work) IsRepeatable() bool { return w.Repeat == InPlace || w.Repeat == ByCaller }

const (
	// IdleMargin is what [TimeLimit] adds to the whole seconds that are left.
	IdleMargin = 2 * time.Second
	// longestIdle applies without a deadline.
	longestIdle = 5 * time.Minute
	// declaredIdle is how long a frozen node can keep the locks of a declared write. The client's
	// retry on another node waits for those locks.
	declaredIdle = 15 * time.Second
)

// IdleLimit returns how long the database should let a transaction of this context stay idle, so
// that its locks end even if this process freezes.
func IdleLimit(ctx context.Context) time.Duration {
	if WorkOf(ctx).Declared {
		return min(TimeLimit(ctx), declaredIdle)
	}
	return TimeLimit(ctx)
}

// TimeLimit returns a time that ends soon after the deadline of a context. It is in whole seconds,
// so that it seldom differs from that of the connection's last transaction.
func TimeLimit(ctx context.Context) time.Duration {
	deadline, hasDeadline := ctx.Deadline()
	if !hasDeadline {
		return longestIdle
	}
	const longestSetting = 24 * time.Hour
	return min(max(0, time.Until(deadline)), longestSetting).Truncate(time.Second) + IdleMargin
}

// ErrBusy means that [Work.Second] would have had to wait.
var ErrBusy = errors.New("no second connection is free")

type workKey struct{}

// With returns a context whose reads and writes are of a kind.
func With(ctx context.Context, w Work) context.Context { return context.WithValue(ctx, workKey{}, w) }

// Repeatable returns a context whose reads and writes are repeated [InPlace].
func Repeatable(ctx context.Context) context.Context { return With(ctx, Work{Repeat: InPlace}) }

// WorkOf returns what [With] has put into a context.
func WorkOf(ctx context.Context) Work {
	w, _ := ctx.Value(workKey{}).(Work)
	return w
}

// Cause is the limit that has ended an attempt.
type Cause uint8

const (
	// Blocked means that it has met a lock.
	Blocked Cause = iota + 1
	// Slow means that a statement took too long.
	Slow
	// BlockedOrSlow means that one limit stood for both.
	BlockedOrSlow
)

// Setback is the error of an attempt that was rolled back to free its connection.
type Setback struct {
	// Cause is zero if the attempt has reached no limit, but had an outdated prepared statement.
	Cause Cause
	// Count is the number of attempts so far.
	Count int
	// Since is when the first of those began to wait that have ended for this cause.
	Since time.Time
}

func (*Setback) Error() string { return "the attempt has given its connection to other work" }

// MayBeBlocked reports whether the work may need a lock that another transaction holds.
func (s *Setback) MayBeBlocked() bool { return s.Cause == Blocked || s.Cause == BlockedOrSlow }
