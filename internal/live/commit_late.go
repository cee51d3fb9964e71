package live

import (
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/base/timing"
	"github.com/tidewire/tidewire/internal/db/feed"
)

// An entry is late for a commit if it has left the commit's [group] because it needs a read. The
// group is settled without it, so nobody waits for the database on behalf of another client. The
// entry's own subscribers can wait, as [Commits] describes. Otherwise a row that moves
// between two of their lists would be in neither for a moment.

// lateness is the state of an entry in that respect. The entry's mu guards it.
type lateness struct {
	present *lateSpan // nil unless the entry is late, and is still waited for
	// overdue means that it has taken too long. It is not waited for again until it has caught up.
	overdue bool
	// testified means that its rows have served a [witness]. They may have done so for a later
	// commit than the one that it is about to miss.
	testified bool
	// These describe the last frame that had a commit, behind which a client holds the entry's
	// later frames. Only the entry's worker uses them, without the lock.
	lastMillis uint32
	lastCommit uint64

	missed *backlog // nil while it is caught up
	alarm  *alarm   // nil unless the entry's worker has one to raise
}

// clockMillis is the engine's clock in few bytes. It wraps, so only differences have a meaning.
func clockMillis(e *Engine) uint32 { return uint32(time.Duration(e.now()).Milliseconds()) }

// alarm ends the waits for earlier commits when an entry misses a possible revocation. The revoked
// row may be on its way to this entry, and then no frame would say that a client still shows it.
type alarm struct {
	risk   risk
	latest uint64 // the last of those commits
}

// lateSpan lasts from the commit for which an entry is late until it has caught up.
type lateSpan struct {
	en *Entry
	// frames is a second group with the number of that commit. It is settled when the entry has
	// left it, and when all groups are settled that the entry has missed meanwhile.
	frames *group
	timer  *time.Timer

	announced sync.Once
	release   func()
}

// commitHooks returns nil unless a subscriber waits for late entries.
func commitHooks(e *Engine) Commits {
	if hooks := e.opts.Commits; hooks != nil && hooks.Wanted() {
		return hooks
	}
	return nil
}

// missLocked notes that only a read will show a job, before the entry leaves its group. behind
// means that the entry was waiting for a read before.
func (l *lateness) missLocked(en *Entry, j job, behind bool) {
	g := j.group
	if l.present == nil && g != nil && l.mayBeginLocked(en) {
		l.beginLocked(en, g.commit)
	}
	if assessesRisks(en) && en.plan.rules.apply() {
		l.assessLocked(en, j, behind)
	}
	span := l.present
	if span == nil {
		return
	}
	if g != nil {
		span.frames.left.Add(1)
		g.mu.Lock()
		defer g.mu.Unlock()
		g.late = append(g.late, span)
	}
}

func (l *lateness) assessLocked(en *Entry, j job, behind bool) {
	if l.missed == nil {
		l.missed = &backlog{}
		if behind {
			l.missed.risk = en.plan.rules.anyRisk()
		}
	}
	if j.tx == nil || j.merged { // The parts of a merged job were assessed when they began to wait.
		return
	}
	added := l.missed.add(en, j)
	if added.exists() {
		reconsiderLeadLocked(en)
	}
	// The includes that a client shows are followed by their own result, or by [departures].
	if added.scope == includedRows {
		added.scope = movedRows
	}
	latest := en.e.commits.Load()
	if g := j.group; g != nil && (!l.testified || latest == g.commit) {
		latest = g.commit - 1
	}
	l.alarmLocked(en, added, latest)
}

// alarmLocked has the entry's worker end the waits for the commits up to the latest.
func (l *lateness) alarmLocked(en *Entry, r risk, latest uint64) {
	if !r.exists() || commitHooks(en.e) == nil || !en.inUseLocked() || en.dead.Load() {
		return
	}
	if l.alarm == nil {
		l.alarm = &alarm{}
	}
	l.alarm.risk.add(r)
	l.alarm.latest = max(l.alarm.latest, latest)
	en.e.workers.scheduleLocked(en)
}

// missUnknownLocked notes that the next read may find a revocation that no transaction announces.
func (l *lateness) missUnknownLocked(en *Entry) {
	if l.missed == nil {
		l.missed = &backlog{}
	}
	l.missed.risk = en.plan.rules.anyRisk()
	reconsiderLeadLocked(en)
	if assessesRisks(en) && en.ready == nil {
		l.alarmLocked(en, l.missed.risk, en.e.commits.Load())
	}
}

func (l *lateness) takeAlarmLocked() *alarm {
	a := l.alarm
	l.alarm = nil
	return a
}

func (a *alarm) raise(en *Entry) {
	for _, result := range subscribedThrough(en) {
		en.e.opts.Commits.Revoked(revocationOf(result, a.risk, a.latest))
	}
}

// subscribedThrough returns the viewers of a shared entry, or else the entry itself.
func subscribedThrough(en *Entry) (all []*Entry) {
	shared, isShared := en.outlet.(*sharedResult)
	if !isShared {
		return []*Entry{en}
	}
	for _, v := range shared.list() {
		all = append(all, v.en)
	}
	return all
}

func (l *lateness) mayBeginLocked(en *Entry) bool {
	shown := en.ready == nil && en.inUseLocked() && !en.dead.Load() && !en.ident.t.verdictOnly
	return shown && !l.overdue && commitHooks(en.e) != nil && !en.e.outage.active.Load()
}

func (l *lateness) beginLocked(en *Entry, commit uint64) {
	span := &lateSpan{en: en}
	span.frames = &group{e: en.e, commit: commit, span: span}
	span.frames.left.Store(1)
	en.e.departures.groupOpened(commit)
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
	l.present = nil
	l.overdue = false
}

// endIfCaughtUpLocked is called by the entry's worker between its steps. The jobs that have waited
// for the read have no group.
func (l *lateness) endIfCaughtUpLocked(en *Entry) {
	if !en.read.blocked() && (len(en.jobs) == 0 || en.jobs[0].group != nil) {
		l.endLocked()
		l.missed = nil
	}
}

// publish passes a frame on. If it has no group and the entry is late, it belongs to that span.
func (l *lateness) publish(en *Entry, f Frame, g *group, r risk) {
	if r.exists() {
		f.risk = new(r)
	}
	if g == nil && commitHooks(en.e) != nil {
		en.mu.Lock()
		if span := l.present; span != nil {
			g = span.frames
			g.left.Add(1) // The span may end meanwhile.
			defer g.leave()
		}
		en.mu.Unlock()
	}
	if g != nil {
		l.lastCommit = max(l.lastCommit, g.commit)
		l.lastMillis = clockMillis(en.e)
	}
	en.publish(f, g)
}

// announce lets the subscribers wait, unless the read is known to come too late.
func (s *lateSpan) announce(hooks Commits) {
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
	s.release = hooks.Await(s.frames.commit, subscribedThrough(en))
}

// outdatedEntry is one whose inner rows the present transaction has changed.
type outdatedEntry struct {
	en     *Entry
	behind bool // it was waiting for a read before
}

// noteOutdatedLocked is called before a transaction outdates an entry, which may get no job.
func (d *dependents) noteOutdatedLocked(en *Entry) {
	if !assessesRisks(en) {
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
		o.en.late.missLocked(o.en, job{tx: tx, hit: hit{kind: hitReread}, group: g}, o.behind)
		o.en.mu.Unlock()
		g.leave()
	}
	d.outdated = nil
}
