package live

import (
	"context"
	"sync"

	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/internal/gate"
)

// gated is the strategy of a query whose input pins all that some of its rules read. Its entry is a
// viewer: it reads only the actor's gate, and shows the rows of a shared entry while that is open.
// Its id, its epoch and its versions are its own, so it reveals nothing while the gate is closed.
//
// A commit reaches the gates before it reaches any worker. If it changes a gate's inner rows, the
// viewer drops transactions like any [dependent] entry, and takes no version of the shared entry
// until the gate has been read again. It then waits until the shared entry has passed that read,
// and publishes the difference. So it shows no row that was written after a revocation, and none
// that was deleted before a grant.
//
// A viewer can also be alone, and then is an entry of the strategy that gated embeds. That is the
// fallback when a gate cannot serve: during an outage, when memory cannot decide it, when it
// changes faster than it is read, and when the shared entry has failed.
type gated struct{ strategy }

const (
	// undecidableReads is how many reads a viewer makes alone before it tries such a gate again.
	undecidableReads = 20
	// maxOvertaken bounds the reads in a row whose gate is outdated before it takes effect.
	maxOvertaken = 2
)

// viewer is what the [gated] strategy keeps for an entry.
type viewer struct {
	// publishing is held from a change of the window until its frame is published, because the
	// workers of the viewer and of the shared entry both do that. It is the outermost lock.
	publishing sync.Mutex
	shows      *sharedVersion // nil if the window is another; guarded by publishing

	// Guarded by the entry's mu.
	gate      *gate.Gate // of the last read that has joined the feed; nil while it is alone
	shared    *Entry     // that has it as a viewer, or nil
	following bool       // the gate is open and decided, so it takes the shared entry's versions
	counted   *audience  // in whose inUse it is counted, or nil
	alone     int        // how many of the next reads read the whole result
	overtaken int
	// lastMark waits for behind, a mark of the shared entry, and then for the gate.
	lastMark, behind *Mark
}

func (kind gated) open(en *Entry) {
	kind.strategy.open(en)
	en.viewer = &viewer{}
}

func (kind gated) end(en *Entry) {
	kind.strategy.end(en)
	en.setShared(nil)
}

// setShared notes the shared entry that the viewer has joined, or nil, and leaves the previous one.
func (en *Entry) setShared(next *Entry) {
	v := en.viewer
	en.mu.Lock()
	previous := v.shared
	if en.dead.Load() && next != nil { // it has left the previous one when it ended
		previous, next = next, previous
	}
	v.shared = next
	v.following = v.following && next == previous
	en.countViewerLocked()
	en.mu.Unlock()
	if previous != next {
		previous.leaveShared(en)
	}
}

// countViewerLocked keeps a shared entry in use for as long as one of its viewers is.
func (en *Entry) countViewerLocked() {
	v := en.viewer
	if v == nil {
		return
	}
	if v.counted != nil {
		v.counted.inUse.Add(-1)
		v.counted = nil
	}
	if v.shared != nil && !en.read.released {
		v.counted = v.shared.audience
		v.counted.inUse.Add(1)
	}
}

// sharedEntry returns the shared entry that a viewer has joined. It is nil for any other entry.
func (en *Entry) sharedEntry() *Entry {
	if en.viewer == nil {
		return nil
	}
	en.mu.Lock()
	defer en.mu.Unlock()
	return en.viewer.shared
}

func (kind gated) missLocked(en *Entry, jobs ...job) {
	en.viewer.following = false
	kind.strategy.missLocked(en, jobs...)
}

func (kind gated) revokeLocked(en *Entry) *window {
	d := en.inner
	if d.revoke == nil {
		return nil
	}
	en.logMu.Lock()
	w := en.win
	en.logMu.Unlock()
	if w != nil && !w.borrowed && d.revoke.sets != nil {
		return kind.strategy.revokeLocked(en)
	}
	closes := d.revoke.closesGate
	d.revoke = nil
	if closed := en.plan.sharing.closed; closes && w != nil && w != closed {
		return closed
	}
	return nil
}

func (kind gated) beginLocked(rd *reading) intake {
	en, v := rd.en, rd.en.viewer
	alone := v.alone > 0 || en.e.outage.active.Load()
	if alone || en.read.phase == evaluationQueued {
		v.alone = max(0, v.alone-1)
		return kind.strategy.beginLocked(rd)
	}
	g, err := gate.New(en, rd.plan.sharing.split, rd.bound.Input)
	if err != nil { // the whole query has accepted the input, so it can serve it
		return kind.strategy.beginLocked(rd)
	}
	rd.gate = g
	rd.tracker = g.Tracker
	return dropping
}

// load reads gates or whole results. A batch never has both.
func (kind gated) load(ctx context.Context, r *reads, s feed.Snapshot, b *readBatch) error {
	readings := b.readings()
	if readings[0].gate == nil {
		return kind.strategy.load(ctx, r, s, b)
	}
	gates := make([]*gate.Gate, len(readings))
	for i, rd := range readings {
		gates[i] = rd.gate
	}
	statements, err := gate.Load(ctx, s, gates)
	r.e.stats.selects.Add(uint64(statements))
	if err != nil {
		return failTogether(readings, err)
	}
	for _, rd := range readings {
		verdict := rd.gate.Verdict()
		if verdict == gate.Undecidable {
			rd.en.readAlone(undecidableReads)
			rd.err = errOthers
			continue
		}
		rd.res.fence = s.Fence()
		rd.res.verdict = &verdict
		rd.done = true
	}
	return nil
}

func (en *Entry) readAlone(reads int) {
	en.mu.Lock()
	defer en.mu.Unlock()
	en.viewer.alone = max(en.viewer.alone, reads)
}

// finishGate gives a viewer the verdict of a gate that has joined the feed. For an open gate it
// first waits, in the background, until the shared entry shows everything up to that point.
func (e *Engine) finishGate(ctx context.Context, rd *reading) {
	en := rd.en
	if *rd.res.verdict == gate.Closed {
		e.reads.finish(rd, nil)
		return
	}
	shared, err := e.joinShared(en, rd.plan)
	if err != nil {
		en.readAlone(1)
		e.reads.finish(rd, errOthers)
		return
	}
	en.setShared(shared)
	shared.wakeShared()
	mark := shared.Mark()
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

// install shows what a verdict allows, or else a whole result.
func (kind gated) install(en *Entry, res *result) {
	v := en.viewer
	v.publishing.Lock()
	defer v.publishing.Unlock()
	if res.verdict == nil {
		v.shows = nil
		en.setShared(nil)
		kind.strategy.install(en, res)
		return
	}
	if *res.verdict == gate.Closed {
		v.shows = nil
		en.setShared(nil)
		en.replace(res.plan.sharing.closed, res, 0)
		return
	}
	next := en.admit(res)
	if next == nil {
		return
	}
	if v.shows != next {
		en.forgetRelayed()
	}
	v.shows = next
	// The shared entry may have changed meanwhile, and has audits of its own.
	res.audit = res.audit && en.win == res.plan.sharing.closed
	res.undecided = next.undecided
	en.replace(next.win, res, 0)
}

// admit makes a viewer follow its shared entry, and returns the version to begin with. If the gate
// was outdated since it was read, admit returns nil and ends the read without a result.
func (en *Entry) admit(res *result) *sharedVersion {
	v := en.viewer
	var latest *sharedVersion
	if shared := en.sharedEntry(); shared != nil {
		// The version is taken before the gate is checked, so the gate has seen all its commits.
		latest = shared.audience.latest.Load()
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
func (en *Entry) follow(next *sharedVersion, f Frame, g *group) {
	v := en.viewer
	v.publishing.Lock()
	defer v.publishing.Unlock()
	en.mu.Lock()
	follows := v.following && v.shared == next.entry && !en.read.blocked()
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
	if f.Payload != nil && !f.Snapshot && previous != nil && previous.entry == next.entry && previous.version+1 == next.version {
		f = en.relayLocked(next.entry, f)
	} else {
		en.relayed = relayed{}
		f, changed = en.patchLocked(old.succeed(next.win))
	}
	en.logMu.Unlock()
	if changed || verdictChanged {
		en.publish(f, g)
	}
}

// awaitCurrent also waits for a read that the shared entry has deferred for lack of users.
func (kind gated) awaitCurrent(ctx context.Context, en *Entry) error {
	if shared := en.sharedEntry(); shared != nil {
		shared.wakeShared()
		if err := shared.awaitWoken(ctx); ctx.Err() != nil {
			return err // any other error reaches the viewer through its own read
		}
	}
	return kind.strategy.awaitCurrent(ctx, en)
}

// markBehind returns a mark that a viewer passes after a mark of its shared entry. The gate may
// have held back what the shared entry published until then, so the viewer's own mark is set only
// afterwards.
func (en *Entry) markBehind(shared *Mark) *Mark {
	if isClosed(shared.done) {
		return en.markOwn()
	}
	v := en.viewer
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
