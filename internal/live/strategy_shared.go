package live

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/window"
	"github.com/tidewire/tidewire/internal/query"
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
	split *query.Split
	plan  *plan // of the shared entries
	// gateTables are those that a gate and its checks read.
	gateTables []*row.Table
	// closed is what a closed gate shows.
	closed *entryWindow

	mu        sync.Mutex    // guards below
	lastReady chan struct{} // of the viewer that was made last
	nextGates int64         // when the last group of first reads is due, on the engine's clock
}

// gatherTime is the least time between two groups of first reads while clients crowd in. A snapshot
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

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// newSharing returns nil if actors gain nothing by gates.
func newSharing(p *plan) *sharing {
	if p.t.policy != nil || p.delegation != nil {
		return nil
	}
	split := p.q.Split()
	if split == nil {
		return nil
	}
	// A template of their own gives the shared entries their own line among the reads.
	tp := &template{service: p.t.service, def: p.t.def, table: p.t.table, generation: p.t.generation, cost: p.t.cost, use: p.t.use, whole: p.t}
	shared := newPlan(tp, p.table, split.Shared)
	shared.catalog = p.catalog
	shared.rules = p.rules
	if split.Shared.Aggregation() == nil {
		shared.kind = dependentPlan
	}
	var none []*window.Image
	if split.Empty != nil {
		none = append(none, window.NewImage(p.q, split.Empty))
	}
	closed := newWindow(p.q, none, true, nil)
	closed.borrowed = true
	tables := split.Gate.InnerTables()
	for _, check := range split.Checks {
		if check != nil {
			tables = append(tables, check.InnerTables()...)
		}
	}
	return &sharing{split: split, plan: shared, gateTables: tables, closed: closed}
}

// isShared reports whether the template is that of shared entries.
func (tp *template) isShared() bool { return tp.whole != nil }

// sharedResult is a shared entry with its viewers. It is the [outlet] of that entry.
type sharedResult struct {
	en      *Entry
	whole   *query.Query // of the viewers
	checked bool         // the viewers have checks
	inUse   atomic.Int32 // the viewers that somebody holds
	// latest is the entry's last version. It is nil before the first read.
	latest atomic.Pointer[sharedVersion]

	mu      sync.Mutex           // guards below; taken after the engine's mu
	viewers map[*viewer]struct{} // changed with the engine's mu held too
}

// sharedVersion is one state of a shared entry. It is immutable.
type sharedVersion struct {
	of *sharedResult
	// seq counts the states. Several have the same version if they differ only in what checks read.
	seq      uint64
	version  uint64
	win      *entryWindow // has the shown rows alone
	checked  *checkedRows // nil unless the viewers have checks
	maxBytes int          // of a row
	// undecided is that of the entry's [history].
	undecided bool
}

// follows reports whether the version is the next after another, which may be nil.
func (v *sharedVersion) follows(previous *sharedVersion) bool {
	return previous != nil && previous.of == v.of && previous.seq+1 == v.seq
}

// versionOf returns the present state of an entry's own window, for viewers of a query.
func versionOf(en *Entry, whole *query.Query) *sharedVersion {
	shown := &entryWindow{Window: en.win.ShownAs(whole), borrowed: true}
	return &sharedVersion{version: en.version, win: shown, maxBytes: en.e.opts.MaxEntryBytes, undecided: en.undecided}
}

func (s *sharedResult) list() []*viewer {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.AppendSeq(make([]*viewer, 0, len(s.viewers)), maps.Keys(s.viewers))
}

// joinShared adds a viewer to the shared result for its input, which it makes if there is none. The
// caller later calls [sharedResult.leave].
func (e *Engine) joinShared(v *viewer, p *plan) (*sharedResult, error) {
	text, err := query.OnlyParams(v.en.ident.text, p.sharing.split.SharedParams)
	if err != nil {
		return nil, err
	}
	id := ident{t: p.sharing.plan.t, text: text}
	e.mu.Lock()
	s, existed := e.shared[id]
	if !existed {
		s, err = e.newSharedLocked(id, p)
	}
	if err == nil {
		s.mu.Lock()
		s.viewers[v] = struct{}{}
		s.mu.Unlock()
	}
	e.mu.Unlock()
	if err == nil && !existed {
		e.file(s.en, 0, func(t *table) bool { return t.plans[p.t] == p })
	}
	return s, err
}

func (e *Engine) newSharedLocked(id ident, whole *plan) (*sharedResult, error) {
	p := whole.sharing.plan
	bound, err := p.q.BindShared(query.Input{Text: id.text})
	if err != nil {
		return nil, fmt.Errorf("binding the shared result: %w", err)
	}
	en := e.newEntry(id, p, bound)
	s := &sharedResult{en: en, whole: whole.q, checked: whole.sharing.split.Checks != nil, viewers: map[*viewer]struct{}{}}
	en.id = sharedID
	en.read.released = true
	en.outlet = s
	e.shared[id] = s
	return s, nil
}

// leave removes a viewer, and ends the entry with the last one.
func (s *sharedResult) leave(v *viewer) {
	e := s.en.e
	e.mu.Lock()
	s.mu.Lock()
	delete(s.viewers, v)
	last := len(s.viewers) == 0 && !s.en.dead.Load()
	s.mu.Unlock()
	if last {
		e.forgetLocked(s.en)
	}
	e.mu.Unlock()
	if last {
		s.en.bury(nil)
	}
}

func (s *sharedResult) watched() bool { return s.inUse.Load() > 0 }

// publish gives the viewers the entry's present version. Only the entry's worker calls it.
func (s *sharedResult) publish(en *Entry, f Frame, g *group) {
	next := versionOf(en, s.whole)
	next.of = s
	var previousRows *checkedRows
	if previous := s.latest.Load(); previous != nil {
		next.seq = previous.seq + 1
		previousRows = previous.checked
	}
	if s.checked {
		next.checked = checkedRowsOf(en.win, previousRows)
	}
	s.latest.Store(next)
	for _, v := range s.list() {
		v.follow(next, f, g)
	}
	g.forwarded(en)
}

// keep tells viewers with checks, because a hidden column or a spare row may decide what they see.
func (s *sharedResult) keep(en *Entry, g *group) {
	if s.checked {
		s.publish(en, Frame{}, g)
	}
}

// restart lets each viewer work out its own frame.
func (s *sharedResult) restart(en *Entry, _ bool) { s.publish(en, Frame{}, nil) }

// fail does not give the viewers the error, which may stem from rows that were written after their
// gates closed. Each reads its own result instead, and fails if that does.
func (s *sharedResult) fail(en *Entry, err error) {
	alone := 1
	switch {
	case errors.Is(err, errReplanned):
		alone = 0
	case s.checked: // The cause is probably in rows that the checks hide, and so will last.
		alone = undecidableReads
	}
	for _, v := range s.list() {
		v.en.mu.Lock()
		v.alone = max(v.alone, alone)
		v.en.rereadLocked()
		v.en.mu.Unlock()
	}
	en.bury(err) // Its marks end only now, so those of the viewers wait for their reads.
}

// everyEntryLocked returns the entries together with the shared ones. The caller holds mu.
func (e *Engine) everyEntryLocked() []*Entry {
	all := slices.Collect(maps.Values(e.entries))
	for _, s := range e.shared {
		all = append(all, s.en)
	}
	return all
}

// wake queues the read that a shared entry has deferred for lack of users.
func (s *sharedResult) wake() {
	en := s.en
	en.mu.Lock()
	defer en.mu.Unlock()
	if en.read.phase == readDeferred {
		en.wakeLocked()
	}
}
