package live

import (
	"context"
	"sync"

	"github.com/tidewire/tidewire/internal/live/gate"
	"github.com/tidewire/tidewire/internal/live/nest"
	"github.com/tidewire/tidewire/internal/query"
)

// viewer is what the [gated] strategy keeps for an entry.
type viewer struct {
	en    *Entry
	inner *dependent // has the gate

	// publishing is held from a change of the window until its frame is published, because the
	// workers of the viewer and of the shared entry both do that. It is the outermost lock.
	publishing sync.Mutex
	// shows is what the viewer has last taken from its shared entry, or else the zero value. Unless
	// it is lacking, or rows were revoked since, its window is the entry's. Guarded by publishing.
	shows view
	// revoking are the checks of an outdated gate, on their way from revokeLocked to showRevoked.
	// Only the entry's worker uses them.
	revoking []*query.Sets

	// Guarded by the entry's mu.
	shared    *sharedResult // that has it as a viewer, or nil
	following bool          // the gate is open and decided, so it takes the shared entry's versions
	counted   *sharedResult // in whose inUse it is counted, or nil
	alone     int           // how many of the next reads read the whole result
	wide      int           // how many of the next gates do without proofs
	overtaken int
	// lastMark waits for behind, a mark of the shared entry, and then for the gate.
	lastMark, behind *Mark
}

// setShared notes the shared result that the viewer has joined, or nil, and leaves the last one.
func (v *viewer) setShared(next *sharedResult) {
	en := v.en
	en.mu.Lock()
	previous := v.shared
	if en.dead.Load() && next != nil { // it has left the previous one when it ended
		previous, next = next, previous
	}
	v.shared = next
	v.following = v.following && next == previous
	v.countLocked()
	en.mu.Unlock()
	if previous != nil && previous != next {
		previous.leave(v)
	}
}

// countLocked keeps a shared result in use for as long as one of its viewers is.
func (v *viewer) countLocked() {
	if v.counted != nil {
		v.counted.inUse.Add(-1)
		v.counted = nil
	}
	if v.shared != nil && !v.en.read.released {
		v.counted = v.shared
		v.counted.inUse.Add(1)
	}
}

// joinedShared returns the shared result that the viewer has joined, or nil.
func (v *viewer) joinedShared() *sharedResult {
	v.en.mu.Lock()
	defer v.en.mu.Unlock()
	return v.shared
}

func (v *viewer) readAlone(reads int) {
	v.en.mu.Lock()
	defer v.en.mu.Unlock()
	v.alone = max(v.alone, reads)
}

// finishGate gives a viewer the verdict of a gate that has joined the feed. For an open gate it
// first waits, in the background, until the shared entry shows everything up to that point.
func (v *viewer) finishGate(ctx context.Context, rd *reading) {
	e := v.en.e
	if *rd.res.verdict == gate.Closed {
		e.reads.finish(rd, nil)
		return
	}
	shared, err := e.joinShared(v, rd.plan)
	if err != nil {
		v.readAlone(1)
		e.reads.finish(rd, errOthers)
		return
	}
	v.setShared(shared)
	shared.wake()
	mark := shared.en.Mark()
	await := func() {
		select {
		case <-mark.done:
			if mark.err == nil {
				e.reads.finish(rd, nil)
				return
			}
		case <-e.outageBegun():
		case <-ctx.Done():
		}
		e.reads.finish(rd, errOthers)
	}
	if isClosed(mark.done) {
		await()
	} else {
		e.dependents.waiting.Go(await)
	}
}

// admit makes a viewer follow its shared entry, and returns the view to begin with. If the gate was
// outdated since it was read, or if the checks cannot decide, admit ends the read without a result.
func (v *viewer) admit(res *result) (first view, ok bool) {
	en := v.en
	if shared := v.joinedShared(); shared != nil {
		// The version is taken before the gate is checked, so the gate has seen all its commits.
		if latest := shared.latest.Load(); latest != nil {
			first = newView(latest, nest.Rules{Exact: res.checks})
		}
	}
	en.mu.Lock()
	defer en.mu.Unlock()
	switch {
	case first.lacking():
		v.fallBackLocked(first)
	case first.of != nil && !en.read.blocked():
		v.following = true
		v.overtaken = 0
		v.inner.cancelRevocationLocked()
		return first, true
	default:
		v.overtaken++
	}
	if v.overtaken >= maxOvertaken {
		v.alone = max(v.alone, 1)
	}
	en.abortReadLocked(res)
	return view{}, false
}

// follow shows the next version of the shared entry, if the gate is open and has decided it. f
// leads there from the shared entry's last version, and g is the group of its transaction.
func (v *viewer) follow(version *sharedVersion, f Frame, g *group) {
	en := v.en
	v.publishing.Lock()
	defer v.publishing.Unlock()
	en.mu.Lock()
	follows := v.following && v.shared == version.of && !en.read.blocked()
	en.mu.Unlock()
	previous := v.shows
	if !follows || previous.of == version {
		return
	}
	next := previous.next(version)
	v.shows = next
	if next.lacking() {
		v.leaveToDatabase(next)
		return
	}
	en.logMu.Lock()
	old := en.replaceWindowLocked(next.win)
	verdictChanged := en.setUndecidedLocked(version.undecided)
	continuous := version.follows(previous.of) && old == previous.win
	changed := true
	atRisk := f.risk
	if f.Payload == nil || !continuous {
		atRisk = &risk{scope: anyRow}
	}
	switch identical := continuous && previous.whole() && next.whole(); {
	case identical && version.version == previous.of.version:
		changed = false
	case identical && f.Payload != nil && !f.Snapshot:
		f = en.relayLocked(version.of.en, f)
	default:
		en.relayed = relayed{}
		if next.hidesFrom(old) { // A client that resumes must not be sent what is now hidden.
			en.forgetLocked()
		}
		f, changed = en.patchLocked(old.Succeed(&next.win.Window))
		if changed && (identical || !continuous) { // Only a reduced view has a log of its own.
			en.forgetLocked()
		}
	}
	en.logMu.Unlock()
	if changed || verdictChanged {
		f.risk = atRisk
		en.publish(f, g)
	}
}

// fallBackLocked chooses how a viewer is read whose checks cannot decide a view. If a proof has too
// many rows, the actor's side of the rule may still have few.
func (v *viewer) fallBackLocked(undecided view) {
	if g := v.inner.gate; undecided.filtered == nest.Unproved && g != nil && !g.Wide {
		v.wide = undecidableReads
	} else {
		v.alone = max(v.alone, undecidableReads)
	}
}

// leaveToDatabase has the viewer read again, because its checks cannot decide a version. If that
// read is slow, it shows as much of the version as they allow.
func (v *viewer) leaveToDatabase(undecided view) {
	en := v.en
	en.mu.Lock()
	defer en.mu.Unlock()
	v.fallBackLocked(undecided)
	en.rereadLocked()
	en.hurryLocked()
	v.inner.revokeSoonLocked()
}

// withoutRevoked returns the window without the included rows that the checks of an outdated gate
// deny. The caller holds publishing.
func (v *viewer) withoutRevoked(outdated []*query.Sets) *entryWindow {
	en := v.en
	if v.shows.of == nil && !en.win.borrowed && en.win.tree != nil { // It was read alone.
		own := versionOf(en, en.win.Query)
		own.checked = checkedRowsOf(en.win, nil)
		v.shows = view{of: own}
	}
	if v.shows.of == nil {
		return en.win
	}
	rules := nest.Rules{Exact: v.shows.rules.Exact, Later: outdated, Present: v.presentProofs()}
	// A result that was read alone has no proofs. After an outage it is stale, and waits for its
	// read.
	rules.Lenient = rules.Exact == nil && en.Stale()
	return newView(v.shows.of, rules).win
}

// presentProofs pins the proofs of what the viewer shows, which its shared entry may have left
// behind, and returns those that have changed.
func (v *viewer) presentProofs() nest.Present {
	checked := v.shows.of.checked
	if !checked.q.HasProofs {
		return nil
	}
	rows := make([]nest.Related, len(checked.rows))
	for i, r := range checked.rows {
		rows[i] = r.related
	}
	v.en.e.dependents.mu.Lock()
	defer v.en.e.dependents.mu.Unlock()
	if v.en.dead.Load() {
		return nil
	}
	return v.inner.pinLocked(rows)
}

// markBehind returns a mark that a viewer passes after a mark of its shared entry. The gate may
// have held back what the shared entry published until then, so the viewer's own mark is set only
// afterwards.
func (v *viewer) markBehind(shared *Mark) *Mark {
	en := v.en
	if isClosed(shared.done) {
		return en.markOwn()
	}
	en.mu.Lock()
	defer en.mu.Unlock()
	if v.behind == shared {
		return v.lastMark
	}
	m := &Mark{en: en, done: make(chan struct{})}
	v.behind = shared
	v.lastMark = m
	go func() {
		defer close(m.done)
		_, _, _ = shared.Wait(context.Background()) // if the shared entry ends, the viewer is read
		en.mu.Lock()
		v.behind = nil
		en.mu.Unlock()
		m.version, m.epoch, m.err = en.markOwn().Wait(context.Background())
	}()
	return m
}
