package live

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/base/timing"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/rowstream"
	"github.com/tidewire/tidewire/internal/live/choice"
	"github.com/tidewire/tidewire/internal/live/depend"
	"github.com/tidewire/tidewire/internal/live/nest"
	"github.com/tidewire/tidewire/internal/live/route"
	"github.com/tidewire/tidewire/internal/live/window"
	"github.com/tidewire/tidewire/internal/query"
)

// cut joins the dependent results of one snapshot to the feed. Which changes concern such a result
// is known only after it was read. So the cut keeps all transactions from before the snapshot until
// the feed has passed it, and then replays those that the snapshot lacks.
type cut struct {
	readings []*reading

	// Guarded by dependents.mu.
	kept    []*feed.Tx
	changes int
	lost    bool // the feed was reset, or a [sieve] drops changes that the reads may lack
}

// complete reports whether the cut has kept every transaction since it was opened.
func (c *cut) complete() bool { return !c.lost && c.changes <= maxKept }

func (d *dependents) removeCutLocked(c *cut) {
	d.cuts = slices.DeleteFunc(d.cuts, func(o *cut) bool { return o == c })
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
	loan := e.dependents.lender.Loan()
	for _, rd := range c.readings {
		if rd.mayBorrow {
			rd.tracker.Loan = loan
		}
	}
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
	for _, rd := range b.readings() {
		if !rd.chooses() {
			rd.inner.oversized.Or(rd.tracker.Oversized)
		}
	}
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
	split := len(readings) > 1 && !errors.Is(err, feed.ErrAltered) && !errors.Is(err, rowstream.ErrAbandoned)
	for _, rd := range readings {
		if split {
			rd.err = errTogether
			rd.most = len(readings) / 2
		} else {
			rd.fail(err)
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
	done := slices.DeleteFunc(slices.Clone(c.readings), func(rd *reading) bool { return !rd.done })
	d.waiting.Go(func() {
		if len(done) > 0 {
			c.finish(ctx, done)
		}
		d.mu.Lock()
		defer d.mu.Unlock()
		d.removeCutLocked(c)
		for _, rd := range c.readings {
			if rd.includes != nil {
				rd.includes.Lease.Close() // unless its entry has taken it
			}
		}
	})
}

// finish joins readings of one query to the feed. During an outage they are shown without it,
// except for gates and shared entries, whose safety depends on the order of the feed.
func (c *cut) finish(ctx context.Context, done []*reading) {
	e := done[0].en.e
	catchUp := e.catchUpOrOutage
	if done[0].plan.t.isShared() {
		catchUp = e.CatchUp
	}
	var behind error
	if !e.feedHasPassed(done[0].res.fence) { // The readings share one snapshot.
		behind = catchUp(ctx)
	}
	if behind == nil {
		c.adoptDrafts(e, done)
	}
	unconfirmed := errors.Is(behind, errUnconfirmed)
	for _, rd := range done {
		err := behind
		switch {
		case unconfirmed && (rd.gate != nil || rd.proved != nil || rd.res.borrowsGroups):
			err = errOthers
		case unconfirmed || behind == nil:
			rd.detached = unconfirmed && (rd.includes != nil || rd.viewer != nil)
			err = c.join(ctx, rd, behind == nil)
		}
		if err == nil && rd.gate != nil {
			rd.viewer.finishGate(ctx, rd)
		} else {
			e.reads.finish(rd, err)
		}
	}
}

// adoptDrafts gives the store the includes that were read, and each reading its lease.
func (c *cut) adoptDrafts(e *Engine, done []*reading) {
	adopted := map[*nest.Draft]bool{}
	for _, rd := range done {
		if rd.draft == nil || adopted[rd.draft] {
			continue
		}
		adopted[rd.draft] = true
		e.dependents.mu.Lock()
		if c.complete() {
			e.adoptLocked(rd.draft, c.kept)
		}
		e.dependents.mu.Unlock()
	}
}

// torn reports whether a snapshot has a transaction of the query's tables and lacks an earlier one.
// PostgreSQL can make commits visible in another order than it logs them.
func (c *cut) torn(rd *reading) bool {
	if len(c.kept) == 0 {
		return false
	}
	tables := append(rd.plan.q.InnerTables(), rd.plan.q.Table)
	if rd.gate != nil {
		tables = rd.plan.sharing.gateTables
	}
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
// confirmed means that the feed has passed the read.
func (c *cut) join(ctx context.Context, rd *reading, confirmed bool) error {
	en, t := rd.en, rd.plan.table
	route, err := rd.route()
	if err != nil {
		return err
	}
	rd.findBoundary()
	en.e.dependents.mu.Lock()
	defer en.e.dependents.mu.Unlock()
	t.mu.Lock()
	defer t.mu.Unlock()
	late, ok := rd.inner.adopt(rd, c.torn(rd))
	if !ok {
		return errOthers
	}
	en.e.dependents.fileChosenLocked(ctx, en, rd)
	en.e.dependents.fileCountedLocked(ctx, rd, c.kept)
	t.rerouteLocked(en, route)
	c.replay(rd)
	if confirmed && c.complete() {
		for _, tracker := range trackersOf(rd.tracker, rd.checks) {
			en.e.dependents.lender.Offer(tracker)
		}
	}
	outageEnded := rd.detached && !en.e.outage.active.Load()
	expired := rd.res.valid.Passed(time.Now())
	if !c.complete() || outageEnded || expired {
		rd.inner.outdate(rd.tracker.Altered)
	}
	en.e.expiries.wakeBy(en, rd.res.valid.At) // An open gate may yet wait for its shared entry.
	en.mu.Lock()
	defer en.mu.Unlock()
	for _, m := range en.marks {
		if m.reads == en.reads { // set during the read, so it stands behind what was replayed
			m.after = en.taken + uint64(len(en.jobs)) + 1
		}
	}
	if (late || expired) && (en.read.intake == dropping || len(en.jobs) > 0) {
		rd.res.revoke = rd.inner.accessLocked()
	}
	if rd.res.checks != nil && en.ready == nil {
		// The checks may hide something that is shown, and the shared entry may be slow to follow.
		rd.inner.revokeInLocked(timing.RevokeAfter.Duration() - time.Duration(en.e.now()-en.read.began))
	}
	return nil
}

// route returns the condition under which changes reach the result of a read, or nil for a gate. It
// also prepares the result's place with a chooser or a counter.
func (rd *reading) route() (_ *query.Bound, err error) {
	if rd.gate != nil {
		return nil, nil
	}
	rd.res.sets = rd.tracker.Sets()
	switch {
	case rd.counts():
		rd.totals, err = choice.NewTotal(rd.inner, rd.proved, rd.tracker)
		return rd.bound, err
	case rd.chooses():
		rd.list, err = choice.NewList(rd.inner, rd.proved, rd.tracker)
	}
	if err != nil {
		return nil, err
	}
	return rd.res.sets.Route()
}

// replay queues the transactions that a reading lacks. The includes are in their present state
// already, so an entry that has some gets all of them as one job.
func (c *cut) replay(rd *reading) {
	en, lease := rd.en, rd.inner.lease
	trackers := trackersOf(rd.tracker, rd.checks)
	misled := !c.complete() // Borrowed inner rows may not have been those of the snapshot.
	for _, tx := range c.kept {
		included := rd.res.fence.Includes(tx)
		for _, t := range trackers {
			if included && t.CatchUpLoans(tx) || !included && t.Apply(tx) {
				misled = misled || included
				rd.inner.outdate(t.Altered)
				en.hurryForAccess(tx)
			}
		}
		if included {
			continue
		}
		en.touchDeltas(rd.tracker.TakeDeltas())
		rd.plan.table.replayLocked(en, tx)
		if lease == nil {
			en.enqueueReplayed(tx)
		}
	}
	if misled && rd.proved != nil && rd.mayBorrow { // They have decided what the rows show.
		rd.res.borrowsGroups = true
	}
	rd.inner.holdReplayed()
	en.enqueueReplayed(nil)
}

// enqueueReplayed queues the job that a replay has made, if any. The entry is blocked.
func (en *Entry) enqueueReplayed(tx *feed.Tx) {
	if en.touched {
		en.enqueue(job{tx: tx, hit: en.hit, more: en.more})
		en.touched, en.hit, en.more = false, hit{}, nil
	}
}

// advance applies the jobs that have waited for a read, so that its window neither lags behind
// other entries nor brings back what was revoked since its snapshot.
func (d *dependent) advance(
	en *Entry, w *entryWindow, res *result, bound *query.Bound,
) (*entryWindow, gaps) {
	var all gaps
	d.unpin()
	d.fetch.rounds = 0 // The read has ended that wait, so the next fetch gets its full time.
	en.mu.Lock()
	defer en.mu.Unlock()
	// Borrowed groups and the rows agree only after the first job, which the replay has made.
	mixed := res.borrowsGroups && (res.queued > 0 || en.read.blocked())
	for n := res.queued; n > 0 && len(en.jobs) > 0 && !en.read.blocked(); n-- {
		j := en.takeLocked()
		en.mu.Unlock()
		res.audit = false
		var touches []window.Touch
		needs := outcomeApply
		if !j.coveredBy(res.fence) {
			var missing gaps
			touches, missing = en.touches(nil, w, j, bound)
			touches, needs = res.strategy.decide(en, w, j, touches, missing)
			all |= missing & gapPolicy // missing cells lead to a read of their own
		}
		if needs == outcomeFetch && mayRevoke(w.Query, w.Get, j) { // the window would be shown meanwhile
			needs = outcomeReread
		}
		if needs == outcomeApply {
			mixed = false
			w.Apply(touches, nil)
			en.releaseJobs(j)
		} else {
			en.postpone(j, needs)
		}
		en.mu.Lock()
	}
	if mixed {
		d.readsAllGroups = true
		if d.hasProofs { // The old window stays, and has to pin its proofs again.
			d.revokeInLocked(timing.RevokeAfter.Duration() - time.Duration(en.e.now()-en.read.began))
		}
		en.abortReadLocked(res)
		w.disown()
		return nil, 0
	}
	if behind := en.read.intake == dropping || d.hasProofs && en.read.blocked(); !behind {
		d.cancelRevocationLocked() // A proof of the old window may have started the timer.
		return w, all
	}
	if d.timer != nil { // the change may be as old as the read
		d.timer.Reset(timing.RevokeAfter.Duration() - time.Duration(en.e.now()-en.read.began))
	}
	if d.revoke == nil {
		d.revoke = res.revoke
	}
	var next *entryWindow
	if w.tree.HasProofs() {
		en.mu.Unlock()
		next = d.withoutDisproved(w)
		en.mu.Lock()
	} else {
		next = d.withoutRevokedLocked(w)
	}
	if next != w {
		w.disown()
		res.audit = false
		res.undecided = true
	}
	return next, all
}

// adopt replaces the entry's tracker by that of a read. late means that revocations were due
// meanwhile.
func (d *dependent) adopt(rd *reading, torn bool) (late, ok bool) {
	en := d.en
	en.mu.Lock()
	defer en.mu.Unlock()
	d.torn++
	// A torn snapshot has a commit but lacks an earlier one. It is read again, up to maxTorn times.
	retry := torn && d.torn < maxTorn
	obsolete := en.dead.Load() || en.read.phase == readVoid || en.plan != rd.plan || en.place < 0
	if retry || obsolete {
		return false, false
	}
	late = d.revoked || en.e.now()-en.read.began > int64(timing.RevokeAfter.Duration())
	rd.res.audit = d.audit
	if rd.hasProofs() {
		en.e.dependents.includes.KeepProofs(1)
	}
	d.unrouteLocked()
	for _, t := range trackersOf(rd.tracker, rd.checks) {
		en.e.dependents.router.Add(t)
	}
	d.lease.Close()
	d.joined = joined{tracker: rd.tracker, gate: rd.gate, proved: rd.proved, checks: rd.checks, hasProofs: rd.hasProofs()}
	en.read.detached = rd.detached
	if rd.includes != nil && rd.includes.Lease != nil {
		d.lease = rd.includes.Lease
		d.lease.Owner = d
		rd.includes.Lease = nil
	}
	if !rd.detached {
		en.read.join()
	}
	return late, true
}

// replayLocked adds the changes of the table in an earlier transaction to the next job of an entry.
func (t *table) replayLocked(en *Entry, tx *feed.Tx) {
	en.chosen.replayLocked(tx)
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
		m.consider(en, route.Unknown)
	}
}
