package live

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/rowstream"
	"github.com/tidewire/tidewire/internal/live/batch"
)

// question is what entries with the same input ask for. There are several such entries when a
// policy tells actors apart.
type question struct {
	readings []*reading
	args     []any // for readBatch.many
}

// readBatch is a set of questions that one statement can answer.
type readBatch struct {
	many      batch.Form
	questions []*question
}

// batchesOf sorts readings into batches.
func batchesOf(all []*reading) (batches []*readBatch) {
	type key struct {
		plan    *plan
		text    string // of the input, or of the statement
		actor   string // of a delegated result
		guarded bool
		gates   bool
		proved  bool // the checks leave tables to proofs
	}
	questions, byText := map[key]*question{}, map[key]*readBatch{}
	for _, rd := range all {
		if rd.screened { // Its statements depend on the policy's verdicts for one actor.
			batches = append(batches, &readBatch{questions: []*question{{readings: []*reading{rd}}}})
			continue
		}
		k := key{plan: rd.plan, text: rd.bound.Input.Text, guarded: rd.guarded, gates: rd.gate != nil}
		k.proved = rd.proved != nil || rd.gate != nil && !rd.gate.Wide
		if rd.plan.delegation != nil {
			k.actor = rd.en.ident.actor
		}
		if q := questions[k]; q != nil {
			q.readings = append(q.readings, rd)
			continue
		}
		q := &question{readings: []*reading{rd}}
		questions[k] = q
		many, ok := batch.Form{}, true // all gates of a plan are one batch, and so are delegated results
		if rd.gate == nil && rd.plan.delegation == nil {
			many, ok = batch.FormOf(rd.bound, rd.page)
		}
		q.args = many.Args
		k.text, k.actor = many.SQL, ""
		if b := byText[k]; b != nil {
			b.questions = append(b.questions, q)
			continue
		}
		b := &readBatch{many, []*question{q}}
		batches = append(batches, b)
		if ok {
			byText[k] = b
		}
	}
	return batches
}

// dropEnded removes the questions whose entries have all ended, and reports whether any is left.
func (b *readBatch) dropEnded() bool {
	b.questions = slices.DeleteFunc(b.questions, (*question).ended)
	return len(b.questions) > 0
}

func (q *question) ended() bool {
	return !slices.ContainsFunc(q.readings, func(rd *reading) bool { return !rd.en.dead.Load() })
}

// ask reads the results of a batch, and returns how long that took.
func (r *reads) ask(ctx context.Context, s feed.Snapshot, b *readBatch) (time.Duration, error) {
	began := time.Now()
	err := b.questions[0].readings[0].res.strategy.load(ctx, r, s, b)
	took := time.Since(began)
	r.e.timed(b, began)
	b.chargeEntries(took)
	for _, rd := range b.readings() {
		rd.cost = b.share(took)
	}
	return took, err
}

// share returns the part of a time that falls to each question.
func (b *readBatch) share(took time.Duration) time.Duration {
	return took / time.Duration(len(b.questions))
}

func (b *readBatch) plan() *plan { return b.questions[0].readings[0].plan }

// loadRows reads the rows of a batch. It calls paged for each reading as soon as its rows are
// there.
func (r *reads) loadRows(ctx context.Context, s feed.Snapshot, b *readBatch, paged func(*reading)) error {
	many, ok := s.(feed.BatchSnapshot)
	if ok && len(b.questions) > 1 {
		if err := r.askTogether(ctx, many, b, paged); err != nil {
			return err
		}
	}
	for _, q := range b.questions {
		if q.readings[0].pages == 0 {
			if err := r.page(ctx, s, q, paged); err != nil {
				return err
			}
		}
		for _, rd := range q.readings { // a policy hid so many rows that this entry needs more
			for !rd.paged && rd.err == nil {
				if err := r.page(ctx, s, &question{readings: []*reading{rd}}, paged); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// page reads the next page for all readings of a question.
func (r *reads) page(ctx context.Context, s feed.Snapshot, q *question, paged func(*reading)) error {
	if q.ended() {
		q.fail(errEnded)
		return nil
	}
	r.e.stats.selects.Add(1)
	began := time.Now()
	err := q.selectPage(ctx, s)
	q.charge(time.Since(began))
	if err != nil {
		q.fail(err)
		return err
	}
	r.endPage(q, s.Fence(), paged)
	return nil
}

func (q *question) selectPage(ctx context.Context, s feed.Snapshot) error {
	rd := q.readings[0]
	ctx = batch.Alone(ctx, rd.bound.Query)
	if rd.screened {
		return q.selectScreened(ctx, s)
	}
	return rowstream.Select(ctx, s, selectOf(rd.bound, rd.page, rd.after), sinkOf([]*question{q}, (*question).add))
}

// askTogether reads the first page of all questions with one statement.
func (r *reads) askTogether(ctx context.Context, s feed.BatchSnapshot, b *readBatch, paged func(*reading)) error {
	statement := batch.NewStatement(b.plan().q.Table, b.many)
	entries := 0
	for i, q := range b.questions {
		statement.Add(i, q.args)
		entries += len(q.readings)
	}
	r.e.stats.selects.Add(uint64(statement.Count()))
	fence := s.Fence()
	began := time.Now()
	complete := func(i int) {
		b.questions[i].charge(b.share(time.Since(began)))
		r.endPage(b.questions[i], fence, paged)
	}
	err := statement.Run(ctx, s, &batch.Copies{}, sinkOf(b.questions, (*question).add), complete)
	for _, q := range b.questions {
		switch {
		case q.readings[0].pages > 0:
		case errors.Is(err, feed.ErrAltered), errors.Is(err, rowstream.ErrAbandoned):
			q.fail(err)
		default:
			q.fail(errTogether)
			for _, rd := range q.readings {
				rd.most = max(1, entries/2)
			}
		}
	}
	return err
}

// charge adds to the cost of the readings, which may be finished before their batch is.
func (q *question) charge(took time.Duration) {
	for _, rd := range q.readings {
		rd.cost += took
	}
}

func (q *question) fail(err error) {
	for _, rd := range q.readings {
		rd.fail(err)
	}
}

func (q *question) add(rw row.Row) {
	first := q.readings[0]
	first.en.e.stats.rowsRead.Add(1)
	img := first.plan.imageOfRead(rw)
	for _, rd := range q.readings {
		rd.add(img)
	}
}

// endPage ends a page of a question, and calls paged for the readings that need no other.
func (r *reads) endPage(q *question, fence feed.Fence, paged func(*reading)) {
	for _, rd := range q.readings {
		if !rd.endPage() || rd.err != nil {
			continue
		}
		if !rd.undecidedHeld && rd.refill == nil {
			rd.en.undecidedSince.Store(0)
		}
		if rd.failed {
			rd.en.rereadAfter(r.e.opts.Retry)
		}
		rd.res.fence, rd.paged = fence, true
		rd.res.lead.snapshot = fence
		size := &rd.en.ident.t.size
		size.Add((int64(rd.bytes) - size.Load()) / 8)
		rd.en.countFirstRead(rd.bytes)
		paged(rd)
	}
}
