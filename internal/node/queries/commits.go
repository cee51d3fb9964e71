package queries

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/node/protocol/dialect"
	"github.com/tidewire/tidewire/internal/node/source"
	"github.com/tidewire/tidewire/wire"
)

// commits tells clients with several live queries when a commit is complete, so that they show it
// in all of them at once. It implements [live.Commits]. A client waits only for its own late
// results, and only if it has asked for that.
type commits struct {
	queries  *Queries
	together atomic.Int64  // the subscriptions that have asked
	waits    atomic.Uint64 // numbers the calls of Await
}

// maxUnsettled bounds the commits that wait for the late results of one client.
const maxUnsettled = 32

// settling is the commits of one client that wait for its late results.
type settling struct {
	mu        sync.Mutex        // guards below, and is held while the client is told
	awaited   map[uint64]uint64 // the commit of each call of Await that has not been released
	unsettled []uint64          // of which the client has been sent frames
	// catchingUp are those of late results that may publish further frames.
	catchingUp map[uint64]bool
	revokedAt  uint64 // no commit up to this one waits
}

func (c *commits) Wanted() bool { return c.together.Load() > 0 }

// eachClient calls f once for each client that subscribes to some of the entries and to more than
// one query. It holds the lock of the client's settling.
func (c *commits) eachClient(entries []*live.Entry, f func(source.Client, *lists)) {
	qs := c.queries
	qs.mu.RLock()
	several := qs.several
	qs.mu.RUnlock()
	if several == 0 {
		return
	}
	seen := make(map[*hub.Conn]bool, len(entries))
	for _, e := range entries {
		qs.Hub.Positions(Prefix+e.ID(), func(conn *hub.Conn, _ hub.Position) {
			cl, ok := conn.Handler().(source.Client)
			if !ok || seen[conn] {
				return
			}
			seen[conn] = true
			if l := qs.listsOf(cl); l.size() > 1 {
				l.settling.mu.Lock()
				defer l.settling.mu.Unlock()
				f(cl, l)
			}
		})
	}
}

// tell skips a slow client. That waits no longer than it may, and soon gets by replay what it has
// no room for.
func (c *commits) tell(cl source.Client, settled []byte) {
	if messages, bytes := cl.Conn().Kept(); messages < c.queries.QueueMessages/2 && bytes < c.queries.MaxMessage/2 {
		cl.Say(dialect.Raw(settled))
	}
}

// flushLocked settles the newest commit first. A client shows none behind an unsettled one, so it
// shows them all with the last.
func (c *commits) flushLocked(cl source.Client, s *settling) {
	slices.Sort(s.unsettled)
	for _, commit := range slices.Backward(s.unsettled) {
		c.tell(cl, wire.Settled(commit))
	}
	s.unsettled = nil
}

func (c *commits) flushIfDueLocked(cl source.Client, s *settling) {
	if len(s.awaited) == 0 || len(s.unsettled) >= maxUnsettled {
		c.flushLocked(cl, s)
	}
}

func (s *settling) addLocked(commit uint64) {
	if !slices.Contains(s.unsettled, commit) {
		s.unsettled = append(s.unsettled, commit)
	}
}

// settle is [live.Options.Settled].
func (c *commits) settle(commit uint64, published []*live.Entry) {
	settled := wire.Settled(commit)
	c.eachClient(published, func(cl source.Client, _ *lists) { c.tell(cl, settled) })
}

func (c *commits) SettledExceptLate(commit uint64, published []*live.Entry) {
	c.eachClient(published, func(cl source.Client, l *lists) {
		if commit <= l.settling.revokedAt {
			c.tell(cl, wire.Settled(commit))
			return
		}
		l.settling.addLocked(commit)
		c.flushIfDueLocked(cl, &l.settling)
	})
}

func (c *commits) ShownWith(results []*live.Entry) (all []*live.Entry) {
	c.eachClient(results, func(_ source.Client, l *lists) {
		for _, s := range l.all() {
			if e := s.held(); e != nil && s.together && !s.spare.Load() {
				all = append(all, e)
			}
		}
	})
	return all
}

func (c *commits) Await(commit uint64, late []*live.Entry) (release func()) {
	wait := c.waits.Add(1)
	waiting := map[source.Client]*settling{}
	isLate := make(map[*live.Entry]bool, len(late))
	for _, e := range late {
		isLate[e] = true
	}
	c.eachClient(late, func(cl source.Client, l *lists) {
		s := &l.settling
		isAwaited := func(sub *subscription) bool { return sub.together && !sub.spare.Load() && isLate[sub.held()] }
		if commit <= s.revokedAt || !slices.ContainsFunc(l.all(), isAwaited) {
			return
		}
		if s.awaited == nil {
			s.awaited = map[uint64]uint64{}
		}
		s.awaited[wait] = commit
		waiting[cl] = s
	})
	return func() {
		for cl, s := range waiting {
			s.mu.Lock()
			delete(s.awaited, wait)
			c.flushIfDueLocked(cl, s)
			s.mu.Unlock()
		}
	}
}

func (c *commits) PublishLate(e *live.Entry, f live.Frame) {
	c.queries.publishFor(maskTogether, e, f)
	c.eachClient([]*live.Entry{e}, func(_ source.Client, l *lists) {
		if slices.ContainsFunc(l.all(), func(s *subscription) bool { return s.together }) {
			// A commit stays behind if the client leaves its result meanwhile.
			if l.settling.catchingUp == nil || len(l.settling.catchingUp) > maxUnsettled {
				l.settling.catchingUp = map[uint64]bool{}
			}
			l.settling.catchingUp[f.Commit] = true
		}
	})
	f.Commit = 0 // The others have been told that it is settled.
	c.queries.publishFor(maskPlain|maskEdits, e, f)
}

func (c *commits) SettledLate(commit uint64, published []*live.Entry) {
	c.eachClient(published, func(cl source.Client, l *lists) {
		if s := &l.settling; s.catchingUp[commit] {
			delete(s.catchingUp, commit)
			s.addLocked(commit)
			c.flushIfDueLocked(cl, s)
		}
	})
}

func (c *commits) Revoked(r live.Revocation) {
	doubtful := map[source.Client]*lists{}
	c.eachClient([]*live.Entry{r.Result}, func(cl source.Client, l *lists) {
		if r.RefutedBy == nil {
			c.stopWaitingLocked(cl, &l.settling, r.Latest)
		} else if r.Latest > l.settling.revokedAt || l.settling.holdsLocked(r.Latest) {
			doubtful[cl] = l
		}
	})
	for cl, l := range doubtful {
		if !r.RefutedBy(l.shownTogether()) {
			l.settling.mu.Lock()
			c.stopWaitingLocked(cl, &l.settling, r.Latest)
			l.settling.mu.Unlock()
		}
	}
}

// shownTogether returns the entries of the subscriptions that wait for late results.
func (l *lists) shownTogether() (entries []*live.Entry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.subs {
		if s.together && s.entry != nil {
			entries = append(entries, s.entry)
		}
	}
	return entries
}

// holdsLocked reports whether a commit up to the latest waits.
func (s *settling) holdsLocked(latest uint64) bool {
	waiting := slices.Concat(s.unsettled, slices.Collect(maps.Values(s.awaited)), slices.Collect(maps.Keys(s.catchingUp)))
	return len(waiting) > 0 && slices.Min(waiting) <= latest
}

// stopWaitingLocked lets no commit up to the latest wait. If one does, later ones are settled too.
func (c *commits) stopWaitingLocked(cl source.Client, s *settling, latest uint64) {
	s.revokedAt = max(s.revokedAt, latest)
	if !s.holdsLocked(latest) {
		return
	}
	s.awaited = nil
	for commit := range s.catchingUp {
		s.addLocked(commit)
	}
	s.catchingUp = nil
	c.flushLocked(cl, s)
}
