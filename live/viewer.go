package live

import (
	"context"
	"sync"

	"github.com/tidewire/tidewire/live/internal/gate"
)

// viewer is what the [gated] strategy keeps for an entry.
type viewer struct {
	en    *Entry
	inner *dependent // has the gate

	// publishing is held from a change of the window until its frame is published, because the
	// workers of the viewer and of the shared entry both do that. It is the outermost lock.
	publishing sync.Mutex
	shows      *sharedVersion // nil if the window is another; guarded by publishing

	// Guarded by the entry's mu.
	shared    *sharedResult // that has it as a viewer, or nil
	following bool          // the gate is open and decided, so it takes the shared entry's versions
	counted   *sharedResult // in whose inUse it is counted, or nil
	alone     int           // how many of the next reads read the whole result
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

// admit makes a viewer follow its shared entry, and returns the version to begin with. If the gate
// was outdated since it was read, admit returns nil and ends the read without a result.
func (v *viewer) admit(res *result) *sharedVersion {
	en := v.en
	var latest *sharedVersion
	if shared := v.joinedShared(); shared != nil {
		// The version is taken before the gate is checked, so the gate has seen all its commits.
		latest = shared.latest.Load()
	}
	en.mu.Lock()
	defer en.mu.Unlock()
	if latest != nil && !en.read.blocked() {
		v.following = true
		v.overtaken = 0
		return latest
	}
	v.overtaken++
	if v.overtaken >= maxOvertaken {
		v.alone = max(v.alone, 1)
	}
	en.abortReadLocked(res)
	return nil
}

// follow shows the next version of the shared entry, if the gate is open and has decided it. f
// leads there from the shared entry's last version, and g is the group of its transaction.
func (v *viewer) follow(next *sharedVersion, f Frame, g *group) {
	en := v.en
	v.publishing.Lock()
	defer v.publishing.Unlock()
	en.mu.Lock()
	follows := v.following && v.shared == next.of && !en.read.blocked()
	en.mu.Unlock()
	previous := v.shows
	if !follows || previous == next {
		return
	}
	v.shows = next
	en.logMu.Lock()
	old := en.replaceWindowLocked(next.win)
	verdictChanged := en.setUndecidedLocked(next.undecided)
	changed := true
	if f.Payload != nil && !f.Snapshot && previous != nil && previous.of == next.of && previous.version+1 == next.version {
		f = en.relayLocked(next.of.en, f)
	} else {
		en.relayed = relayed{}
		f, changed = en.patchLocked(old.succeed(next.win))
	}
	en.logMu.Unlock()
	if changed || verdictChanged {
		en.publish(f, g)
	}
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
