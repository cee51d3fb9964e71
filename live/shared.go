package live

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/live/internal/plans"
	"github.com/tidewire/tidewire/live/query"
)

// A shared entry is the result of a query without the rules that gates decide. It has no id on the
// wire and no holders, only viewers: the entries of the [gated] strategy whose gates are open. It
// ends with its last viewer.
//
// Its strategy is always one that shows a read only after the feed has passed its snapshot. So
// every commit that it shows has reached the gates before.

// sharedID stands in the frames of a shared entry, where each viewer puts its own id.
const sharedID = "shared"

// sharing is what the viewers of one plan have in common.
type sharing struct {
	split *plans.Split[query.Query]
	plan  *plan // of the shared entries
	// closed is what a closed gate shows.
	closed *window

	mu        sync.Mutex    // guards below
	lastReady chan struct{} // of the viewer that was made last
	nextGates int64         // when the last group of first reads is due, on the engine's clock
}

// gatherTime is the least time between two groups of first reads while viewers crowd in. A snapshot
// costs many times more than a gate, so reading each gate at once would take most of the CPU.
const gatherTime = 20 * time.Millisecond

// firstReadAt returns when a new viewer's gate is read. That is now, unless the viewer before it is
// still waiting too.
func (s *sharing) firstReadAt(now int64, ready chan struct{}) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	previous := s.lastReady
	s.lastReady = ready
	switch {
	case previous == nil || isClosed(previous):
		s.nextGates = now
	case s.nextGates <= now:
		s.nextGates = max(now, s.nextGates+int64(gatherTime))
	}
	return s.nextGates
}

func isClosed(c chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// newSharing returns nil if actors gain nothing by gates. The caller holds the table's mu.
func newSharing(p *plan) *sharing {
	if p.t.policy != nil || p.delegation != nil {
		return nil
	}
	split := plans.Of(p.q).Split()
	if split == nil {
		return nil
	}
	// A template of their own gives the shared entries their own line among the reads.
	tp := &template{def: p.t.def, table: p.t.table, generation: p.t.generation, cost: p.t.cost, use: p.t.use, whole: p.t}
	shared := newPlan(tp, p.table, split.Shared)
	shared.catalog = p.catalog
	if split.Shared.Aggregation() == nil {
		shared.strategy = dependent{}
	}
	var none []*image
	if split.Empty != nil {
		none = append(none, newImage(p.q, split.Empty))
	}
	closed := newWindow(p.q, none, true, nil)
	closed.borrowed = true
	return &sharing{split: split, plan: shared, closed: closed}
}

// audience is the viewers of a shared entry.
type audience struct {
	whole *query.Query // of the viewers
	inUse atomic.Int32 // the viewers that somebody holds
	// latest is the entry's last version. It is nil before the first read.
	latest atomic.Pointer[sharedVersion]

	mu      sync.Mutex // guards below; taken after the engine's mu
	viewers map[*Entry]struct{}
}

// sharedVersion is one version of a shared entry. It is immutable.
type sharedVersion struct {
	entry   *Entry
	version uint64
	win     *window // has the shown rows alone
	// undecided is that of the entry's [history].
	undecided bool
}

func (a *audience) list() []*Entry {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.AppendSeq(make([]*Entry, 0, len(a.viewers)), maps.Keys(a.viewers))
}

// joinShared adds a viewer to the shared entry for its input, which it makes if there is none. The
// caller later passes the result to [Entry.leaveShared].
func (e *Engine) joinShared(viewer *Entry, p *plan) (*Entry, error) {
	s := p.sharing
	text, err := plans.Only(viewer.ident.text, s.split.SharedParams)
	if err != nil {
		return nil, err
	}
	id := ident{t: s.plan.t, text: text}
	e.mu.Lock()
	en, existed := e.shared[id]
	if !existed {
		en, err = e.newSharedLocked(id, p)
	}
	if err == nil {
		en.audience.mu.Lock()
		en.audience.viewers[viewer] = struct{}{}
		en.audience.mu.Unlock()
	}
	e.mu.Unlock()
	if err == nil && !existed {
		e.file(en, 0, func(t *table) bool { return t.plans[p.t] == p })
	}
	return en, err
}

func (e *Engine) newSharedLocked(id ident, whole *plan) (*Entry, error) {
	p := whole.sharing.plan
	bound, err := p.q.Bind(query.Input{Text: id.text})
	if err != nil {
		return nil, fmt.Errorf("binding the shared result: %w", err)
	}
	en := e.newEntry(id, p, bound)
	en.id = sharedID
	en.read.released = true
	en.audience = &audience{whole: whole.q, viewers: map[*Entry]struct{}{}}
	e.shared[id] = en
	return en, nil
}

// leaveShared removes a viewer from a shared entry, which may be nil.
func (en *Entry) leaveShared(viewer *Entry) {
	if en == nil {
		return
	}
	e, a := en.e, en.audience
	e.mu.Lock()
	a.mu.Lock()
	delete(a.viewers, viewer)
	last := len(a.viewers) == 0 && !en.dead.Load()
	a.mu.Unlock()
	if last {
		e.forgetLocked(en)
	}
	e.mu.Unlock()
	if last {
		en.bury(nil)
	}
}

// forward gives the viewers of a shared entry its present version. f leads there, and g is the
// group of its transaction. Only the entry's worker calls it.
func (en *Entry) forward(f Frame, g *group) {
	w := en.win
	shown := &window{
		q: en.audience.whole, borrowed: true, limit: w.limit, slots: slices.Clone(w.slots[:w.shown()]),
		complete: w.limit == 0 || len(w.slots) < w.limit, sum: w.sum,
	}
	next := &sharedVersion{entry: en, version: en.version, win: shown, undecided: en.undecided}
	en.audience.latest.Store(next)
	for _, viewer := range en.audience.list() {
		viewer.follow(next, f, g)
	}
}

// dismissViewers tells the viewers of a shared entry that it has failed. They do not get its error,
// which may stem from rows that were written after their gates closed. Each reads its own result
// instead, and fails if that does.
func (en *Entry) dismissViewers(err error) {
	for _, viewer := range en.audience.list() {
		viewer.mu.Lock()
		if !errors.Is(err, errReplanned) {
			viewer.viewer.alone = max(viewer.viewer.alone, 1)
		}
		viewer.rereadLocked()
		viewer.mu.Unlock()
	}
}

// everyEntryLocked returns the entries together with the shared ones. The caller holds mu.
func (e *Engine) everyEntryLocked() []*Entry {
	return slices.AppendSeq(slices.Collect(maps.Values(e.entries)), maps.Values(e.shared))
}

// wakeShared queues the read that a shared entry has deferred for lack of users.
func (en *Entry) wakeShared() {
	en.mu.Lock()
	defer en.mu.Unlock()
	if en.read.phase == readDeferred {
		en.wakeLocked()
	}
}
