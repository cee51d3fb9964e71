package live

import (
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/db/livehooks"
	"github.com/tidewire/tidewire/internal/timing"
	"github.com/tidewire/tidewire/live/feed"
)

// An entry is late for a commit if it has left the commit's [group] because it needs a read. The
// group is settled without it, so nobody waits for the database on behalf of another client. The
// entry's own subscribers can wait, as [livehooks.Commits] describes. Otherwise a row that moves
// between two of their lists would be in neither for a moment.

// lateness is the state of an entry in that respect. The entry's mu guards it.
type lateness struct {
	present *lateSpan // nil unless the entry is late, and is still waited for
	// overdue means that it has taken too long. It is not waited for again until it has caught up.
	overdue bool
}

// lateSpan lasts from the commit for which an entry is late until it has caught up.
type lateSpan struct {
	en *Entry
	// frames is a second group with the number of that commit. It is settled when the entry has
	// left it, and when all groups are settled that the entry has missed meanwhile.
	frames *group
	timer  *time.Timer
	// revokes means that the entry may have missed a revocation. The entry's mu guards it.
	revokes bool

	announced sync.Once
	release   func()
}

// commitHooks returns nil unless a subscriber waits for late entries.
func commitHooks(e *Engine) livehooks.Commits[*Entry, Frame] {
	if hooks := livehooks.Of(&e.opts).Commits; hooks != nil && hooks.Wanted() {
		return hooks
	}
	return nil
}

// missLocked notes that only a read will show a transaction, before the entry leaves its group. tx
// and g may be nil. behind means that the entry was waiting for a read before.
func (l *lateness) missLocked(en *Entry, tx *feed.Tx, g *group, behind bool) {
	if l.present == nil && g != nil && l.mayBeginLocked(en) {
		l.beginLocked(en, g.commit)
		l.present.revokes = behind && en.plan.rules.apply()
	}
	span := l.present
	if span == nil {
		return
	}
	span.revokes = span.revokes || tx != nil && en.plan.rules.mayRevoke(tx, en.held)
	if g != nil {
		span.frames.left.Add(1)
		g.mu.Lock()
		defer g.mu.Unlock()
		g.late = append(g.late, span)
	}
}

func (l *lateness) mayBeginLocked(en *Entry) bool {
	shown := en.ready == nil && en.inUseLocked() && !en.dead.Load() && !en.ident.t.verdictOnly
	return shown && !l.overdue && commitHooks(en.e) != nil && !en.e.outage.active.Load()
}

func (l *lateness) beginLocked(en *Entry, commit uint64) {
	span := &lateSpan{en: en}
	span.frames = &group{e: en.e, commit: commit, span: span}
	span.frames.left.Store(1)
	span.timer = time.AfterFunc(timing.MaxLate.Duration(), span.giveUp)
	l.present = span
}

func (s *lateSpan) giveUp() {
	s.en.mu.Lock()
	defer s.en.mu.Unlock()
	if l := &s.en.late; l.present == s {
		l.endLocked()
		l.overdue = s.en.read.blocked()
	}
}

func (l *lateness) endLocked() {
	if span := l.present; span != nil {
		span.timer.Stop()
		span.frames.leave()
	}
	*l = lateness{}
}

// endIfCaughtUpLocked is called by the entry's worker between its steps. The jobs that have waited
// for the read have no group.
func (l *lateness) endIfCaughtUpLocked(en *Entry) {
	if !en.read.blocked() && (len(en.jobs) == 0 || en.jobs[0].group != nil) {
		l.endLocked()
	}
}

// frameCause says whether a frame may take access away, in which case nobody may wait with it.
type frameCause uint8

const (
	byChange     frameCause = iota // that no rule reads
	byRevocation                   // or by a change that may be one
	byRead                         // which may have found anything, unless the entry knows what it has missed
)

// causeOf is called before a job changes the window.
func causeOf(en *Entry, j job) frameCause {
	if commitHooks(en.e) == nil {
		return byChange
	}
	if j.tx == nil || j.merged {
		return byRead
	}
	en.mu.Lock()
	defer en.mu.Unlock()
	if en.plan.rules.mayRevoke(j.tx, en.held) {
		return byRevocation
	}
	return byChange
}

// publish passes a frame on. If it has no group and the entry is late, it belongs to that span.
func (l *lateness) publish(en *Entry, f Frame, g *group, cause frameCause) {
	f.revokes = cause == byRevocation
	if g == nil && commitHooks(en.e) != nil {
		en.mu.Lock()
		if span := l.present; span != nil {
			g = span.frames
			g.left.Add(1) // The span may end meanwhile.
			defer g.leave()
			f.revokes = f.revokes || span.revokes
		} else if cause == byRead {
			f.revokes = en.plan.rules.apply()
		}
		en.mu.Unlock()
	}
	en.publish(f, g)
}

// announce lets the subscribers wait, unless the read is known to come too late.
func (s *lateSpan) announce(hooks livehooks.Commits[*Entry, Frame]) {
	en := s.en
	en.mu.Lock()
	expected := min(en.read.duty.last, en.read.duty.before)
	if en.read.queued() {
		expected += time.Duration(max(0, en.read.due-en.e.now()))
	}
	hopeless := en.read.phase == readQueued && expected > timing.MaxLate.Duration()
	en.mu.Unlock()
	if hopeless {
		s.release = func() {}
		s.giveUp()
		return
	}
	late := []*Entry{en}
	if shared, isShared := en.outlet.(*sharedResult); isShared {
		late = nil
		for _, v := range shared.list() {
			late = append(late, v.en)
		}
	}
	s.release = hooks.Await(s.frames.commit, late)
}

// outdatedEntry is one whose inner rows the present transaction has changed.
type outdatedEntry struct {
	en     *Entry
	behind bool // it was waiting for a read before
}

// noteOutdatedLocked is called before a transaction outdates an entry, which may get no job.
func (d *dependents) noteOutdatedLocked(en *Entry) {
	if commitHooks(en.e) == nil {
		return
	}
	en.mu.Lock()
	defer en.mu.Unlock()
	d.outdated = append(d.outdated, outdatedEntry{en, en.read.blocked()})
}

// missOutdatedLocked makes the outdated entries late. Each has a place in the group.
func (d *dependents) missOutdatedLocked(tx *feed.Tx, g *group) {
	for _, o := range d.outdated {
		o.en.mu.Lock()
		o.en.late.missLocked(o.en, tx, g, o.behind)
		o.en.mu.Unlock()
		g.leave()
	}
	d.outdated = nil
}
