package live

import (
	"encoding/json"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/gate"
	"github.com/tidewire/tidewire/internal/live/nest"
	"github.com/tidewire/tidewire/internal/live/route"
	"github.com/tidewire/tidewire/internal/live/window"
	"github.com/tidewire/tidewire/internal/query"
)

// Entry is the shared result of one query with one input.
//
// Only the worker that holds the entry changes its window, so its frames have one order. Others put
// transactions and results of reads into its queue.
type Entry struct {
	// Guarded by the table's mu. plan and bound are only changed with the entry's mu held too.
	// These fields stand first and together, because matching spends most of its time waiting for
	// memory.
	plan     *plan
	bound    *query.Bound
	seq      uint64 // the last change that was matched with the entry
	place    int32  // in table.entries, or -1
	touched  bool   // the transaction that is being matched concerns the entry
	gateOnly bool   // it is a viewer that reads no rows, so no change of the table concerns it
	dead     atomic.Bool
	hit      hit // the first hit of that transaction; more has the rest
	more     []hit
	chosen   *chosenList           // nil unless a chooser routes changes to it; guarded by dependents.mu
	route    *query.Bound          // a narrower condition under which the entry is filed, or nil
	postings route.Postings[Entry] // its places in the table's index

	// These are times on the engine's clock, or zero.
	undecidedSince atomic.Int64 // see [reading.lastSeen]
	sweptAt        int64        // see [sweep]; guarded by mu

	e        *Engine
	holders  *holders // of the table
	outlet   outlet
	current  atomic.Pointer[strategy] // see [Entry.strategy]
	pausing  *pausing                 // nil if [Engine.Pause] ignores the entry
	stale    atomic.Bool              // see [Entry.Stale]
	admitted atomic.Bool              // the budget of related rows does not refuse it
	id       string
	ident    ident
	expiry   expiry

	deniedAt atomic.Uint64 // the version with which a denial has begun, or zero

	mu        sync.Mutex // guards below; taken after the table's mu
	jobs      []job
	room      [1]job // memory for jobs, which seldom has more than one
	weight    int    // of jobs and captured
	scheduled bool   // the entry is in the queue of the workers, or a worker has it
	guarded   bool   // a read has failed on its rows, so the next ones use [query.Bound.Guarded]
	holdsForm bool   // the entry counts among the users of its [form]
	screens   uint8  // how many of the next reads are screened: see [screenedReads]
	charged   uint32 // the reads that readTime has paid for
	readTime  time.Duration
	through   uint64 // of the last result
	read      readState
	result    *result
	fence     feed.Fence // of the last read; changed by the worker alone
	ready     chan struct{}
	err       error // why the entry has ended
	captured  []job // applied since the read on its way began
	late      lateness
	progress

	history

	actor      json.RawMessage // for the role
	attributes json.RawMessage // for the policy: actor without the token's own claims
	client     string          // that it counts for while it is in use; guarded by e.mu
	refs       int32           // guarded by e.mu
	lingering  bool            // guarded by e.mu: the entry is among its pool's lingerers
	expires    int64           // guarded by e.mu: when it ends unless it is acquired again
	idleBytes  int64           // guarded by e.mu: its share of its pool's idleBytes
}

// ident identifies an entry.
type ident struct {
	t     *template
	text  string // of the input
	actor string // as JSON, if the query has a policy or runs as the role
	copy  int    // see [WithCopy]
}

// result is the outcome of a read.
type result struct {
	plan     *plan
	strategy strategy
	fence    feed.Fence
	images   []*window.Image
	complete bool
	denied   bool // a policy has raised an error for the actor
	boundary row.Row
	sets     *query.Sets
	tree     *nest.Tree
	totals   *groupTotals
	valid    validity
	lead     lead
	// borrowsGroups means that some of its includes come from the store, and were not read.
	borrowsGroups bool
	verdict       *gate.Verdict // nil unless a gate was read in place of the rows
	checks        []*query.Sets // of that gate
	audit         bool          // it must equal the present window
	through       uint64        // of an evaluation: it includes the jobs up to this value of taken

	// Set for [Entry.renew].
	newEpoch bool  // it begins a new epoch, unless it shows the same as the window
	captured []job // the jobs that were applied since the read began
	queued   int   // the jobs that have waited for it
	bound    *query.Bound
	revoke   *access // the inner rows when it joined the feed, if it came late
	// undecided means that its window lacks rows which the next read may bring back.
	undecided bool
}

// strategy returns the entry's strategy. It is replaced together with the plan.
func (en *Entry) strategy() strategy { return *en.current.Load() }

// sharedEntry returns the entry whose rows this one shows, or nil.
func (en *Entry) sharedEntry() *Entry { return en.strategy().source() }

// ID identifies the entry on the wire (qid). It is the hash of name and input in 16 hex digits,
// with a suffix if another entry has the same hash.
func (en *Entry) ID() string { return en.id }

// Query returns the compiled query of the entry, with its key and its predicate
// ([query.Query.Predicate]). After the table is altered, it returns another one.
func (en *Entry) Query() *query.Query {
	en.mu.Lock()
	defer en.mu.Unlock()
	return en.plan.q
}

// Err says why the entry has ended. It is nil while the entry lives, and set before
// [Options.Failed] is called.
func (en *Entry) Err() error {
	en.mu.Lock()
	defer en.mu.Unlock()
	return en.err
}

// enqueue gives the entry a transaction, which the caller has counted as pending. waits is false
// when no worker will take it from the queue, so that it must not count. idle is true when no
// worker has the entry: then the caller gives it to them.
func (en *Entry) enqueue(j job) (waits, idle bool) {
	en.mu.Lock()
	defer en.mu.Unlock()
	if en.read.blocked() {
		en.hurryForRowLocked(j)
	}
	if en.read.blocked() || j.hit.kind == hitReread {
		en.late.missLocked(en, j, en.read.blocked())
	}
	if !en.acceptLocked(j) {
		en.strategy().missLocked(en, j)
		j.group.leave()
		en.releaseJobs(j)
		return false, false
	}
	en.weight += j.weight()
	if en.read.blocked() {
		j.group.leave()
		j.group = nil
	}
	if len(en.jobs) == 0 {
		en.jobs = en.room[:0]
	}
	en.jobs = append(en.jobs, j)
	if en.read.blocked() {
		return false, false
	}
	idle, en.scheduled = !en.scheduled, true
	return true, idle
}

// work applies what is in the entry's queue, up to 64 steps. It reports whether there is more to
// do. scratch is the worker's memory for the touches of one job.
func (en *Entry) work(scratch []window.Touch) (more bool) {
	for range 64 {
		en.mu.Lock()
		due := en.late.takeAlarmLocked()
		if due != nil {
			en.mu.Unlock()
			due.raise(en)
			continue
		}
		en.passLocked()
		en.late.endIfCaughtUpLocked(en)
		kind, bound := en.strategy(), en.bound
		if en.dead.Load() {
			en.abandonLocked()
			en.mu.Unlock()
			return false
		}
		if res := en.result; res != nil && res.lead.phase == leadUnreviewed {
			en.mu.Unlock()
			reviewLead(en, res)
			continue
		}
		if en.result != nil && en.result.lead.phase == leadOver {
			res := en.takeResultLocked()
			res.bound = bound
			en.mu.Unlock()
			kind.install(en, res)
			continue
		}
		if next := kind.revokeLocked(en); next != nil {
			en.mu.Unlock()
			kind.showRevoked(en, next)
			continue
		}
		if len(en.jobs) == 0 || en.read.blocked() || en.pausedLocked() {
			en.scheduled = false
			en.reachPausesLocked()
			en.mu.Unlock()
			return false
		}
		j := en.takeLocked()
		evaluated := en.taken <= en.through
		en.mu.Unlock()
		needs := outcomeApply
		if !evaluated && !j.coveredBy(en.fence) {
			needs = en.apply(kind, j, bound, scratch)
		}
		if needs == outcomeApply {
			en.releaseJobs(j)
		} else {
			en.postpone(j, needs)
		}
		j.group.leave()
	}
	return true
}

// abandonLocked empties the queue of an entry that has ended.
func (en *Entry) abandonLocked() {
	if !en.read.blocked() {
		en.e.unpend(len(en.jobs))
	}
	en.leaveLocked()
	en.releaseJobs(en.jobs...)
	en.jobs, en.captured, en.result, en.scheduled = nil, nil, nil, false
	en.reachPausesLocked()
}

// takeLocked removes the first job from the queue.
func (en *Entry) takeLocked() job {
	j := en.jobs[0]
	en.jobs[0] = job{}
	en.jobs = en.jobs[1:]
	en.taken++
	en.e.unpend(1)
	if en.read.capturing {
		en.captured = append(en.captured, job{tx: j.tx, hit: j.hit, more: j.more})
	} else {
		en.weight -= j.weight()
	}
	return j
}

// apply applies a transaction to the window, and publishes what changed. With another outcome than
// outcomeApply it has changed nothing.
func (en *Entry) apply(kind strategy, j job, bound *query.Bound, scratch []window.Touch) outcome {
	touches, missing := en.touches(scratch[:0], en.win, j, bound)
	touches, needs := kind.decide(en, en.win, j, touches, missing)
	if needs != outcomeApply {
		return needs
	}
	if missing.has(gapPolicy) {
		en.rereadAfter(en.e.opts.Retry)
	}
	if missing.has(gapCells) {
		en.e.stats.partial.Add(1)
		en.stall(false)
	}
	en.noteBoundaries(touches)
	if len(touches) == 0 {
		return outcomeApply
	}
	reachesWindow := false // The rows of a backfill are mostly behind it.
	for _, t := range touches {
		enters := en.win.enters(t)
		if enters {
			t.Image.Object() // encodes the row before the lock is taken
		}
		reachesWindow = reachesWindow || enters || en.win.Get(t.Key) != nil
	}
	atRisk := riskOfJob(en, j, touches)
	en.logMu.Lock()
	w := en.win
	if j.hidesRow(en, touches) {
		en.forgetLocked()
	}
	var steps [4]window.Op
	ops := w.Apply(touches, steps[:])
	f, ok := en.patchLocked(ops)
	err := en.boundsLocked()
	short, low := w.Short(), w.low()
	en.logMu.Unlock()
	if ok {
		en.late.publish(en, f, j.group, atRisk)
		noteDepartures(en, ops)
	} else if reachesWindow {
		en.outlet.keep(en, j.group)
	}
	switch {
	case err != nil:
		en.e.fail(en, err)
	case short:
		en.stall(true)
	case low:
		kind.refill(en)
	}
	return outcomeApply
}

// renew replaces the window by the result of a read.
func (en *Entry) renew(res *result) {
	next := newOwnedWindow(en, res.plan.q, res.images, res.complete, res.boundary)
	next.sets, next.tree = res.sets, res.tree
	next, missing := res.strategy.advance(en, next, res, res.bound)
	if next != nil {
		en.replace(next, res, missing)
	}
}

// replace shows the window that a read has led to, and ends the read.
func (en *Entry) replace(next *entryWindow, res *result, missing gaps) {
	en.logMu.Lock()
	old := en.replaceWindowLocked(next)
	newEpoch := res.newEpoch && (old == nil || !old.ShowsSame(&next.Window)) ||
		res.denied != isDenied(en)
	// Any row may be the cause of a denial, so such an entry hears of all, as one that is being
	// read.
	en.holders.setReading(en, res.denied)
	hadUnknownBoundaries := en.expiry.partial.Load()
	expiring := expiresWhileHeld(en)
	hadExpired := en.renewExpiryLocked(res)
	verdictChanged := en.setUndecidedLocked(res.undecided) || hadExpired && en.ident.t.verdictOnly
	var f Frame
	var ok bool
	var ops []window.Op
	if old == nil || newEpoch {
		en.version++
		en.epoch = en.e.nextEpoch(next.Query)
		res.noteDenial(en)
		en.forgetLocked()
	} else {
		// The earlier patches may have rows that a client which resumes must no longer be sent.
		if !next.borrowed && res.plan.isRevocable() && old.mayLoseData(next) {
			en.forgetLocked()
		}
		ops = old.Succeed(&next.Window)
		f, ok = en.patchLocked(ops)
		// Time may explain the difference. A client that resumes must not be sent what has expired.
		mayHaveExpired := hadExpired || hadUnknownBoundaries && res.through == 0
		// Nor may it resume from before a decision of a gate.
		if (mayHaveExpired || next.borrowed) && ok {
			en.forgetLocked()
		}
		if res.audit && !mayHaveExpired && old.Sum != next.Sum && !old.Short() {
			defer en.e.reportMiss(en.ident.t)
		}
	}
	err := en.boundsLocked()
	short, low := next.Short(), next.low()
	en.logMu.Unlock()
	if err != nil {
		en.e.fail(en, err)
		return
	}
	switch {
	case old == nil || newEpoch:
		en.outlet.restart(en, old == nil)
	case (ok || verdictChanged) && expiring:
		en.late.publish(en, f, nil, risk{scope: anyRow})
	case ok || verdictChanged:
		en.late.publish(en, f, nil, riskOfRead(en, res.plan, old, next))
		noteDepartures(en, ops)
	default:
		en.outlet.keep(en, nil)
	}
	en.mu.Lock()
	en.endReadLocked(short, low, missing)
	if en.ready != nil {
		close(en.ready)
		en.ready = nil
	}
	en.mu.Unlock()
}

// replaceWindowLocked returns the previous window, if any. The caller holds logMu.
func (en *Entry) replaceWindowLocked(next *entryWindow) (old *entryWindow) {
	old, en.win = en.win, next
	old.disown()
	if en.dead.Load() {
		next.disown()
	}
	return old
}

// patchLocked makes the next version from the changes of the window. ok is false when clients see
// no difference. The caller holds logMu.
func (en *Entry) patchLocked(ops []window.Op) (f Frame, ok bool) {
	if len(ops) == 0 {
		return f, false
	}
	w := en.win
	en.version++
	if en.ident.t.verdictOnly { // its holders look at the window
		return Frame{Version: en.version}, true
	}
	en.knowSumLocked(w.Sum)
	if len(ops) > 16+2*w.Shown() || w.involvesEqualRows(ops) {
		en.forgetLocked()
		rows := w.Slots[:w.Shown()]
		f = Frame{Version: en.version, Payload: window.AppendSnapshot(nil, en.id, en.version, en.epoch, w.Query.Table, rows, w.Sum), Snapshot: true}
	} else {
		f = en.encodePatchLocked(ops)
		en.relayed = relayed{}
		f.madeAt = uint32(time.Duration(en.e.now()) / time.Second)
		en.retainLocked(f)
	}
	return f, true
}

// boundsLocked returns an error when the window is larger than an entry may be. The caller holds
// logMu.
func (en *Entry) boundsLocked() error {
	w, o := en.win, &en.e.opts
	en.countOwnLocked(w)
	switch {
	case w.Limit == 0 && len(w.Slots) > o.MaxRows:
		return fmt.Errorf("%w: %s: more than %d rows", ErrRows, en.ident.t.def.Name, o.MaxRows)
	case w.Bytes > o.MaxEntryBytes:
		return fmt.Errorf("%w: %s: more than %d bytes", ErrRows, en.ident.t.def.Name, o.MaxEntryBytes)
	}
	return en.countLargeLocked(w.Bytes)
}

// publish passes a frame on. g is the group of its transaction, or nil.
func (en *Entry) publish(f Frame, g *group) {
	f.Commit = g.number()
	en.outlet.publish(en, f, g)
}
