package live

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/depend"
	"github.com/tidewire/tidewire/internal/live/gate"
	"github.com/tidewire/tidewire/internal/live/nest"
	"github.com/tidewire/tidewire/internal/live/window"
	"github.com/tidewire/tidewire/internal/query"
)

// This file keeps a result current that depends on several tables. That is a query with subqueries
// or includes, or one whose rows are derived by sql, group or values. Take
//
//	from: tasks
//	visible: team_id IN (SELECT team_id FROM members WHERE user_id = $actor.id)
//
// Ann's result is read together with her two rows in members. While those stay the same, they
// decide in memory whether a changed task belongs to it. When she joins or leaves a team, the
// result is read again, so that the whole transaction shows in one frame. If that read takes longer
// than Options.RevokeAfter, the tasks that she has lost are removed first.
//
// Terms:
//
//   - An entry is the result of one query for one input. Its window has its rows, and its worker
//     applies the changes, which wait as jobs.
//   - Inner rows are those that subqueries read. A watch selects the inner rows of one table, a
//     tracker holds all watches of a read, and the router leads each change to its trackers.
//   - A lease holds the included rows of an entry, in a store that all entries share.
//   - A read is whole or partial. A fetch reads only missing includes, and a refill only the rows
//     after the window. A read may borrow inner and included rows that memory has for other entries.
//   - A read joins the feed when it has caught up with the transactions since its snapshot. Until
//     then, the entry drops transactions, and a [cut] collects them.
//   - Where an actor has too many inner rows, each row of the result carries a proof instead: the
//     inner rows that decide this one row. A [chooser] or a [counter] then routes the changes.
//   - A gate follows one actor's access to a result that many actors share.

// dependent implements [strategy] for one entry.
type dependent struct {
	en *Entry
	joined
	fetch fetching
	pin   proofPin
	// counted is nil unless a [counter] follows the entry. The lock of the dependents guards it.
	counted *countedTotal
	// declaredReads is how many of the next reads do without proofs. The entry's mu guards it.
	declaredReads int
	// readsAllGroups means that the next read borrows nothing, because the last could not be shown
	// for that reason, or because an audit needs it. The entry's mu guards it.
	readsAllGroups bool
	// oversized is the [depend.Tracker.Oversized] of all reads so far. Trying those watches again
	// would cost a connection each time.
	oversized atomic.Uint64
}

// end releases all that the entry holds in the structures that entries share.
func (d *dependent) end(en *Entry) {
	all := &en.e.dependents
	all.mu.Lock()
	defer all.mu.Unlock()
	en.mu.Lock()
	defer en.mu.Unlock()
	d.unrouteLocked()
	d.tracker = nil
	d.gate = nil
	d.lease.Close()
	d.lease = nil
	d.pin.closeLocked()
	en.chosen.removeLocked()
	en.chosen = nil
	d.counted.removeLocked()
	d.counted = nil
	d.hasProofs = false
}

// trackersOf returns the tracker of a read, which may be nil, and those of its checks.
func trackersOf(own *depend.Tracker, checks gate.Checks) []*depend.Tracker {
	if own == nil {
		return nil
	}
	return append(checks.Trackers(), own)
}

// unrouteLocked takes the trackers of the last read off the feed. The caller also holds the lock of
// the dependents.
func (d *dependent) unrouteLocked() {
	for _, t := range trackersOf(d.tracker, d.checks) {
		d.en.e.dependents.router.Remove(t)
	}
	if d.hasProofs {
		d.en.e.dependents.includes.KeepProofs(-1)
	}
}

// fileLocked does nothing, because only a read says under which values the entry belongs.
func (d *dependent) fileLocked(*table, *Entry) {}

// decide says whether memory can apply a job, or what has to be read for it. In place of a whole
// read, it first asks the database whether the changed rows match at all, where that is possible.
func (d *dependent) decide(en *Entry, w *entryWindow, j job, touches []window.Touch, missing gaps) ([]window.Touch, outcome) {
	touches, needs := d.decideInMemory(w, j, touches, missing)
	if needs == outcomeReread && len(unsearched(w.Query, en.ident.text, j)) > 0 {
		d.fetch.found = noGroups
		return nil, outcomeFetch
	}
	return touches, needs
}

// decideInMemory asks for a whole read if the job lacks changes of includes, or if the inner rows
// cannot decide a changed row.
func (d *dependent) decideInMemory(w *entryWindow, j job, touches []window.Touch, missing gaps) ([]window.Touch, outcome) {
	switch {
	case missing.has(gapCells), !w.tree.Chooses() && !w.decides(touches):
		return nil, outcomeReread
	case w.tree != nil:
		return d.nest(w, j, touches)
	}
	return touches, outcomeApply
}

// rereadAtLocked spaces out the reads of an entry that changes often.
func (d *dependent) rereadAtLocked(en *Entry) int64 { return en.debouncedLocked() }

// revokeLocked returns the window to show while a read is late, or nil if no row has been revoked.
func (d *dependent) revokeLocked(en *Entry) *entryWindow {
	if d.revoke == nil {
		return nil
	}
	if en.win != nil && en.win.tree.HasProofs() {
		return en.win // showRevoked takes the lock that its proofs need.
	}
	if next := d.withoutRevokedLocked(en.win); next != en.win {
		return next
	}
	return nil
}

// beginLocked prepares a read, and returns what the entry does with transactions meanwhile. It
// holds them during a fetch, applies them during a refill, and drops them during a whole read.
func (d *dependent) beginLocked(rd *reading) intake {
	en := rd.en
	rd.inner = d
	rd.mayBorrow = d.mayBorrowLocked()
	switch partial := en.read.phase == evaluationQueued; {
	case partial && d.fetch.needed != nil:
		rd.wanted = d.wantedLocked()
		rd.answers = en.jobs[0].answers()
		rd.searched = unsearched(rd.plan.q, en.ident.text, en.jobs...)
		d.fetch.routed = len(en.jobs)
		return holding
	case partial:
		rd.refill = en.newRefillLocked()
		return applying
	}
	d.readsAllGroups = false
	d.chooseFormLocked(rd)
	if rd.chooses() { // Its few watches have other positions than those that were too large.
		rd.tracker = depend.New(d, rd.ownBound(), d.tracker)
		return dropping
	}
	rd.tracker = depend.New(d, rd.bound, d.tracker)
	rd.tracker.OldRows = en.e.dependents.router.OldRows
	rd.tracker.MaxBytes = en.e.opts.MaxEntryBytes
	rd.tracker.Oversized = d.oversized.Load()
	return dropping
}

// mayBorrowLocked reports whether the next read may take includes and inner rows from memory. It
// may not if the clock, an incomplete watch or an outage can have changed them unnoticed.
func (d *dependent) mayBorrowLocked() bool {
	q := d.en.plan.q
	clock := q.Clock
	timed := q.Definition.Every > 0 || clock != nil && clock.InIncludes
	return !d.readsAllGroups && d.en.sweptAt == 0 && !timed && !q.Audited() && !d.en.e.outage.active.Load()
}

func (d *dependent) install(en *Entry, res *result) { en.renew(res) }

// load reads the inner rows, the rows and their includes in one snapshot. The entries get their
// results later, when [Engine.closeCut] has them join the feed.
func (d *dependent) load(ctx context.Context, r *reads, s feed.Snapshot, b *readBatch) error {
	if err := r.loadInner(ctx, s, b); err != nil {
		return err
	}
	if err := r.loadChecks(ctx, s, b); err != nil {
		return err
	}
	withoutIncludes := b.readings()[0].includesQuery().Nested == nil
	if err := r.loadRows(ctx, s, b, func(rd *reading) { rd.done = withoutIncludes }); err != nil {
		return err
	}
	return r.loadNested(ctx, s, b)
}

// awaitCurrent waits until the entry shows what it has received. If the database is slow or
// unavailable, the caller gets the last result, as earlier callers have it. A query in SQL does not
// wait, because its reads may take any time.
func (d *dependent) awaitCurrent(ctx context.Context, en *Entry) error {
	en.awaitOldRows(ctx)
	return en.awaitReceived(ctx)
}

// awaitReceived waits for the entry's queued jobs, for at most a tenth of the timeout of a read.
func (en *Entry) awaitReceived(ctx context.Context) error {
	if en.ident.t.def.SQL != "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, en.e.opts.ReadTimeout/10)
	defer cancel()
	if _, _, err := en.Mark().Wait(ctx); !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return nil
}

func (d *dependent) auditLocked() { d.audit = true }

func (d *dependent) usedLocked() {}

// mark also waits for the rows that a chooser or a counter has yet to pass on.
func (d *dependent) mark(en *Entry) *Mark {
	en.mu.Lock()
	chosen := d.proved != nil && d.proved.Choice != nil
	en.mu.Unlock()
	if !chosen {
		return en.markOwn()
	}
	en.e.dependents.mu.Lock()
	defer en.e.dependents.mu.Unlock()
	if en.chosen != nil && !en.isDropping() {
		en.chosen.holdBackLocked()
		en.chosen.chooser.dispatchLocked()
	}
	d.counted.awaitLocked()
	return en.markOwn()
}

func (d *dependent) source() *Entry { return nil }

func (d *dependent) reversible() bool { return false }

// dependents connects the entries of the [dependent] strategy to the feed.
type dependents struct {
	// mu is held for a whole commit, and while a read joins the feed. It guards below and the
	// matcher's state.
	mu       sync.Mutex
	router   depend.Router
	includes *nest.Store
	lender   *depend.Lender // over the routers of both
	choosers map[*plan]*chooser
	counters map[*plan]*counter
	cuts     []*cut
	sieve    *sieve          // nil unless a transaction that is too large is arriving
	outdated []outdatedEntry // by the present transaction
	waiting  sync.WaitGroup  // cuts that wait for the feed, choosers and counters
}

// maxMissed bounds the changed rows that a stale entry remembers, beyond its own.
const maxMissed = 1024

// joined is the state that begins anew when a read joins the feed. The entry's mu guards it.
type joined struct {
	tracker *depend.Tracker // changed and used with dependents.mu
	gate    *gate.Gate      // nil unless the read was that of a gate, whose tracker this is
	lease   *nest.Lease     // used with dependents.mu; nil without includes
	torn    int             // reads in a row whose snapshot was no point of the log
	audit   bool            // it is being read although no change has reached it

	proved    *query.Proved // nil unless it was read in that form
	checks    gate.Checks   // of the gate, or of that form; used with dependents.mu
	hasProofs bool          // see [reading.hasProofs]

	// While the entry drops transactions. Included rows are missed under their include, and the
	// entry's own under nil.
	missed  map[nest.RowID]row.Row // the latest version of changed rows; nil if gone
	timer   *time.Timer
	revoke  *access // for the worker: remove the rows that this does not allow
	revoked bool
	// changed means that more than time has outdated the entry, so memory may lack rows that give
	// access.
	changed bool
	// lostProofs means that its totals may count rows which their proofs no longer allow.
	lostProofs bool
}

// resetLocked discards what is shared between entries, because the feed has lost changes. The
// caller has all entries read again.
func (d *dependents) resetLocked() {
	d.lender.Reset()
	d.sieve = nil
	for _, c := range d.cuts {
		c.lost = true
	}
	for _, c := range d.choosers {
		c.router.Forget()
	}
	for _, c := range d.counters {
		c.totals.Forget()
	}
	for _, lease := range d.includes.Reset() {
		if lease.Owner != nil {
			lease.Take()
		}
	}
}

// commitLocked makes the entries stale whose inner rows a transaction changes, and appends those
// whose aggregates it changes.
func (d *dependents) commitLocked(v views, touched []*Entry) []*Entry {
	for _, c := range d.cuts {
		c.keep(v.whole)
	}
	d.lender.Advance()
	for t, outdated := range d.router.Commit(v.indexed) {
		owner := t.Owner.(*dependent)
		en := owner.en
		if outdated {
			d.noteOutdatedLocked(en)
			owner.outdate(t.Altered)
			en.hurryForAccess(v.indexed)
		}
		en.touchDeltas(t.TakeDeltas())
		if en.touched {
			touched = append(touched, en)
		}
	}
	return touched
}

// outdate has the entry read again because its inner rows have changed. altered means that a
// change did not fit the description of its table.
func (d *dependent) outdate(altered bool) {
	en := d.en
	en.mu.Lock()
	defer en.mu.Unlock()
	d.audit = false
	d.changed = true
	if altered {
		en.e.checkTable(en.plan.table)
	}
	if en.read.intake != dropping {
		en.rereadLocked()
	}
	d.revokeSoonLocked()
}

// missLocked remembers the latest version of each row whose change the entry drops for a read. If
// that read is late, these versions tell which rows have been revoked.
func (d *dependent) missLocked(en *Entry, jobs ...job) {
	d.fetch.needed = nil
	if len(jobs) == 0 || en.dead.Load() {
		return
	}
	d.audit = false
	d.changed = true
	if d.missed == nil {
		d.missed = map[nest.RowID]row.Row{}
	}
	for _, j := range jobs {
		d.lostProofs = d.lostProofs || j.mayUncount()
		for _, h := range append([]hit{j.hit}, j.more...) {
			if h.img != nil && (len(d.missed) < maxMissed || en.held(h.img.Key) != nil) {
				d.missed[nest.RowID{Key: h.img.Key}] = h.img.Row
			}
		}
	}
	for _, u := range updates(jobs...) {
		for _, c := range u.Changes {
			d.missed[c.Row] = c.Latest
		}
	}
	d.revokeSoonLocked()
}

// denies reports whether the inner rows exclude a row. A row in the window has passed them already,
// unless a column of the conditions has changed.
func (w *entryWindow) denies(img *window.Image) bool {
	held := w.Get(img.Key)
	return (held == nil || w.Query.Filter.Differs(held.Row, img.Row)) && w.sets.Match(img.Row) == query.False
}

// rerouteLocked puts an entry into the table's index under the values that its inner rows allow,
// such as the ids of Ann's teams. A gate has no rows to route, and a chooser routes its own lists.
func (t *table) rerouteLocked(en *Entry, route *query.Bound) {
	t.index.Remove(&en.postings)
	en.route = route
	en.gateOnly = route == nil
	if en.gateOnly || en.chosen != nil {
		return
	}
	access := route.Access()
	for i := range access {
		access[i].Whole = false
	}
	t.index.Add(en, &en.postings, access)
}

// mayMatch reports whether a row can be in the result. The caller holds the table's mu.
func (en *Entry) mayMatch(r row.Row) bool {
	if route := en.route; route != nil && route.Query.Table == en.bound.Query.Table && route.Match(r) != query.True {
		return false
	}
	return en.bound.Match(r) == query.True
}
