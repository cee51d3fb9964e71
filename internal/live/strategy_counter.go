package live

import (
	"context"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/base/timing"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/lanes"
	"github.com/tidewire/tidewire/internal/live/choice"
)

// counter is the [chooser] of totals. It connects the entries of one plan to their
// [choice.Counter], and runs its counts. Each answer reaches an entry as a job, which waits like
// one that needs a fetch until the answer is ready.
//
// Methods that end in Locked, and those of [choice.TotalReceiver], need the lock of the dependents.
type counter struct {
	e    *Engine
	plan *plan
	wake chan struct{} // has an element when a count may wait
	stop context.CancelFunc

	totals  *choice.Counter
	touched []*Entry // those that have got a job in the present step
	// overdue ends the wait of the totals that the next count may take rows from, and
	// overdueRunning that for the running count. Either may be nil.
	overdue, overdueRunning *time.Timer
}

// countedTotal is the place of an entry with its counter.
type countedTotal struct {
	*choice.Total
	counter *counter
}

// maxCountReads bounds the reads of one count. A further one is needed only if rows of the rule
// have changed during the last.
const maxCountReads = 4

// fileCountedLocked replaces the total of an entry by that of a read, which may have none. kept are
// the transactions since the read began, and ctx is the engine's.
func (d *dependents) fileCountedLocked(ctx context.Context, rd *reading, kept []*feed.Tx) {
	previous := rd.inner.counted
	defer previous.removeLocked()
	rd.inner.counted = nil
	if rd.totals == nil {
		return
	}
	c := d.counters[rd.plan]
	if c == nil {
		ctx, stop := context.WithCancel(lanes.Repeatable(ctx))
		c = &counter{e: rd.en.e, plan: rd.plan, wake: make(chan struct{}, 1), stop: stop}
		c.totals = choice.NewCounter(rd.proved, d.router.OldRows, c)
		d.counters[rd.plan] = c
		d.waiting.Go(func() { c.e.runWhenRoused(ctx, c.wake, c.count) })
	}
	rd.inner.counted = &countedTotal{rd.totals, c}
	if c.totals.Add(rd.totals, slices.DeleteFunc(slices.Clone(kept), rd.res.fence.Includes)) {
		c.startTimerLocked()
	}
	c.totals.Await(rd.totals) // The caller queues that job, behind which the entry's marks then stand.
	c.endStepLocked()
}

// removeLocked takes the total, which may be nil, off its counter.
func (t *countedTotal) removeLocked() {
	if t == nil || !t.counter.totals.Remove(t.Total) {
		return
	}
	c := t.counter
	c.totals.Close()
	c.stop()
	delete(c.e.dependents.counters, c.plan)
}

// awaitLocked gives the total, which may be nil, the jobs for all commits so far.
func (t *countedTotal) awaitLocked() {
	if t != nil {
		t.counter.totals.Await(t.Total)
		t.counter.e.dispatchLocked(nil, nil, t.counter.endStepLocked())
	}
}

// isBehindLocked reports whether the total, which may be nil, may lack a commit without having a
// job for it.
func (t *countedTotal) isBehindLocked() bool { return t != nil && t.counter.totals.Busy() }

// commitLocked appends the entries that only the counter has found for a transaction.
func (c *counter) commitLocked(tx *feed.Tx, touched []*Entry) []*Entry {
	if c.totals.Commit(tx) {
		c.startTimerLocked()
	}
	return append(touched, c.endStepLocked()...)
}

// endStepLocked returns the entries that have got a job, and has a waiting count run.
func (c *counter) endStepLocked() (touched []*Entry) {
	if c.totals.Busy() {
		rouse(c.wake)
	}
	touched = c.touched
	c.touched = nil
	return touched
}

// startTimerLocked keeps a slow count from delaying a revocation.
func (c *counter) startTimerLocked() {
	if c.overdue != nil {
		return
	}
	var timer *time.Timer
	timer = time.AfterFunc(timing.RevokeAfter.Duration(), func() {
		c.e.dependents.mu.Lock()
		defer c.e.dependents.mu.Unlock()
		if timer != c.overdue && timer != c.overdueRunning { // Its count has just ended.
			return
		}
		if timer == c.overdue {
			c.overdue = nil
		}
		for _, t := range c.totals.Endangered() {
			c.Outdate(t, choice.Undecided)
			t.Owner.(*dependent).revokeNow()
		}
	})
	c.overdue = timer
}

// Expect implements [choice.TotalReceiver].
func (c *counter) Expect(t *choice.Total, a *choice.Answer) {
	en, h := t.Owner.(*dependent).en, hit{kind: hitCounted, rareHit: &rareHit{answer: a}}
	if en.touched {
		en.more = append(en.more, h)
		return
	}
	en.touched = true
	en.hit = h
	c.touched = append(c.touched, en)
}

// Outdate implements [choice.TotalReceiver].
func (c *counter) Outdate(t *choice.Total, why choice.Outdating) {
	d := t.Owner.(*dependent)
	if why == choice.Unprovable {
		d.fallBack()
	}
	d.outdate(why == choice.Altered)
	d.en.mu.Lock()
	d.lostProofs = true
	d.en.late.missUnknownLocked(d.en)
	d.en.mu.Unlock()
	d.en.hurry()
}

// count runs the next count, and passes its answers on.
func (c *counter) count(ctx context.Context) {
	d := &c.e.dependents
	d.mu.Lock()
	defer d.mu.Unlock()
	count := c.totals.Begin()
	if count == nil {
		return
	}
	c.overdueRunning = c.overdue
	c.overdue = nil
	err := c.resolveLocked(ctx, count)
	if err != nil {
		c.e.log.Debug("deciding counted rows by their rule failed; rereading the totals", "query", c.plan.t.def.Name, "error", err)
	}
	c.e.stats.selects.Add(uint64(count.Statements))
	c.e.stats.rowsRead.Add(uint64(count.Rows))
	c.totals.End(err != nil)
	if c.overdueRunning != nil {
		c.overdueRunning.Stop()
	}
	c.overdueRunning = nil
	c.e.dispatchLocked(nil, nil, c.endStepLocked())
}

// resolveLocked reads until a count has all that it needs. It releases the lock meanwhile.
func (c *counter) resolveLocked(ctx context.Context, count *choice.Count) error {
	d := &c.e.dependents
	for reads := 0; ; reads++ {
		since, ok := count.Since()
		if !ok {
			return nil
		}
		d.mu.Unlock()
		resolved := count.Resolve(since)
		var err error
		switch {
		case resolved:
		case reads == maxCountReads:
			err = errUnconfirmed
		default:
			err = c.load(ctx, count, since)
		}
		d.mu.Lock()
		if resolved || err != nil {
			return err
		}
	}
}

func (c *counter) load(ctx context.Context, count *choice.Count, since choice.Since) error {
	e := c.e
	ctx, cancel := context.WithTimeout(ctx, e.opts.ReadTimeout)
	defer cancel()
	e.stats.reads.Add(1)
	err := e.opts.Database.Read(c.plan.readContext(ctx), func(s feed.Snapshot) error { return count.Load(ctx, s, since) })
	if err != nil {
		return err
	}
	return e.awaitFeedPast(ctx, count.Fence())
}
