package live

import (
	"container/heap"
	"context"
	"iter"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/window"
	"github.com/tidewire/tidewire/internal/query"
)

// A result whose access rules read the clock is right from the beginning of its read until its
// first [query.Boundary]. One heap holds the boundaries of all results, so an idle result costs
// nothing. At its boundary a result is treated as if an inner row had changed: it is read again,
// together with the others that are due, and if that read is late, memory removes what has ended.
//
// All times here are those of the node's wall clock, which statements also get as $now.

// expiry is what an entry knows about the time for which its window is right.
type expiry struct {
	// until is the window's first known boundary in Unix microseconds, or zero.
	until atomic.Int64
	// readAt is when the read of the window began, in Unix microseconds.
	readAt atomic.Int64
	// partial means that the window may have unknown boundaries, so it is read at an interval.
	partial atomic.Bool

	// Guarded by the mu of [expiries].
	place  int32 // one more than the index in the heap; zero if the entry is not there
	wakeAt int64 // in Unix microseconds
}

// validity is the time for which the result of a read is right. It is zero if time does not matter.
type validity struct {
	readAt time.Time
	query.Boundary
}

// readsClock reports whether the plan's results can lose or gain rows by access rules without any
// change in the feed.
func (p *plan) readsClock() bool { return p.q.Clock != nil || p.periodic() }

// periodic reports whether the plan's policies depend on something that only a read can find.
func (p *plan) periodic() bool {
	return p.catalog != nil && p.catalog.secured != nil && p.catalog.secured.periodic()
}

// findBoundary completes the validity of a reading that has all its rows.
func (rd *reading) findBoundary() {
	valid := &rd.res.valid
	if valid.readAt.IsZero() {
		return
	}
	q, sets := rd.plan.q, rd.res.sets
	if rd.gate != nil {
		sets = rd.gate.Tracker.Sets()
		q = sets.Query()
	}
	if sets != nil {
		sets.ReadAt = valid.readAt
	}
	valid.Boundary = boundaryOf(q, sets, imageRows(rd.res.images), valid.readAt).Or(rd.res.tree.Boundary())
	clock := q.Clock
	privateIncludes := rd.plan.delegation != nil && clock != nil && clock.InIncludes // These have no inner rows.
	valid.Partial = valid.Partial || privateIncludes || rd.plan.periodic()
}

// boundaryOf returns the first boundary after a time. The sets may be nil.
func boundaryOf(q *query.Query, sets *query.Sets, own iter.Seq[row.Row], after time.Time) query.Boundary {
	clock := q.Clock
	if clock == nil {
		return query.Boundary{}
	}
	return clock.OfInnerRows(sets, after).Or(clock.OfOwnRows(own, after))
}

func imageRows(images []*window.Image) iter.Seq[row.Row] {
	return func(yield func(row.Row) bool) {
		for _, img := range images {
			if img != nil && !yield(img.Row) {
				return
			}
		}
	}
}

// ownBoundary returns the first boundary among the rows of a window, which may be nil.
func (w *entryWindow) ownBoundary(after time.Time) query.Boundary {
	if w == nil || w.borrowed || w.Query.Clock == nil {
		return query.Boundary{}
	}
	images := make([]*window.Image, len(w.Slots))
	for i, s := range w.Slots {
		images[i] = s.Image
	}
	return w.Query.Clock.OfOwnRows(imageRows(images), after)
}

// renewExpiryLocked takes the validity of the read that has led to the present window. It reports
// whether the previous window had expired. The caller holds logMu.
func (en *Entry) renewExpiryLocked(res *result) (hadExpired bool) {
	valid, x := res.valid, &en.expiry
	if valid.readAt.IsZero() {
		return false
	}
	hadExpired = en.expired()
	// The window also has the rows of the transactions that were applied to the result.
	first := valid.Or(en.win.ownBoundary(valid.readAt)).Or(en.win.tree.Boundary())
	en.e.reportUnreadable(first)
	var until int64
	if !first.At.IsZero() {
		until = first.At.UnixMicro()
	}
	x.until.Store(until)
	x.partial.Store(first.Partial)
	x.readAt.Store(valid.readAt.UnixMicro())
	en.e.expiries.remove(en)
	en.e.expiries.wakeBy(en, first.At)
	return hadExpired
}

// noteBoundaries shortens the validity of the window by the rows and includes of a transaction.
// Only the entry's worker calls it.
func (en *Entry) noteBoundaries(touches []window.Touch) {
	clock := en.win.Query.Clock
	if clock == nil {
		return
	}
	images := make([]*window.Image, len(touches))
	for i, t := range touches {
		images[i] = t.Image
	}
	x := &en.expiry
	first := clock.OfOwnRows(imageRows(images), time.UnixMicro(x.readAt.Load())).Or(en.win.tree.Boundary())
	en.e.reportUnreadable(first)
	if first.Partial {
		x.partial.Store(true)
	}
	if until := x.until.Load(); !first.At.IsZero() && (until == 0 || first.At.UnixMicro() < until) {
		x.until.Store(first.At.UnixMicro())
	}
	en.e.expiries.wakeBy(en, first.At)
}

// reportUnreadable logs once for each column that it has a value which is no time. The checks at
// startup cannot find one that is written later.
func (e *Engine) reportUnreadable(b query.Boundary) {
	if b.Unreadable == "" {
		return
	}
	if _, reported := e.expiries.unreadable.LoadOrStore(b.Unreadable, true); !reported {
		e.log.Warn("a rule compares $now with a value that is no time, so its row grants nothing",
			"code", "RULE_TIME_FORMAT", "column", b.Unreadable, "fix", "store ISO 8601 or Unix times, or NULL")
	}
}

// expired reports whether a known boundary of the window has passed. en may be nil.
func (en *Entry) expired() bool {
	if en == nil {
		return false
	}
	until := en.expiry.until.Load()
	return until != 0 && until <= time.Now().UnixMicro()
}

// sharedExpired reports whether the entry is a viewer whose shared entry has expired. It takes no
// lock unless a rule reads the clock.
func (en *Entry) sharedExpired() bool {
	return en.expiry.readAt.Load() != 0 && en.sharedEntry().expired()
}

// decidedBefore reports whether the window may be wrong for a time. en may be nil.
func (en *Entry) decidedBefore(at time.Time) bool {
	if en == nil {
		return false
	}
	x := &en.expiry
	until := x.until.Load()
	return until != 0 && until <= at.UnixMicro() || x.partial.Load() && x.readAt.Load() < at.UnixMicro()
}

// awaitPresent returns when the entry shows what its rules allowed at the time of a request, or
// later. The last result is never served in its place.
func (en *Entry) awaitPresent(ctx context.Context, asked time.Time) error {
	shared := en.sharedEntry()
	if en.decidedBefore(asked) {
		if err := en.awaitRead(ctx); err != nil {
			return err
		}
		shared = en.sharedEntry()
	}
	if !shared.decidedBefore(asked) {
		return nil
	}
	shared.refresh()
	return en.awaitRead(ctx)
}

// reachBoundary has the entry read again because time has passed.
func (en *Entry) reachBoundary() {
	en.mu.Lock()
	defer en.mu.Unlock()
	if en.dead.Load() {
		return
	}
	en.late.missUnknownLocked(en)
	en.strategy().expireLocked()
	if en.read.intake != dropping {
		en.rereadLocked()
	}
	en.hurryLocked()
}

func (d *dependent) expireLocked() {
	d.audit = false
	d.revokeSoonLocked()
}

// wakeAtNextBoundaryLocked lets memory end access at each further boundary, for as long as no read
// succeeds. The caller also holds the lock of the dependents.
func (d *dependent) wakeAtNextBoundaryLocked(now time.Time) {
	en := d.en
	if en.plan.q.Clock == nil {
		return
	}
	sets := d.tracker.Sets()
	en.logMu.Lock()
	own := en.win.ownBoundary(now)
	en.logMu.Unlock()
	en.e.expiries.wakeBy(en, own.Or(boundaryOf(sets.Query(), sets, imageRows(nil), now)).At)
}

// expiries holds the entries that wait for a boundary.
type expiries struct {
	sooner     chan struct{} // has an element when the first boundary has moved forward
	unreadable sync.Map      // the columns that [Engine.reportUnreadable] has logged

	mu      sync.Mutex // guards below; taken after all other locks
	waiting byWakeTime
}

// wakeBy makes sure that an entry reaches a boundary no later than at a time, unless that is zero.
func (x *expiries) wakeBy(en *Entry, at time.Time) {
	if at.IsZero() {
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	state := &en.expiry
	switch {
	case en.dead.Load(), state.place > 0 && state.wakeAt <= at.UnixMicro():
		return
	case state.place > 0:
		state.wakeAt = at.UnixMicro()
		heap.Fix(&x.waiting, int(state.place)-1)
	default:
		state.wakeAt = at.UnixMicro()
		heap.Push(&x.waiting, en)
	}
	if state.place == 1 {
		select {
		case x.sooner <- struct{}{}:
		default:
		}
	}
}

func (x *expiries) remove(en *Entry) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if place := int(en.expiry.place); place > 0 {
		heap.Remove(&x.waiting, place-1)
	}
}

// longestSleep bounds how long a step of the wall clock goes unnoticed. Timers do not follow one.
const longestSleep = 500 * time.Millisecond

// takeDue removes the entries whose time has come, and returns how long to wait for the next.
func (x *expiries) takeDue(now time.Time) (due []*Entry, sleep time.Duration) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for len(x.waiting) > 0 {
		if left := x.waiting[0].expiry.wakeAt - now.UnixMicro(); left > 0 {
			return due, min(time.Duration(left)*time.Microsecond, longestSleep)
		}
		due = append(due, heap.Pop(&x.waiting).(*Entry))
	}
	return due, time.Hour
}

// runExpiries takes entries past their boundaries until ctx ends. Readers wait meanwhile, so that
// the entries of one boundary share statements.
func (e *Engine) runExpiries(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
		case <-e.expiries.sooner:
		case <-ctx.Done():
			return
		}
		due, sleep := e.expiries.takeDue(time.Now())
		timer.Reset(sleep)
		if len(due) == 0 {
			continue
		}
		e.reads.hold(1)
		for _, en := range due {
			en.reachBoundary()
		}
		e.reads.hold(-1)
	}
}

// byWakeTime is a heap in which each entry knows its place.
type byWakeTime []*Entry

func (h byWakeTime) Len() int { return len(h) }

func (h byWakeTime) Less(i, j int) bool { return h[i].expiry.wakeAt < h[j].expiry.wakeAt }

func (h byWakeTime) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].expiry.place, h[j].expiry.place = int32(i+1), int32(j+1)
}

func (h *byWakeTime) Push(x any) {
	en := x.(*Entry)
	*h = append(*h, en)
	en.expiry.place = int32(len(*h))
}

func (h *byWakeTime) Pop() any {
	old := *h
	en := old[len(old)-1]
	old[len(old)-1] = nil
	*h = old[:len(old)-1]
	en.expiry.place = 0
	return en
}
