// Package rowstream passes the rows of a read to their user while they arrive, so that a limit is
// checked before the memory is taken.
//
// # Ending a read early
//
// An error of a [Sink] cancels the statement. On PostgreSQL that costs the snapshot and its
// connection, and whatever else was to be read in it must be read again. A sink therefore first
// discards the rows of a result that it has rejected, and gives up only when [Waste] says so.
package rowstream

import (
	"context"
	"errors"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
)

// The errors of a read that was ended early. Its snapshot cannot be used afterwards.
var (
	// ErrAbandoned means that the remaining rows were not wanted.
	ErrAbandoned = errors.New("the read was cancelled at its limit")
	// ErrRowTooLarge means that one row exceeds [Sink.RowLimit], or the memory of the database.
	ErrRowTooLarge = errors.New("a row is too large to be read")
)

// Sink receives the rows of a read. Its functions must not use the snapshot.
type Sink struct {
	// Take receives a row, with the index of its arguments in a batch. An error ends the read,
	// which then returns it.
	Take func(input int, r row.Row) error
	// RowLimit returns the size above which the next row is certain to be rejected, so that the
	// database need not hand it over. Take may still get such a row. Nil or zero means no limit.
	RowLimit func() int
}

// MaxRowBytes returns the present [Sink.RowLimit], or zero if there is none.
func (s Sink) MaxRowBytes() int {
	if s.RowLimit == nil {
		return 0
	}
	return s.RowLimit()
}

// Snapshot is a [feed.Snapshot] that does not collect the rows of a read.
type Snapshot interface {
	Stream(ctx context.Context, q feed.Select, to Sink) error
}

// BatchSnapshot is a [feed.BatchSnapshot] whose batches can be ended early.
type BatchSnapshot interface {
	StreamMany(ctx context.Context, b feed.Batch, to Sink) error
}

// Select passes the rows of a read to a sink. A snapshot that is no [Snapshot] reads them all
// first.
func Select(ctx context.Context, s feed.Snapshot, q feed.Select, to Sink) error {
	if streaming, ok := s.(Snapshot); ok {
		return streaming.Stream(ctx, q, to)
	}
	rows, err := s.Select(ctx, q)
	for i := 0; i < len(rows) && err == nil; i++ {
		err = to.Take(0, rows[i])
	}
	return err
}

// SelectMany passes the rows of a batch to a sink, in the order of [feed.BatchSnapshot]. A snapshot
// that is no [BatchSnapshot] runs the statement to its end.
func SelectMany(ctx context.Context, s feed.BatchSnapshot, b feed.Batch, to Sink) error {
	if streaming, ok := s.(BatchSnapshot); ok {
		return streaming.StreamMany(ctx, b, to)
	}
	var ended error
	err := s.SelectMany(ctx, b, func(input int, r row.Row) {
		if ended == nil {
			ended = to.Take(input, r)
		}
	})
	if ended != nil {
		return ended
	}
	return err
}

// cellBytes is about what a value takes in memory, beside its text.
const cellBytes = 32

// Size returns about how much memory a row takes.
func Size(r row.Row) (bytes int) {
	for _, v := range r {
		bytes += cellBytes + len(v.Text())
	}
	return bytes
}

// MaxWaste is how much a read discards before it is cancelled. Reading that much is cheaper than a
// new connection.
const MaxWaste = 1 << 20

// Waste counts the rows that a read discards. The zero value is ready.
type Waste struct{ bytes int }

// Discard counts a row, and returns [ErrAbandoned] once there are more than [MaxWaste] bytes.
func (w *Waste) Discard(r row.Row) error {
	w.bytes += Size(r)
	if w.bytes > MaxWaste {
		return ErrAbandoned
	}
	return nil
}

// Budget bounds the rows that some reads keep together. It is for reads that have a fallback.
type Budget struct {
	// Bytes is what is left.
	Bytes int
}

// Collect returns a sink that appends to rows, and fails with [ErrAbandoned] when the budget is
// spent.
func (b *Budget) Collect(rows *[]row.Row) Sink {
	take := func(_ int, r row.Row) error {
		b.Bytes -= Size(r)
		if b.Bytes < 0 {
			return ErrAbandoned
		}
		*rows = append(*rows, r)
		return nil
	}
	return Sink{Take: take, RowLimit: func() int { return max(1, b.Bytes) }}
}

// All returns a sink that appends every row to rows.
func All(rows *[]row.Row) Sink {
	return Sink{Take: func(_ int, r row.Row) error {
		*rows = append(*rows, r)
		return nil
	}}
}
