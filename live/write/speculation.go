package write

import (
	"context"
	"iter"
	"slices"

	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
	"github.com/tidewire/tidewire/mutation"
)

// The items of a list share their round trips. Each write runs as a coroutine that is suspended
// whenever it has statements for the database, and a round sends those of all writes as one batch:
//
//	round 1    the checks of the proposed rows of items 2 to n
//	round 2    their INSERTs, each with the verdict of the rules in its RETURNING
//	round 3    their rows, as triggers have left them
//
// The outcome must be that of one write after the other. An update or a delete that takes only one
// round does run that way. An insert gets its verdict from the INSERT, which sees the earlier
// items, or from its own row, which no later item may have changed: see [run.requireUnchanged].

// speculation is the transaction of the first attempt of a sequence.
type speculation struct {
	Tx
	batcher  sqltx.Batcher
	boundary sqltx.Boundary // what separates two writes
	separate bool           // the next batch begins another write
	batches  int
}

// Batch implements [sqltx.Batcher].
func (s *speculation) Batch(ctx context.Context, statements []sqltx.Statement) ([]sqltx.Result, error) {
	s.batches++
	if !s.separate {
		return s.batcher.Batch(ctx, statements)
	}
	s.separate = false
	results, err := s.batcher.Batch(ctx, slices.Concat([]sqltx.Statement{{Boundary: s.boundary}}, statements))
	if len(results) > 0 {
		return results[1:], err
	}
	// The write before has failed. This one must not take that for its own failure and recover.
	if !isTemporary(ctx, s.Tx, err) {
		err = sqltx.ErrUnbatched
	}
	return nil, err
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
	_, err := s.batcher.Batch(ctx, []sqltx.Statement{{Boundary: sqltx.CheckingBoundary}})
	return err
}

// roundTrips counts the batches so far. The speculation may be nil.
func (s *speculation) roundTrips() int {
	if s == nil {
		return 0
	}
	return s.batches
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

// round sends the statements of the waiting writes, each followed by between, and resumes them.
func (s *speculation) round(ctx context.Context, writes []*suspended, between ...sqltx.Statement) error {
	var statements []sqltx.Statement
	for _, w := range writes {
		if w.waiting {
			statements = append(append(statements, w.wants...), between...)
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
			results = results[own+len(between):]
		}
	}
	return nil
}

// insertRounds are the check of the proposed row, the INSERT, and the read of the stored row.
const insertRounds = 3

// mergeableRounds returns how many rounds the other items of a step may share, now that one has
// taken a number of round trips. Zero means that they run one after the other.
func (q *sequence) mergeableRounds(s *step, took int) int {
	switch {
	case q.speculation == nil || s.Upsert != nil:
		return 0
	case s.change != nil && took == 1:
		return 1
	case s.insert != nil && q.orderlyInserts[s.insert]:
		return insertRounds
	}
	return 0
}

// insertsInOrder reports whether the verdict on an insert is right although its other statements
// run before or after those of all other items.
func (r *run) insertsInOrder() bool {
	// Under a role, the entity's own rules are decided before the INSERT. Without RETURNING, the
	// key comes from a sequence afterwards.
	return r.role == nil || !r.w.narrowed() && !r.insertedUnread
}

// requireUnchanged ends a speculation in which a row differs from the one that its INSERT has
// returned. A trigger of a later item may have repaired what the rules should have rejected.
func (r *run) requireUnchanged(returned, stored row.Row) error {
	if _, merged := r.tx.(*suspended); !merged || returned == nil || stored == nil {
		return nil
	}
	for _, c := range slices.Concat(r.ruleColumns(), r.w.policyColumns(r.plan)) {
		t := r.table.Columns[c].Type
		if string(row.AppendJSON(nil, t, returned[c])) != string(row.AppendJSON(nil, t, stored[c])) {
			return sqltx.ErrUnbatched
		}
	}
	return nil
}

// writeTogether does a step for some items, in at most a number of rounds.
func (q *sequence) writeTogether(ctx context.Context, s *step, items []item, rounds int) ([]mutation.Record, error) {
	writes := make([]*suspended, len(items))
	for i, it := range items {
		writes[i] = q.speculation.suspend(func(tx Tx) (mutation.Record, error) { return q.write(ctx, tx, s, it) })
		defer writes[i].abandon()
	}
	for ; slices.ContainsFunc(writes, func(w *suspended) bool { return w.waiting }); rounds-- {
		failed := slices.ContainsFunc(writes, func(w *suspended) bool { return w.err != nil })
		if failed || rounds == 0 {
			return nil, sqltx.ErrUnbatched
		}
		if err := q.speculation.round(ctx, writes, sqltx.Statement{Boundary: q.speculation.boundary}); err != nil {
			return nil, err
		}
	}
	records := make([]mutation.Record, len(writes))
	for i, w := range writes {
		if w.err != nil {
			return nil, w.err
		}
		records[i] = w.record
	}
	return records, nil
}
