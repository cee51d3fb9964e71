package endpoints

import (
	"context"
	"maps"
	"math"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/base/timing"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/node/source"
	"github.com/tidewire/tidewire/wire"
)

const (
	// gatherTime is the least time between two batches.
	gatherTime = 25 * time.Millisecond
	sweepEvery = 500 * time.Millisecond
	// queuedAfter is the wait for its turn of which a page is told.
	queuedAfter = time.Second
)

// matcher matches changes with subscriptions. One goroutine owns it.
type matcher struct {
	*Service
	latest instant // that now has returned
	ring   ring
	index  index
	pacer  *pacer
	stalls stalls
	// old has the columns without which changes signal widely. named has those that only let paths
	// ignore updates, and that get the memory which is left.
	old, named oldColumns
	// open has the subscriptions that are waiting or due.
	open map[*subscription]struct{}
	// unconfirmed is a batch for which no snapshot could be taken yet.
	unconfirmed *batch
}

func newMatcher(s *Service) *matcher {
	store := s.Engine.OldRows()
	return &matcher{
		Service: s,
		index:   index{byID: map[pathID]*path{}, byTable: map[row.Name][]*path{}},
		pacer:   newPacer(s.SignalsPerSecond),
		stalls:  stalls{db: sqldialect.Latest{DB: s.Database}, ended: map[row.Name]chan struct{}{}},
		old:     newOldColumns(store, store.Need),
		named:   newOldColumns(store, store.Prefer),
		open:    map[*subscription]struct{}{},
	}
}

// now returns a time that is later than any it has returned.
func (m *matcher) now() instant {
	m.latest = max(m.latest+1, m.clock.now())
	return m.latest
}

func (m *matcher) run(ctx context.Context) {
	sweeps := time.NewTicker(sweepEvery)
	defer sweeps.Stop()
	defer m.stalls.repeating.Wait()
	for {
		select {
		case <-m.inbox.wake:
		case <-sweeps.C:
			m.sweep()
		case <-ctx.Done():
			return
		}
		began := time.Now()
		if m.late.takeNews() {
			for sub := range m.open {
				m.pauseIfLate(sub)
			}
		}
		m.matchChanges(ctx)
		arrived, left, hidden := m.inbox.takeSubscriptions()
		m.admit(ctx, arrived)
		for sub, isHidden := range hidden {
			m.setHidden(sub, isHidden)
		}
		for _, sub := range left {
			m.move(sub, ended)
		}
		m.sendSignals()
		backoff.Sleep(ctx, gatherTime-time.Since(began))
	}
}

// move puts a subscription into a later state. It ignores an earlier one.
func (m *matcher) move(sub *subscription, next state) {
	if next <= sub.state {
		return
	}
	if sub.state.isDue() {
		m.pacer.remove(sub)
	}
	sub.state = next
	switch next {
	case waiting:
		m.open[sub] = struct{}{}
	case dueUnsure, dueWide, dueByKey:
		sub.dueAt = m.latest
		m.pacer.add(sub, m.latest)
	case ended:
		delete(m.open, sub)
	case arriving:
	}
	if next >= dueByKey {
		for i := range sub.postings {
			sub.postings[i].unlink()
		}
		sub.postings = nil
	}
}

// setHidden records whether a subscription's page is hidden. If so, it need not wait for its turn.
func (m *matcher) setHidden(sub *subscription, isHidden bool) {
	sub.isHidden = isHidden
	if isHidden && sub.state.isDue() {
		m.pacer.remove(sub)
		m.pacer.add(sub, m.latest)
	}
}

// matchChanges stamps the gathered changes, and makes their subscribers due. A change must not be
// signalled before it is visible, and a snapshot begins only when it is.
func (m *matcher) matchChanges(ctx context.Context) {
	if m.unconfirmed == nil {
		m.unconfirmed = m.inbox.takeChanges()
	}
	b := m.unconfirmed
	if b == nil {
		return
	}
	changes := map[*path][]*change{}
	for table, ofTable := range b.byTable {
		for _, p := range m.index.byTable[table] {
			changes[p] = ofTable
		}
	}
	trails, err := m.trace(ctx, changes, func(ctx context.Context, t *tracer) error {
		return m.Database.Read(ctx, func(snapshot feed.Snapshot) error {
			t.run(ctx, snapshot)
			return nil
		})
	})
	if trails == nil {
		m.Logger.Warn("live endpoints wait for the database", "error", err)
		return
	}
	m.unconfirmed = nil
	b.stamp = m.now()
	m.ring.add(b)
	for p, trail := range trails {
		m.record(p, trail)
		m.notify(p, trail)
	}
	m.evict()
}

// trace follows changes along their paths. run must run the tracer, or return why it cannot; the
// trails are nil if it never has. A failed lookup spoils its snapshot, so trace then starts again
// without the table of that lookup.
func (m *matcher) trace(
	ctx context.Context, changes map[*path][]*change, run func(context.Context, *tracer) error,
) (trails map[*path]*trail, err error) {
	limited, cancel := context.WithTimeout(ctx, timing.Lookups.Duration())
	defer cancel()
	m.stalls.dropEnded()
	for {
		t := &tracer{
			schema: m.tables.current(), stalls: &m.stalls, counts: &m.counts,
			lacksOldRow: m.reportOldRows, changes: changes,
		}
		err = run(limited, t)
		if t.trails != nil {
			trails = t.trails
		}
		if t.failed == nil || limited.Err() != nil {
			return trails, err
		}
		m.stalls.add(ctx, t.failed)
	}
}

// reportOldRows advises a full replica identity for a table whose change lacks an old cell. It
// ignores a change that may have come before the index of old rows was loaded.
func (m *matcher) reportOldRows(c *change) {
	name := c.Table.Identity()
	known, needed := m.tables.current().byName[name], m.old.byTable[name]
	if known != nil && known.stored.FullIdentity != "" && needed != nil && needed.wasLoaded(c.batch.begun) {
		m.notes.add(c.batch.begun, oldRowsFinding(name, known.stored.FullIdentity))
	}
}

// record keeps a trail for later subscriptions. Its changes follow those that the path has.
func (m *matcher) record(p *path, t *trail) {
	for hash, changes := range t.hits {
		p.hits[hash] = append(p.hits[hash], changes...)
		for _, c := range changes {
			m.ring.charge(c.batch, hitBytes)
		}
	}
	p.untraced = append(p.untraced, t.untraced...)
}

// notify makes the subscribers due that a trail concerns.
func (m *matcher) notify(p *path, t *trail) {
	for hash, changes := range t.hits {
		for _, sub := range p.subscribers(hash) {
			m.offer(sub, p, changes, dueByKey)
		}
	}
	if t.untraced == nil {
		return
	}
	for hash := range p.waiting {
		for _, sub := range p.subscribers(hash) {
			m.offerUntraced(sub, p, t.untraced)
		}
	}
}

// offer puts a subscription into a due state, if one of some changes on a path concerns it.
func (m *matcher) offer(sub *subscription, p *path, changes []*change, due state) {
	if due <= sub.state {
		return
	}
	if sub.isWatcher {
		if due == dueByKey {
			m.offerWatcher(sub, p, changes)
		}
		return
	}
	if c := sub.meet(p.table(), changes, due); c != nil {
		sub.cause, _ = c.causeOn(p)
		m.move(sub, due)
	}
}

// offerUntraced offers changes that may have any key on a path.
func (m *matcher) offerUntraced(sub *subscription, p *path, changes []*change) {
	m.offer(sub, p, changes, dueWide)
	m.offer(sub, p, changes, dueUnsure)
}

// doubt makes a subscription due that has expired, or may have missed a change. A watcher goes on
// until it expires, since a later change may still be certain.
func (m *matcher) doubt(sub *subscription, now instant) {
	if !sub.isWatcher {
		m.move(sub, dueUnsure)
	} else if sub.expires <= now {
		m.endWatcher(sub, false)
	}
}

func (m *matcher) evict() {
	if m.ring.evict(m.now()) {
		for _, p := range m.index.byID {
			p.forgetBefore(m.ring.floor + 1)
		}
	}
}

// sweep makes the expired subscriptions due, tells pages that they wait for their turn, and frees
// what nobody needs. While changes do not arrive, every ticket is followed by the timer.
func (m *matcher) sweep() {
	now := m.now()
	isBlind := m.Engine.IsStale() || m.unconfirmed != nil
	for sub := range m.open {
		if sub.expires <= now || isBlind && sub.since.add(timedLife) <= now {
			m.doubt(sub, now)
		}
		if sub.state.isDue() && !sub.knowsQueue && sub.dueAt.add(queuedAfter) <= now {
			sub.knowsQueue = true
			sub.tell(wire.TypeQueued)
		}
	}
	m.counts.spread.Store(int64(m.pacer.spread(maps.Keys(m.open), now)))
	m.pacer.sweep(now)
	maps.DeleteFunc(m.doubts, func(_ source.Client, at instant) bool { return at.add(clockLife) <= now })
	m.evict()
	m.index.dropUnused(now)
	m.old.sweep(m.index.byTable, m.tables.updated())
	m.named.sweep(m.index.byTable, nil)
}

func (m *matcher) sendSignals() {
	now := m.now()
	for sub := range m.pacer.ready(now) {
		m.counts.signals.Add(1)
		if sub.state != dueByKey {
			m.counts.wideSignals.Add(1)
		}
		m.Record.noteSignal(sub, now)
		m.move(sub, ended)
		sub.signal(now)
	}
	m.counts.delayed.Store(int64(m.pacer.length))
	m.counts.share.Store(math.Float64bits(m.pacer.share.workers))
	if m.pacer.length > 0 {
		nudge(m.inbox.wake)
	}
}
