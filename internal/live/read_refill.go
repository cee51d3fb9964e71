package live

import (
	"context"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/rowstream"
	"github.com/tidewire/tidewire/internal/live/batch"
	"github.com/tidewire/tidewire/internal/query"
)

// A refill reads a few rows behind the window of a [dependent] entry whose spare rows run low, in
// place of the whole result. The entry goes on applying transactions meanwhile.
//
// The rows are those of the refill's snapshot. Once the feed has passed it, the entry gets one job
// with the new end of its window, the rows, and the changes of its table that the snapshot lacks.
// It has applied those changes before, but only up to its old end. Applying them again leads to the
// same rows there, because the last change of a row decides.

// refill is a read of the rows that follow a window.
type refill struct {
	after row.Row // the window's boundary when the read began
	limit int

	// Set by the read.
	rows  []row.Row
	fence feed.Fence
}

// refill asks for a refill, if memory can decide where its rows belong.
func (*dependent) refill(en *Entry) {
	en.mu.Lock()
	defer en.mu.Unlock()
	switch {
	case en.plan.q.Class == query.Rerun && !en.read.running():
		en.e.reads.requestLocked(en, 0)
	case en.read.phase == readNone:
		en.e.reads.requestEvaluationLocked(en, 0)
	}
}

// newRefillLocked plans to read one row more than the window needs to be no longer low.
func (en *Entry) newRefillLocked() *refill {
	en.logMu.Lock()
	defer en.logMu.Unlock()
	w := en.win
	return &refill{after: w.Boundary, limit: max(0, w.Limit+w.Slack/4-len(w.Slots)) + 1}
}

// refill reads the rows of some refills in one snapshot. It does not hold the reader while it waits
// for the feed.
func (r *reads) refill(ctx context.Context, all []*reading) {
	if len(all) == 0 {
		return
	}
	e, d := r.e, &r.e.dependents
	c := &cut{}
	d.mu.Lock()
	d.cuts = append(d.cuts, c)
	d.mu.Unlock()
	err := r.loadRefills(ctx, all)
	d.waiting.Go(func() {
		if err == nil {
			err = e.awaitFeedPast(ctx, all[0].refill.fence)
		}
		d.mu.Lock()
		defer d.mu.Unlock()
		d.removeCutLocked(c)
		for _, rd := range all {
			joins := err == nil && c.complete()
			if joins {
				c.queueRefill(rd)
			}
			r.finishRefill(rd.inner, joins)
		}
	})
}

func (r *reads) loadRefills(ctx context.Context, all []*reading) error {
	e := r.e
	ctx, cancel := context.WithTimeout(ctx, e.opts.ReadTimeout)
	defer cancel()
	e.stats.reads.Add(1)
	budget := rowstream.Budget{Bytes: e.opts.MaxEntryBytes} // Beyond it, the results are read whole.
	return e.opts.Database.Read(ctx, func(s feed.Snapshot) error {
		for _, rd := range all {
			f := rd.refill
			err := rowstream.Select(batch.Alone(ctx, rd.bound.Query), s, selectOf(rd.bound, f.limit, f.after), budget.Collect(&f.rows))
			e.stats.selects.Add(1)
			e.stats.rowsRead.Add(uint64(len(f.rows)))
			if err != nil {
				return err
			}
			f.fence = s.Fence()
		}
		return nil
	})
}

// queueRefill gives an entry the job of its refill. The caller holds the lock of the dependents.
func (c *cut) queueRefill(rd *reading) {
	en, t := rd.en, rd.plan.table
	t.mu.Lock()
	defer t.mu.Unlock()
	if en.plan != rd.plan || en.place < 0 || en.isDropping() {
		return
	}
	m := matcher{t: t}
	m.touch(en, hit{kind: hitRefill, rareHit: &rareHit{refill: rd.refill}})
	for _, r := range rd.refill.rows {
		m.touch(en, hit{kind: hitPut, img: rd.plan.imageOfRead(r)})
	}
	for _, tx := range c.kept {
		if !rd.refill.fence.Includes(tx) {
			t.replayLocked(en, tx)
		}
	}
	rd.inner.holdReplayed()
	en.e.dispatchLocked(nil, nil, []*Entry{en})
}

// finishRefill ends a refill. If its rows have not reached the entry, the result is read whole.
func (r *reads) finishRefill(d *dependent, joined bool) {
	en := d.en
	en.mu.Lock()
	defer en.mu.Unlock()
	if r.endPartialLocked(en) && !joined {
		r.requestLocked(en, 0)
	}
	d.requestFetchLocked()
}

// extend moves the end of an entry's window behind the rows of a refill, which the same job puts
// into it. New rows may have pushed the end forward meanwhile. The rows in between are unknown
// then, and the refill is of no use.
func (en *Entry) extend(w *entryWindow, f *refill) {
	en.logMu.Lock()
	defer en.logMu.Unlock()
	switch {
	case w.Complete || w.Query.Order.Compare(w.Boundary, f.after) != 0:
	case len(f.rows) < f.limit:
		w.Complete = true
	default:
		w.Boundary = f.rows[len(f.rows)-1]
	}
}
