package write

import (
	"context"
	"iter"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/rowstream"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/mutation"
)

// speculation is the transaction of the first attempt of a sequence.
type speculation struct {
	Tx
	batcher  sqltx.Batcher
	boundary sqltx.Boundary    // what separates two writes
	separate bool              // the next batch begins another write
	pending  []sqltx.Statement // go first in the next batch
	bytes    int               // of all statements and rows so far
}

// Batch implements [sqltx.Batcher].
func (s *speculation) Batch(ctx context.Context, statements []sqltx.Statement) ([]sqltx.Result, error) {
	s.postpone()
	own := len(s.pending)
	all := append(s.pending, statements...)
	s.pending = nil
	results, err := s.batcher.Batch(ctx, all)
	s.count(statements, results)
	if len(results) >= own {
		return results[own:], err
	}
	// The write before has failed. This one must not take that for its own failure and recover.
	if !isTemporary(ctx, s.Tx, err) {
		err = sqltx.ErrUnbatched
	}
	return nil, err
}

// postpone has statements sent with the next batch, after the end of the last write.
func (s *speculation) postpone(statements ...sqltx.Statement) {
	if s.separate {
		s.pending = append(s.pending, sqltx.Statement{Boundary: s.boundary})
		s.separate = false
	}
	s.pending = append(s.pending, statements...)
}

func (s *speculation) count(statements []sqltx.Statement, results []sqltx.Result) {
	for _, statement := range statements {
		s.bytes += len(statement.SQL)
		for _, arg := range statement.Args {
			text, _ := arg.(string)
			s.bytes += len(text)
		}
	}
	for _, result := range results {
		for _, r := range result.Rows {
			s.bytes += rowstream.Size(r)
		}
	}
}

// Expect implements [sqltx.Batcher]. The answer of one write is not that of the sequence.
func (s *speculation) Expect([]byte) {}

// Select implements [Tx].
func (s *speculation) Select(ctx context.Context, q feed.Select) ([]row.Row, error) {
	return selectInBatch(ctx, s, q)
}

// Temporary implements [sqltx.Classifier].
func (s *speculation) Temporary(err error) bool {
	classifier, ok := s.Tx.(sqltx.Classifier)
	return ok && classifier.Temporary(err)
}

// finish checks the deferred constraints of the last write, so that their error names its step.
func (s *speculation) finish(ctx context.Context) error {
	s.separate = false
	_, err := s.Batch(ctx, []sqltx.Statement{{Boundary: sqltx.CheckingBoundary}})
	return err
}

// traffic returns the bytes of the batches so far. The speculation may be nil.
func (s *speculation) traffic() int {
	if s == nil {
		return 0
	}
	return s.bytes
}

func selectInBatch(ctx context.Context, tx sqltx.Batcher, q feed.Select) ([]row.Row, error) {
	results, err := tx.Batch(ctx, []sqltx.Statement{{Select: q}})
	if err != nil {
		return nil, err
	}
	return results[0].Rows, nil
}

// suspended is a write that runs until it needs the database. It is that write's transaction.
type suspended struct {
	*speculation
	yield   func([]sqltx.Statement) bool
	next    func() ([]sqltx.Statement, bool)
	abandon func() // makes the write fail at its next batch, and waits until it has returned

	waiting bool              // it has not returned yet
	wants   []sqltx.Statement // while it is waiting
	results []sqltx.Result

	record mutation.Record
	err    error
}

// suspend begins a write. The caller must abandon it in the end.
func (s *speculation) suspend(write func(Tx) (mutation.Record, error)) *suspended {
	w := &suspended{speculation: s}
	w.next, w.abandon = iter.Pull(func(yield func([]sqltx.Statement) bool) {
		w.yield = yield
		w.record, w.err = write(w)
	})
	w.resume(nil)
	return w
}

func (w *suspended) resume(results []sqltx.Result) {
	w.results = results
	w.wants, w.waiting = w.next()
}

// Batch implements [sqltx.Batcher].
func (w *suspended) Batch(_ context.Context, statements []sqltx.Statement) ([]sqltx.Result, error) {
	if !w.yield(statements) {
		return nil, sqltx.ErrUnbatched
	}
	return w.results, nil
}

// Select implements [Tx].
func (w *suspended) Select(ctx context.Context, q feed.Select) ([]row.Row, error) {
	return selectInBatch(ctx, w, q)
}

// round sends the statements of the waiting writes, and resumes them.
func (s *speculation) round(ctx context.Context, writes []*suspended) error {
	var statements []sqltx.Statement
	for _, w := range writes {
		if w.waiting {
			statements = append(statements, w.wants...)
		}
	}
	results, err := s.Batch(ctx, statements)
	if err != nil {
		return err
	}
	for _, w := range writes {
		if w.waiting {
			own := len(w.wants)
			w.resume(results[:own:own])
			results = results[own:]
		}
	}
	return nil
}
