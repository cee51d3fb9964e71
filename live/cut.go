package live

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/internal/depend"
	"github.com/tidewire/tidewire/live/query"
	"github.com/tidewire/tidewire/live/row"
)

// cut joins the dependent results of one snapshot to the feed. Which changes concern such a result
// is known only after it was read. So the cut keeps all transactions from before the snapshot until
// the feed has passed it, and then replays those that the snapshot lacks.
type cut struct {
	readings []*reading

	// Guarded by dependents.mu.
	kept    []*feed.Tx
	changes int
}

const (
	// maxKept bounds the changes of a cut. With more, its results are shown and read again.
	maxKept = 50_000
	// maxTorn bounds the retries of a read whose snapshot is no point of the log.
	maxTorn = 16
)

// openCut returns nil if no reading is dependent.
func (e *Engine) openCut(all []*reading) *cut {
	c := &cut{readings: slices.DeleteFunc(slices.Clone(all), func(rd *reading) bool { return rd.tracker == nil })}
	if len(c.readings) == 0 {
		return nil
	}
	e.dependents.mu.Lock()
	defer e.dependents.mu.Unlock()
	e.dependents.cuts = append(e.dependents.cuts, c)
	return c
}

func (c *cut) keep(tx *feed.Tx) {
	if c.changes += len(tx.Changes); c.changes <= maxKept && len(tx.Changes) > 0 {
		c.kept = append(c.kept, tx)
	}
}

// loadInner reads the inner rows of a batch.
func (r *reads) loadInner(ctx context.Context, s feed.Snapshot, b *readBatch) error {
	var trackers []*depend.Tracker
	for _, rd := range b.readings() {
		trackers = append(trackers, rd.tracker)
	}
	statements, err := depend.Load(ctx, s, trackers)
	if r.e.stats.selects.Add(uint64(statements)); err != nil {
		return failTogether(b.readings(), err)
	}
	return nil
}

func (b *readBatch) readings() (all []*reading) {
	for _, q := range b.questions {
		all = append(all, q.readings...)
	}
	return all
}

// failTogether gives readings the error of a statement that they shared.
func failTogether(readings []*reading, err error) error {
	for _, rd := range readings {
		if rd.err = err; len(readings) > 1 && !errors.Is(err, feed.ErrAltered) {
			rd.err, rd.most = errTogether, len(readings)/2
		}
	}
	return err
}

// closeCut waits for the feed, without holding a reader, and gives the entries their results.
func (e *Engine) closeCut(ctx context.Context, c *cut) {
	if c == nil {
		return
	}
	d := &e.dependents
	done := slices.DeleteFunc(c.readings, func(rd *reading) bool { return !rd.done })
	d.waiting.Go(func() {
		var behind error
		if len(done) > 0 {
			behind = e.catchUpOrOutage(ctx)
		}
		for _, rd := range done {
			err := behind
			if err == nil {
				err = c.join(rd)
			}
			e.reads.finish(rd, err)
		}
		d.mu.Lock()
		defer d.mu.Unlock()
		d.cuts = slices.DeleteFunc(d.cuts, func(o *cut) bool { return o == c })
	})
}

// torn reports whether a snapshot has a transaction of the query's tables and lacks an earlier one.
// PostgreSQL can make commits visible in another order than it logs them.
func (c *cut) torn(rd *reading) bool {
	tables := append(rd.plan.q.InnerTables(), rd.plan.q.Table)
	concerns := func(ch feed.Change) bool {
		return slices.ContainsFunc(tables, func(t *row.Table) bool { return t.Identity() == ch.Table.Identity() })
	}
	lacks := false
	for _, tx := range c.kept {
		if has := rd.res.fence.Includes(tx); has == lacks && slices.ContainsFunc(tx.Changes, concerns) {
			if has {
				return true
			}
			lacks = true
		}
	}
	return false
}

// join routes the feed to an entry by the inner rows of a read, and queues what the read lacks.
func (c *cut) join(rd *reading) error {
	en, t := rd.en, rd.plan.table
	rd.res.sets = rd.tracker.Sets()
	route, err := rd.res.sets.Route()
	if err != nil {
		return err
	}
	en.e.dependents.mu.Lock()
	defer en.e.dependents.mu.Unlock()
	t.mu.Lock()
	defer t.mu.Unlock()
	late, ok := en.adopt(rd, c.torn(rd))
	if !ok {
		return errOthers
	}
	t.rerouteLocked(en, route)
	for _, tx := range c.kept {
		if !rd.res.fence.Includes(tx) {
			if rd.tracker.Apply(tx) {
				en.outdate(rd.tracker)
				en.hurryForAccess(tx)
			}
			en.touchDeltas(rd.tracker.TakeDeltas())
			en.touchNested(rd.tracker.Take())
			t.replayLocked(en, tx)
		}
	}
	if c.changes > maxKept {
		en.outdate(rd.tracker)
	}
	en.mu.Lock()
	defer en.mu.Unlock()
	for _, m := range en.marks {
		if m.reads == en.reads { // set during the read, so it stands behind what was replayed
			m.after = en.taken + uint64(len(en.jobs)) + 1
		}
	}
	if late && (en.read.intake == dropping || len(en.jobs) > 0) {
		rd.res.revoke = rd.tracker.AllSets()
	}
	return nil
}

// advance applies the jobs that have waited for a read, so that its window neither lags behind
// other entries nor brings back what was revoked since its snapshot.
func (dependent) advance(en *Entry, w *window, res *result, bound *query.Bound) (*window, gaps) {
	var all gaps
	en.mu.Lock()
	defer en.mu.Unlock()
	for n := res.queued; n > 0 && len(en.jobs) > 0 && !en.read.blocked(); n-- {
		j := en.takeLocked()
		en.mu.Unlock()
		res.audit = false
		var touches []touch
		needs := outcomeApply
		if !res.fence.Includes(j.tx) {
			var missing gaps
			touches, missing = en.touches(nil, w, j, bound)
			touches, needs = res.plan.strategy.decide(en, w, j, touches, missing)
			all |= missing & gapPolicy // missing cells lead to a read of their own
		}
		if needs == outcomeApply {
			w.apply(touches, nil)
			en.releaseJobs(j)
		} else {
			en.postpone(j, needs)
		}
		en.mu.Lock()
	}
	if en.read.intake != dropping {
		return w, all
	}
	d := en.inner
	if d.timer != nil { // the change may be as old as the read
		d.timer.Reset(revokeAfter - time.Duration(en.e.now()-en.read.began))
	}
	if d.revoke == nil {
		d.revoke = res.revoke
	}
	next := en.withoutRevokedLocked(w)
	if next != w {
		w.disown()
		res.audit = false
	}
	return next, all
}

// adopt replaces the entry's tracker by that of a read. late means that revocations were due
// meanwhile.
func (en *Entry) adopt(rd *reading, torn bool) (late, ok bool) {
	en.mu.Lock()
	defer en.mu.Unlock()
	d, router := en.inner, &en.e.dependents.router
	d.torn++
	// A torn snapshot has a commit but lacks an earlier one. It is read again, up to maxTorn times.
	retry := torn && d.torn < maxTorn
	obsolete := en.dead.Load() || en.read.phase == readVoid || en.plan != rd.plan || en.place < 0
	if retry || obsolete {
		return false, false
	}
	late = d.revoked || en.e.now()-en.read.began > int64(revokeAfter)
	rd.res.audit = d.audit
	router.Remove(d.tracker)
	router.Add(rd.tracker)
	*d = innerState{tracker: rd.tracker}
	en.read.join()
	return late, true
}

// replayLocked gives one blocked entry the changes of its table in an earlier transaction.
func (t *table) replayLocked(en *Entry, tx *feed.Tx) {
	for _, ch := range tx.Changes {
		if ch.Table.Identity() != t.name {
			continue
		}
		en.e.seq++
		m := matcher{t: t, op: ch.Op, seq: en.e.seq}
		order, fits := t.orderOf(ch.Table)
		if !fits || ch.Old == nil && ch.New == nil {
			m.touch(en, hit{kind: hitReread})
			break
		}
		m.old, m.now = order.Apply(ch.Old), order.Apply(ch.New)
		if m.now != nil {
			m.key = t.def.KeyOf(m.now)
		} else {
			m.key = t.def.KeyOf(m.old)
		}
		m.consider(en, unknown)
	}
	if en.touched {
		en.enqueue(job{tx: tx, hit: en.hit, more: en.more})
		en.touched, en.hit, en.more = false, hit{}, nil
	}
}
