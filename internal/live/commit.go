package live

import (
	"cmp"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/held"
	"github.com/tidewire/tidewire/internal/live/route"
	"github.com/tidewire/tidewire/internal/live/window"
	"github.com/tidewire/tidewire/internal/query"
)

// commit implements [feed.Sink]. It matches a transaction in the feed's goroutine, and puts it into
// the queues of the entries that it concerns.
func (e *Engine) commit(tx *feed.Tx) {
	e.admit()
	g, origins := e.route(tx)
	if g != nil && len(origins) > 0 {
		e.awaitDestinations(tx, g, origins)
	}
}

// route queues the jobs of a transaction. If it returns origins, its group has a further place for
// [Engine.awaitDestinations].
func (e *Engine) route(tx *feed.Tx) (g *group, origins []*Entry) {
	e.dependents.mu.Lock()
	defer e.dependents.mu.Unlock()
	e.stats.transactions.Add(1)
	v := e.dependents.viewsLocked(tx)
	if follower := e.follower.Load(); follower != nil {
		(*follower).Commit(v.whole)
	}
	touched := e.dependents.commitLocked(v, e.touched[:0])
	if v.sieve != nil {
		touched = v.sieve.beginMatching(e, touched)
	}
	for i := range v.changes {
		if t := e.tableOf(v.changes[i].Table); t != nil {
			touched = t.match(e, tx, &v.changes[i], touched)
		}
	}
	for _, c := range e.dependents.choosers {
		touched = c.commitLocked(v.whole, touched)
	}
	for _, c := range e.dependents.counters {
		touched = c.commitLocked(v.whole, touched)
	}
	touched = e.delegates.commit(v.whole, touched)
	touched = e.dependents.commitIncludesLocked(v, touched)
	e.stats.affected.Add(uint64(len(touched)))
	origins = e.dependents.originsLocked(e, touched)
	places := len(touched)
	if len(origins) > 0 {
		places++
	}
	g = e.groupLocked(tx, v.whole, places)
	e.dispatchLocked(tx, g, touched)
	clear(touched)
	e.touched = touched[:0]
	return g, origins
}

// groupLocked makes the group of a transaction, which may be nil. completed is the transaction with
// the old rows that memory has.
func (e *Engine) groupLocked(tx, completed *feed.Tx, places int) *group {
	if commitHooks(e) == nil { // Nobody waits for outdated entries, so they join no group.
		e.dependents.missOutdatedLocked(tx, nil)
		return e.newGroup(places)
	}
	places += len(e.dependents.outdated)
	g := e.newGroup(places)
	// A frame without a group would show the row in one list while a client holds its removal from
	// another.
	if places == 1 && e.departures.updatesAgain(tx) {
		g = e.openGroup(places)
	}
	e.departures.commit(completed, places > 1)
	e.dependents.missOutdatedLocked(tx, g)
	return g
}

// dispatchLocked queues the jobs of the touched entries. tx and g are nil if they come from a read.
// The caller holds the lock of the dependents.
func (e *Engine) dispatchLocked(tx *feed.Tx, g *group, touched []*Entry) {
	e.pending.Add(int64(len(touched)))
	ready, aside := e.ready[:0], 0
	for _, en := range touched {
		if en.chosen != nil {
			en.chosen.holdBackLocked()
		}
		en.touched = false
		j := job{tx: tx, hit: en.hit, more: en.more, group: g}
		en.hit, en.more = hit{}, nil
		waits, idle := en.enqueue(j)
		if !waits {
			aside++
		}
		if idle {
			ready = append(ready, en)
		}
	}
	e.unpend(aside)
	e.workers.push(ready...)
	clear(ready)
	e.ready = ready[:0]
}

// match finds the entries that a change concerns. It appends to touched those that the transaction
// has not touched before.
func (t *table) match(e *Engine, tx *feed.Tx, ch *feed.Change, touched []*Entry) []*Entry {
	t.waiting.Add(1)
	t.mu.Lock()
	t.waiting.Add(-1)
	defer t.mu.Unlock()
	if t.broken.Load() {
		t.recent.forget(tx)
		return touched
	}
	old, now, fits := t.rowsOf(ch)
	if !fits {
		e.breakLocked(t, "the table was altered")
		return touched
	}
	t.recent.add(tx, ch.Op, old, now, e.opts.RecentBytes)
	if len(t.entries) == 0 {
		return touched
	}
	e.seq++
	e.stats.changes.Add(1)
	m := matcher{t: t, op: ch.Op, old: old, now: now, seq: e.seq, touched: touched}
	switch {
	case ch.Op == feed.Truncate:
		for _, en := range t.entries {
			m.touch(en, hit{kind: hitClear})
		}
		return m.touched
	case ch.Op == feed.Invalidate:
		for _, en := range t.entries {
			m.touch(en, hit{kind: hitReread})
		}
		return m.touched
	case now != nil:
		m.key = t.def.KeyOf(now)
	default:
		m.key = t.def.KeyOf(old)
	}
	switch {
	case now != nil && !t.index.Decides(now):
		e.stats.partialRows.Add(1)
		for _, en := range t.entries {
			if en.chosen == nil {
				m.consider(en, route.Unknown)
			}
		}
	case old != nil && !t.index.Decides(old):
		e.stats.partialRows.Add(1)
		t.index.Candidates(nil, now, m.consider)
		e.holding = t.holders.appendOf(e.holding[:0], m.key)
		for _, en := range e.holding {
			if en.place >= 0 && en.chosen == nil {
				m.consider(en, route.Left)
			}
		}
		clear(e.holding)
	default:
		t.index.Candidates(old, now, m.consider)
	}
	e.stats.candidates.Add(m.candidates)
	return m.touched
}

// matcher matches one change with the entries of a table.
type matcher struct {
	t          *table
	op         feed.Op
	old, now   row.Row
	key        row.Value
	gone       *window.Image
	seq        uint64
	touched    []*Entry
	candidates uint64
}

// maxHits bounds the changes that an entry applies in one step. Beyond it, reading the result is
// cheaper, and keeps no worker from other entries.
func (en *Entry) maxHits(p *plan) int {
	return 2048 + 2*cmp.Or(p.q.Definition.Limit, en.e.opts.MaxRows)
}

func (m *matcher) touch(en *Entry, h hit) {
	if en.gateOnly {
		return
	}
	if en.touched && (h.kind == hitReread || en.hit.kind == hitReread || len(en.more) >= en.maxHits(en.plan)) {
		en.releaseJobs(job{hit: en.hit, more: en.more})
		en.hit, en.more = hit{kind: hitReread}, nil
		return
	}
	if h.mayAdd() {
		h.img = en.holders.add(en, h.img)
	}
	if en.touched {
		en.more = append(en.more, h)
		return
	}
	en.touched, en.hit = true, h
	m.touched = append(m.touched, en)
}

// study notes what the change means for all entries of a query.
func (m *matcher) study(p *plan) {
	q := p.q
	p.seq, p.skip = m.seq, false
	p.oldComplete = m.old != nil && m.old.Complete(q.Filter)
	p.newComplete, p.newDecides = false, false
	if m.now != nil {
		p.newComplete = m.now.Complete(p.reads)
		p.newDecides = p.newComplete || m.now.Complete(q.Filter)
	}
	mayNeedRead := q.Class == query.Rerun || p.kind == evaluatedPlan
	p.unmoved = mayNeedRead && m.op == feed.Update && p.t.policy == nil && p.delegation == nil &&
		p.oldComplete && !q.Filter.Differs(m.old, m.now) && q.SameOrder(m.old, m.now)
	p.skip = m.op == feed.Update && m.old != nil && p.newComplete && m.old.Complete(p.reads) && !p.reads.Differs(m.old, m.now)
}

// consider decides what the change means for an entry. The entry itself knows which rows it holds,
// so consider only leaves out changes that cannot concern it.
func (m *matcher) consider(en *Entry, v route.Verdict) {
	if en.seq == m.seq || en.hit.kind == hitReread {
		return
	}
	en.seq = m.seq
	m.candidates++
	p := en.plan
	if p.seq != m.seq {
		m.study(p)
	}
	if p.skip {
		return
	}
	switch {
	case v == route.Matches, v == route.Unknown && m.now != nil && (!p.newDecides || en.mayMatch(m.now)):
		kind := hitPut
		if !p.newComplete {
			kind = hitPartial
		}
		m.touch(en, hit{kind: kind, unmoved: p.unmoved, inserted: m.op == feed.Insert, img: m.image(p)})
	case v == route.Left, m.old != nil && (!p.oldComplete || en.mayMatch(m.old)):
		if m.gone == nil {
			m.gone = &window.Image{Key: m.key, Row: m.now}
		}
		m.touch(en, hit{kind: hitGone, img: m.gone})
	}
}

// image returns the new row as a plan shows it, with only the columns that the plan reads.
func (m *matcher) image(p *plan) *window.Image {
	s := p.shape
	if s.seq != m.seq {
		kept := held.Row(m.now, p.reads)
		s.seq = m.seq
		s.img = window.ImageOf(kept, m.t.def.KeyOf(kept), s.projection)
	}
	return s.img
}

// reset implements [feed.Sink].
func (e *Engine) reset(at feed.Position, reason string) {
	if !e.began.Load() {
		defer func() {
			e.began.Store(true)
			e.checks.rouse()
		}()
	} else {
		e.stats.resets.Add(1)
		e.log.Warn("change feed reset; rereading all live queries", "reason", reason, "at", at)
	}
	e.mu.Lock()
	tables := make([]*table, 0, len(e.tables))
	for _, t := range e.tables {
		tables = append(tables, t)
	}
	e.mu.Unlock()
	e.dependents.router.OldRows.Reset()
	e.expire(true)
	e.dependents.mu.Lock()
	e.dependents.resetLocked()
	for _, t := range tables {
		t.mu.Lock()
		e.breakLocked(t, reason)
		t.mu.Unlock()
	}
	e.dependents.mu.Unlock()
	if e.began.Load() {
		e.outage.reset.Store(true)
	}
}
