package live

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// outage is what the engine knows about the health of its feed. It is unused unless
// [Options.StaleAfter] is set.
//
// Probes confirm that the feed has delivered everything up to the time when they began. An outage
// begins when the last confirmation is older than StaleAfter, whatever the reason: the feed may be
// disconnected, silent or far behind, or the process may have been suspended. It ends when a
// confirmation is less than half that old, so that a feed at the limit does not flap.
//
// During an outage all entries are stale, and reads take the place of the feed, unless it is an
// [overload]. Afterwards, and after a reset of the feed, each entry is stale until it shows what it
// has received.
type outage struct {
	confirmed atomic.Int64 // when the last successful probe began, on the engine's clock
	active    atomic.Bool  // changed with mu held
	reset     atomic.Bool  // the feed was reset since the watchdog last looked
	overload  overload

	mu      sync.Mutex       // guards below; taken before all other locks
	begun   chan struct{}    // closed while an outage is active
	round   []*Entry         // the entries that the present round of rereads has not reached
	roundAt int64            // when that round began
	behind  map[*Entry]*Mark // the entries that are stale until they pass their mark
}

// The watchdog acts watchSteps times in [Options.StaleAfter]. It probes four times in that period,
// and rereads an entry at most twice.
const (
	watchSteps = 16
	// rereadsPerStep bounds the entries that one step rereads. A step rereads none while readers
	// are behind, so an outage never queues more than this ahead of a first read.
	rereadsPerStep = 125
)

// Stale reports whether the entry may lack changes because of an outage or a reset of the feed. It
// is always false without [Options.StaleAfter].
func (en *Entry) Stale() bool { return en.stale.Load() }

// setStale tells the holders of an entry if its state changes.
func (en *Entry) setStale(stale bool) {
	changed := en.stale.Swap(stale) != stale
	if changed && !en.dead.Load() {
		en.ident.t.outlet.staleChanged(en)
	}
}

func (e *Engine) runWatchdog(ctx context.Context) {
	if e.opts.StaleAfter <= 0 {
		return
	}
	tick := time.NewTicker(e.opts.StaleAfter / watchSteps)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		if e.unconfirmed() >= e.opts.StaleAfter/4 {
			e.probes.ask()
		}
		e.noticeOutage()
		e.watch()
	}
}

// unconfirmed returns for how long the feed is not known to have been complete.
func (e *Engine) unconfirmed() time.Duration {
	return time.Duration(e.now() - e.outage.confirmed.Load())
}

// noticeOutage begins an outage if one is due. Acquire calls it too, because after the process was
// suspended a client may come before the watchdog.
func (e *Engine) noticeOutage() {
	o := &e.outage
	if e.opts.StaleAfter <= 0 || e.unconfirmed() < e.opts.StaleAfter {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.active.Load() || e.unconfirmed() < e.opts.StaleAfter {
		return
	}
	overloaded := o.overload.beginIfBusy(e.now(), e.opts.StaleAfter)
	// The flag is set first, so an entry is either listed below or created stale.
	o.active.Store(true)
	close(o.begun)
	o.behind = nil
	o.round = nil
	o.roundAt = e.now() - int64(e.opts.StaleAfter)
	e.stats.outages.Add(1)
	if overloaded {
		e.log.Warn("the node is overloaded; live queries are stale and new ones wait until it has caught up")
	} else {
		e.log.Warn("the change feed is down or behind; live queries are stale and are reread until it returns")
	}
	for _, en := range e.allEntries() {
		en.setStale(true)
	}
}

// watch is one step of the watchdog.
func (e *Engine) watch() {
	o := &e.outage
	o.mu.Lock()
	defer o.mu.Unlock()
	switch {
	case !o.active.Load():
		if e.unconfirmed() < e.opts.StaleAfter/2 {
			o.overload.sample(e.now())
		}
		o.releaseLocked()
		if o.reset.Swap(false) {
			o.markLocked(e.allEntries())
		}
	case e.unconfirmed() < e.opts.StaleAfter/2:
		o.active.Store(false)
		o.reset.Store(false)
		o.begun = make(chan struct{})
		o.round = nil
		o.overload.sample(e.now())
		e.reads.unpark(o.overload.end())
		o.markLocked(e.allEntries())
		e.log.Info("the change feed has caught up")
	case o.overload.active.Load() && !o.overload.isSilent(e.now(), e.opts.StaleAfter):
	default:
		e.reads.unpark(o.overload.end())
		e.rereadSomeLocked()
	}
}

// markLocked sets a mark behind what each entry has received, which includes the read that follows
// a reset.
func (o *outage) markLocked(entries []*Entry) {
	o.behind = make(map[*Entry]*Mark, len(entries))
	for _, en := range entries {
		o.behind[en] = en.Mark()
	}
}

// releaseLocked makes the marked entries current that have passed their marks, and the rest stale.
func (o *outage) releaseLocked() {
	for en, m := range o.behind {
		select {
		case <-m.done:
			en.setStale(false)
			delete(o.behind, en)
		default:
			en.setStale(true)
		}
	}
}

// rereadSomeLocked asks for the next reads of the present round, which covers all entries in use.
func (e *Engine) rereadSomeLocked() {
	o := &e.outage
	if e.reads.backlog() > 0 {
		return
	}
	if len(o.round) == 0 && e.now()-o.roundAt >= int64(e.opts.StaleAfter/2) {
		e.expire(true) // nobody would see what a lingering entry reads
		o.round = e.allEntries()
		o.roundAt = e.now()
	}
	n := min(len(o.round), rereadsPerStep)
	e.reads.hold(1)
	defer e.reads.hold(-1)
	for _, en := range o.round[:n] {
		en.refresh()
	}
	o.round = o.round[n:]
}

// refresh asks for an urgent read that begins after the call, at most once in [Options.Debounce].
func (en *Entry) refresh() {
	en.mu.Lock()
	defer en.mu.Unlock()
	if en.e.outage.overload.bypassLocked(en) && en.read.queued() {
		en.read.deferRead() // Its place in the queue may be parked.
	}
	en.oweLocked()
	en.read.duty.urgent = true // without the feed, only reads revoke access
	en.e.reads.requestLocked(en, en.debouncedLocked())
}

// allEntries leaves out the shared entries, whose viewers are read in their place.
func (e *Engine) allEntries() []*Entry {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.Collect(maps.Values(e.entries))
}

// needsRead reports whether an entry may lack changes, so that a new holder has to wait for a read.
func (en *Entry) needsRead() bool {
	if en.e.opts.StaleAfter <= 0 {
		return false
	}
	en.mu.Lock()
	defer en.mu.Unlock()
	return en.Stale() || en.e.outage.active.Load() || en.shown < en.afterLoss
}

// awaitRead waits until the entry shows a read that began after the call. The last result is never
// served in its place, because it may have rows that were revoked since.
func (en *Entry) awaitRead(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, en.e.opts.ReadTimeout/3)
	defer cancel()
	en.refresh()
	_, _, err := en.Mark().Wait(limited)
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		return fmt.Errorf("%w: %s: the result is stale and could not be reread", ErrRead, en.ident.t.def.Name)
	}
	return err
}

// outageBegun returns a channel that is closed as soon as an outage is active.
func (e *Engine) outageBegun() <-chan struct{} {
	e.outage.mu.Lock()
	defer e.outage.mu.Unlock()
	return e.outage.begun
}

// catchUpOrOutage is [Engine.CatchUp] for a read that should not wait for a feed that is down. It
// returns errUnconfirmed then.
func (e *Engine) catchUpOrOutage(ctx context.Context) error {
	next, _ := e.probes.ask()
	select {
	case <-e.outageBegun():
		return errUnconfirmed
	case <-next.done:
		if next.err != nil && e.outage.active.Load() {
			return errUnconfirmed
		}
		return next.err
	case <-ctx.Done():
		return ctx.Err()
	case <-e.stopped:
		return ErrStopped
	}
}
