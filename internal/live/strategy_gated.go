package live

import (
	"context"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/live/gate"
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
// changes faster than it is read, when its checks cannot decide a [view], and when the shared entry
// has failed.
type gated struct {
	strategy
	viewer *viewer
}

const (
	// undecidableReads is how many reads a viewer makes alone before it tries such a gate again.
	undecidableReads = 20
	// maxOvertaken bounds the reads in a row whose gate is outdated before it takes effect.
	maxOvertaken = 2
)

func (kind gated) end(en *Entry) {
	kind.strategy.end(en)
	kind.viewer.setShared(nil)
}

func (kind gated) usedLocked() { kind.viewer.countLocked() }

func (kind gated) source() *Entry {
	if shared := kind.viewer.joinedShared(); shared != nil {
		return shared.en
	}
	return nil
}

func (kind gated) missLocked(en *Entry, jobs ...job) {
	kind.viewer.following = false
	kind.strategy.missLocked(en, jobs...)
}

func (kind gated) revokeLocked(en *Entry) *entryWindow {
	d := kind.viewer.inner
	if d.revoke == nil {
		return nil
	}
	en.logMu.Lock()
	w := en.win
	en.logMu.Unlock()
	if w != nil && !w.borrowed && d.revoke.sets != nil {
		return kind.strategy.revokeLocked(en)
	}
	now := d.revoke
	d.revoke = nil
	closed := en.plan.sharing.closed
	switch {
	case w == nil || w == closed:
		return nil
	case now.closesGate:
		return closed
	case now.checks != nil && en.read.blocked() && w.Query == en.plan.q:
		kind.viewer.revoking = now.checks // Filtering takes a lock that comes before the entry's.
		return w
	}
	return nil
}

func (kind gated) showRevoked(en *Entry, next *entryWindow) {
	v := kind.viewer
	v.publishing.Lock()
	defer v.publishing.Unlock()
	outdated := v.revoking
	v.revoking = nil
	if outdated != nil {
		next = v.withoutRevoked(outdated)
	} else {
		v.shows = view{}
	}
	if outdated != nil && next.ShowsSame(&en.win.Window) {
		return
	}
	kind.strategy.showRevoked(en, next)
}

func (kind gated) beginLocked(rd *reading) intake {
	en, v := rd.en, kind.viewer
	rd.viewer = v
	alone := v.alone > 0 || en.e.outage.active.Load()
	if alone || en.read.phase == evaluationQueued {
		v.alone = max(0, v.alone-1)
		return kind.strategy.beginLocked(rd)
	}
	g, err := gate.New(v.inner, rd.plan.sharing.split, rd.bound.Input)
	if err != nil { // the whole query has accepted the input, so it can serve it
		return kind.strategy.beginLocked(rd)
	}
	g.Wide = v.wide > 0
	v.wide = max(0, v.wide-1)
	rd.inner = v.inner
	rd.mayBorrow = v.inner.mayBorrowLocked()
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
		if !rd.decideGate(s.Fence()) {
			rd.viewer.readAlone(undecidableReads)
			rd.err = errOthers
		}
	}
	return nil
}

// decideGate completes the reading of a gate that has its inner rows, unless memory cannot decide.
func (rd *reading) decideGate(fence feed.Fence) (decided bool) {
	verdict := rd.gate.Verdict()
	if verdict == gate.Undecidable {
		return false
	}
	rd.res.fence = fence
	rd.res.verdict = &verdict
	rd.checks = rd.gate.Checks
	rd.res.checks = rd.checks.Sets()
	rd.done = true
	return true
}

// borrowGate completes the reading of a gate without a snapshot, if memory has all its inner rows.
// Like any other, it then waits for the feed, so it sees what was committed before it began.
func (rd *reading) borrowGate() (done bool) {
	return rd.gate != nil && rd.gate.Borrow() && rd.decideGate(noSnapshot{})
}

// noSnapshot is the fence of a reading that has only borrowed rows.
type noSnapshot struct{}

func (noSnapshot) Includes(*feed.Tx) bool { return false }

// install shows what a verdict allows, or else a whole result.
func (kind gated) install(en *Entry, res *result) {
	v := kind.viewer
	v.publishing.Lock()
	defer v.publishing.Unlock()
	if res.verdict == nil {
		v.shows = view{}
		v.setShared(nil)
		kind.strategy.install(en, res)
		return
	}
	if *res.verdict == gate.Closed {
		v.shows = view{}
		v.setShared(nil)
		v.inner.unpin()
		en.replace(res.plan.sharing.closed, res, 0)
		return
	}
	next, admitted := v.admit(res)
	if !admitted {
		return
	}
	v.inner.unpin()
	if v.shows.of != next.of || !v.shows.whole() || !next.whole() {
		en.forgetRelayed()
	}
	v.shows = next
	// The shared entry may have changed meanwhile, and has audits of its own.
	res.audit = res.audit && en.win == res.plan.sharing.closed
	res.undecided = next.of.undecided
	en.replace(next.win, res, 0)
}

// awaitCurrent also waits for a read that the shared entry has deferred for lack of users.
func (kind gated) awaitCurrent(ctx context.Context, en *Entry) error {
	if shared := kind.viewer.joinedShared(); shared != nil {
		shared.wake()
		if err := shared.en.awaitWoken(ctx); ctx.Err() != nil {
			return err // any other error reaches the viewer through its own read
		}
	}
	return kind.strategy.awaitCurrent(ctx, en)
}

func (kind gated) mark(en *Entry) *Mark {
	if shared := kind.source(); shared != nil {
		return kind.viewer.markBehind(shared.markOwn())
	}
	return en.markOwn()
}
