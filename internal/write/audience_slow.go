package write

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/base/timing"
	"github.com/tidewire/tidewire/internal/db/sqltx"
)

// An admission is slow if an index is missing or another table is locked. The write must not keep
// its own locks meanwhile. So it is rolled back and repeated without admissions, and these run
// after the commit. A view that is too slow even then adds no columns.

// examinationTime says when the new versions of the rows are examined. It only goes from each
// state to the next.
type examinationTime uint8

const (
	beforeCommit examinationTime = iota
	// interrupted lasts while the transaction is rolled back. Its error cannot carry that news,
	// because a store replaces the error if the connection has closed.
	interrupted
	afterCommit
)

var errSlowView = errors.New("finding the written rows in it took too long: " +
	"index the columns by which its subqueries and includes join, as tidewire doctor advises, or look for a lock on their tables")

// examineBriefly examines the rows at the end of their transaction, unless that takes too long.
func (a *audience) examineBriefly(ctx context.Context, tx Tx, subjects []*subject) error {
	if a.examines == afterCommit {
		a.admitByValues(subjects)
		return nil
	}
	err := a.examineLocked(ctx, tx, subjects)
	if errors.Is(err, errSlowView) {
		a.examines = interrupted
	}
	return err
}

// examineLocked fails with [errSlowView] after a time limit. The transaction then has to end.
func (a *audience) examineLocked(ctx context.Context, tx Tx, subjects []*subject) error {
	limited, cancel := context.WithTimeout(ctx, timing.NewRows.Duration())
	defer cancel()
	// Guards keep the context of the call, since their answers outlast the transaction.
	return a.examine(ctx, subjects, false, func(_ context.Context, v *view, statements []sqltx.Statement) ([]sqltx.Result, error) {
		results, err := a.inTransaction(tx)(limited, v, statements)
		if err != nil && limited.Err() != nil && ctx.Err() == nil {
			return nil, errSlowView
		}
		return results, err
	})
}

// postpone prepares the repetition of an interrupted write.
func (a *audience) postpone(ctx context.Context) {
	a.examines = afterCommit
	if a.earlier == nil && a.w.def.Insert == nil {
		a.examineBetween(ctx)
	}
}

// unlessSlow is [audience.inSnapshot] with a time limit, which leaves most of the call's time to
// the write and the other views.
func (a *audience) unlessSlow(ctx context.Context, v *view, statements []sqltx.Statement) ([]sqltx.Result, error) {
	if slices.Contains(a.slow, v.View) {
		return nil, nil
	}
	limited, cancel := context.WithTimeout(ctx, unlockedLimit(ctx))
	defer cancel()
	results, err := a.inSnapshot(limited, v, statements)
	if err != nil && limited.Err() != nil {
		a.slow = append(a.slow, v.View)
		v.Query.Report(errSlowView)
		return nil, nil
	}
	return results, err
}

// unlockedLimit returns the time for one read outside the transaction.
func unlockedLimit(ctx context.Context) time.Duration {
	limit := timing.UnlockedRows.Duration()
	if deadline, bounded := ctx.Deadline(); bounded {
		limit = min(limit, time.Until(deadline)/4)
	}
	return limit
}

// maxPipelined bounds the admissions of one round trip. PostgreSQL ignores a cancellation that
// arrives between two statements, and then runs all that it has received.
const maxPipelined = 32

// inParts gives an admitter at most [maxPipelined] statements at a time.
func inParts(run admitter) admitter {
	return func(ctx context.Context, v *view, statements []sqltx.Statement) (all []sqltx.Result, err error) {
		for part := range slices.Chunk(statements, maxPipelined) {
			results, err := run(ctx, v, part)
			all = append(all, results...)
			if err != nil || len(results) < len(part) {
				return all, err
			}
		}
		return all, nil
	}
}
