package live

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/base/budget"
	"github.com/tidewire/tidewire/internal/base/timing"
)

// overload is the kind of [outage] in which transactions still arrive, and the node is too slow for
// them. Reading every result in place of the feed would add work and end all sharing, so the node
// would fall further behind. Instead:
//
//   - Results are stale, and go on following the feed.
//   - Reads that would have to wait for the feed are parked, and new subscribers wait.
//   - The [verifier] finds the results that may have lost something. Only these bypass the feed, and
//     are read as in any other outage.
//
// An overload begins with its outage. It ends with it, or when the feed falls silent.
type overload struct {
	// These describe the time that the feed spends in commits, on the engine's clock.
	entered atomic.Int64 // when the present commit began; zero between commits
	left    atomic.Int64 // when the last one ended
	spent   atomic.Int64 // in all that have ended
	// sampledAt is when the feed was last seen to be current, and spentThen what it had spent by
	// then. The mu of the outage guards both.
	sampledAt, spentThen int64

	active atomic.Bool // changed with mu held

	mu        sync.Mutex    // guards below; no other lock is taken under it
	ended     chan struct{} // closed when the present overload ends
	bypassing map[*Entry]bool
	parked    []wait
	openings  map[context.Context]context.CancelCauseFunc // in progress
}

// busyShare is the inverse of the share of its time that a late feed must spend in commits for the
// node to count as the cause. Otherwise the database or the network is slow, and reads do help.
const busyShare = 10

func (o *overload) enterCommit(now int64) { o.entered.Store(max(1, now)) }

func (o *overload) leaveCommit(now int64) {
	o.spent.Add(now - o.entered.Swap(0))
	o.left.Store(now)
}

func (o *overload) spentBy(now int64) int64 {
	if entered := o.entered.Load(); entered > 0 {
		return o.spent.Load() + now - entered
	}
	return o.spent.Load()
}

// sample is called while the feed is current.
func (o *overload) sample(now int64) {
	o.sampledAt = now
	o.spentThen = o.spentBy(now)
}

// isSilent reports whether no transaction has been applied lately.
func (o *overload) isSilent(now int64, staleAfter time.Duration) bool {
	return time.Duration(now-o.left.Load()) > staleAfter/2+timing.FeedSilence.Duration()
}

// beginIfBusy is called when an outage begins, and reports whether that is an overload.
func (o *overload) beginIfBusy(now int64, staleAfter time.Duration) bool {
	if o.isSilent(now, staleAfter) || busyShare*(o.spentBy(now)-o.spentThen) <= now-o.sampledAt {
		return false
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.ended = make(chan struct{})
	o.bypassing = map[*Entry]bool{}
	o.active.Store(true)
	for _, interrupt := range o.openings {
		interrupt(errOverloadBegan)
	}
	return true
}

// end ends the overload, if there is one, and returns the parked reads.
func (o *overload) end() (parked []wait) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.active.Swap(false) {
		close(o.ended)
	}
	parked = o.parked
	o.parked = nil
	o.bypassing = nil
	return parked
}

// await returns when there is no overload.
func (o *overload) await(ctx context.Context) error {
	if !o.active.Load() {
		return nil
	}
	o.mu.Lock()
	ended := o.ended
	o.mu.Unlock()
	select {
	case <-ended:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// errOverloadBegan is the cause with which the beginning of an overload interrupts an opening.
var errOverloadBegan = errors.New("live: an overload has begun")

// admit delays a new subscriber of a query until the overload has ended, for at most some time, and
// then calls open. One whose result replaces another does not wait, because the old one may show
// too much.
//
// Many openings are in progress when an overload begins, since they have waited for the feed. They
// start over, because they could only go on by bypassing it, each with a copy of its own.
func (o *overload) admit(ctx context.Context, tp *template, most time.Duration, open func(context.Context) (*Entry, error)) (*Entry, error) {
	if tp.priority != foreground || budget.HasAdmission(ctx) {
		return open(ctx)
	}
	for {
		if err := o.awaitAtMost(ctx, most); err != nil {
			return nil, cmp.Or(ctx.Err(), fmt.Errorf("%w: %s: %w", ErrRead, tp.def.Name, budget.ErrBehind))
		}
		attempt, done := o.interruptible(ctx)
		en, err := open(attempt)
		done()
		if !errors.Is(err, context.Canceled) || !errors.Is(context.Cause(attempt), errOverloadBegan) {
			return en, err
		}
	}
}

func (o *overload) awaitAtMost(ctx context.Context, most time.Duration) error {
	if !o.active.Load() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, most)
	defer cancel()
	return o.await(ctx)
}

// interruptible returns a context that ends as soon as there is an overload.
func (o *overload) interruptible(ctx context.Context) (_ context.Context, done func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.active.Load() {
		cancel(errOverloadBegan)
	}
	if o.openings == nil {
		o.openings = map[context.Context]context.CancelCauseFunc{}
	}
	o.openings[ctx] = cancel
	return ctx, func() {
		cancel(nil)
		o.mu.Lock()
		defer o.mu.Unlock()
		delete(o.openings, ctx)
	}
}

// parkLocked sets a due read aside until the overload ends, and reports whether it did. The caller
// holds the entry's mu.
func (o *overload) parkLocked(w wait) bool {
	en := w.en
	if !o.active.Load() || !en.plan.kind.hasInnerRows() {
		return false
	}
	if !en.ident.t.isShared() && (en.ident.t.priority != foreground || en.awaitedLocked()) {
		o.bypassLocked(en) // Somebody waits for this read, after which the entry is ahead of the feed.
		return false
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.active.Load() || o.bypassing[en] {
		return false
	}
	o.parked = append(o.parked, w)
	return true
}

// bypassLocked lets an entry be read during the present overload, and reports whether that is new.
// The caller holds the entry's mu.
func (o *overload) bypassLocked(en *Entry) (changed bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.active.Load() || o.bypassing[en] {
		return false
	}
	o.bypassing[en] = true
	return true
}

func (o *overload) isBypassing(en *Entry) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.bypassing[en]
}
