package live

import (
	"slices"
	"sync"
	"sync/atomic"
)

// group is the entries that one transaction concerns, if there are several. Its number lets a
// client that shows two of them show the transaction in both at once ([Options.Settled]).
//
// An entry leaves the group when it has applied the transaction, or will not apply it, because the
// transaction was in what it has read, or because the entry has ended or waits for a read. A job
// with a group is therefore always on its way through the workers, and a group never waits for the
// database. A nil group is none.
type group struct {
	e      *Engine
	commit uint64
	left   atomic.Int32 // the number of entries that have not left yet
	span   *lateSpan    // nil unless it is the group of that span

	mu      sync.Mutex  // guards below
	entries []*Entry    // those that have published a frame
	shared  []*Entry    // those that have passed a version on to their viewers
	late    []*lateSpan // of those that have left it for a read
}

// newGroup returns nil if the transaction concerns a single entry. The feed's goroutine calls it.
func (e *Engine) newGroup(entries int) *group {
	if entries < 2 || e.opts.Settled == nil {
		return nil
	}
	return e.openGroup(entries)
}

func (e *Engine) openGroup(entries int) *group {
	commit := e.commits.Add(1)
	g := &group{e: e, commit: commit, entries: make([]*Entry, 0, min(entries, 16))}
	g.left.Store(int32(entries))
	e.departures.groupOpened(commit)
	return g
}

func (g *group) number() uint64 {
	if g == nil {
		return 0
	}
	return g.commit
}

// published notes that an entry has published a frame. It comes before the entry's leave.
func (g *group) published(en *Entry) {
	if g != nil {
		en.addUnsettled(1)
		g.mu.Lock()
		g.entries = append(g.entries, en)
		g.mu.Unlock()
	}
}

// forwarded is [group.published] for a shared entry, whose frames are those of its viewers.
func (g *group) forwarded(en *Entry) {
	if g != nil {
		en.addUnsettled(1)
		g.mu.Lock()
		g.shared = append(g.shared, en)
		g.mu.Unlock()
	}
}

// leave is called once for each entry. The caller may hold the entry's mu, so a worker calls
// [Options.Settled] later.
func (g *group) leave() {
	if g == nil {
		return
	}
	left := g.left.Add(-1)
	switch {
	case left != 0:
	case g.span != nil || len(g.entries)+len(g.shared)+len(g.late) > 0:
		g.e.workers.settle(g)
	default:
		g.e.departures.groupSettled()
	}
}

func (g *group) tell() {
	switch hooks := g.e.opts.Commits; {
	case g.span != nil:
		hooks.SettledLate(g.commit, g.entries)
		g.span.release()
	case len(g.late) > 0:
		for _, span := range g.late {
			span.announced.Do(func() { span.announce(hooks) })
		}
		hooks.SettledExceptLate(g.commit, g.entries)
		for _, span := range g.late {
			span.frames.leave()
		}
	case len(g.entries) > 0:
		g.e.opts.Settled(g.commit, slices.Clone(g.entries))
	}
	for _, entries := range [][]*Entry{g.entries, g.shared} {
		for _, en := range entries {
			en.addUnsettled(-1)
		}
	}
	g.e.departures.groupSettled()
}

// leaveLocked takes the entry's jobs out of their groups. The caller holds the entry's mu.
func (en *Entry) leaveLocked() {
	for i := range en.jobs {
		en.late.missLocked(en, en.jobs[i], true)
		en.jobs[i].group.leave()
		en.jobs[i].group = nil
	}
}
