package requests

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/clients"
	"github.com/tidewire/tidewire/internal/node/rowguard"
)

// Waiter is a request that waits or follows, and may have to end before its time.
type Waiter struct {
	// Set by Wait, then read-only.
	all    *Requests
	caller *Caller
	serial uint64
	since  time.Time
	ctx    context.Context
	end    context.CancelFunc
	detach func() bool // from the tenure

	// turn has an element while access is being decided again, so that answers apply in order.
	turn chan struct{}
	// holds has a channel for each hold, which is closed by its release. It is guarded by all.mu.
	holds []chan struct{}

	guardGrace, grantGrace clients.Grace

	mu       sync.Mutex // guards below
	grant    *access.Grant
	expiry   *time.Timer // ends the request if a refreshed grant expires before the first one
	retry    *time.Timer // asks the guard again
	failures int         // questions in a row that the guard could not decide
}

// WaitOptions configures [Requests.Wait]. The zero value is ready to use.
type WaitOptions struct {
	// Tenure ends the request when it ends, and must end with [Requests.Running]. It is for data
	// that may move to another node. Nil means that the request lasts until the node drains.
	Tenure context.Context
}

// Wait registers a request that waits. [Waiter.Close] must be called when it is over.
func (rs *Requests) Wait(ctx context.Context, c *Caller, o WaitOptions) *Waiter {
	w := &Waiter{all: rs, caller: c, since: time.Now(), turn: make(chan struct{}, 1), grant: c.grant}
	if c.grant.ExpiresAt.IsZero() {
		w.ctx, w.end = context.WithCancel(ctx)
	} else {
		w.ctx, w.end = context.WithDeadline(ctx, c.grant.ExpiresAt)
	}
	if o.Tenure == nil {
		o.Tenure = rs.running
	}
	w.detach = context.AfterFunc(o.Tenure, w.end)
	w.scheduleRecheck(nil)

	rs.mu.Lock()
	rs.lastSerial++
	w.serial = rs.lastSerial
	rs.waiters[w] = struct{}{}
	rs.mu.Unlock()

	// Revocations find the request from now on. Those that came earlier are applied here.
	c.row.Watch(w)
	if !c.Backend && c.arrival.Disconnected(c.Actor) {
		w.end()
	}
	if !c.Backend && c.arrival.TakeReauthorization(c.Actor) {
		rs.decide(w.ctx, []*Waiter{w}, (*Waiter).reauthorize)
	}
	c.arrival.End()
	w.endIfRevoked()
	w.AccessChanged()
	return w
}

// Context returns the context of the request. It also ends when the node drains, when the caller's
// grant expires, and when the caller loses access.
func (w *Waiter) Context() context.Context { return w.ctx }

// Close ends the request. Further calls do nothing.
func (w *Waiter) Close() {
	w.all.mu.Lock()
	delete(w.all.waiters, w)
	w.all.mu.Unlock()
	w.detach()
	w.end()
	w.mu.Lock()
	defer w.mu.Unlock()
	stopTimer(w.expiry)
	stopTimer(w.retry)
}

func stopTimer(t *time.Timer) {
	if t != nil {
		t.Stop()
	}
}

func (w *Waiter) isOpen() bool { return w.ctx.Err() == nil }

func (w *Waiter) currentGrant() *access.Grant {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.grant
}

func (w *Waiter) endIfRevoked() {
	if clients.IsRevoked(w.currentGrant()) {
		w.end()
	}
}

// AccessChanged implements [rowguard.Watcher]. An undecided request stays, and its data waits in
// [Waiter.ConfirmAfter].
func (w *Waiter) AccessChanged() {
	if answer := w.caller.row.Answer(); answer != nil && !rowguard.Undecided(answer) {
		w.end()
	}
}

// reauthorize refreshes a session's grant, and asks the guards about the grant that results.
func (w *Waiter) reauthorize(ctx context.Context) {
	if old := w.currentGrant(); clients.IsSession(old) {
		w.refresh(ctx, old)
	}
	w.recheck(ctx)
}

func (w *Waiter) refresh(ctx context.Context, old *access.Grant) {
	rs := w.all
	next, err := clients.Refresh(ctx, old, rs.cfg.Gate.Timeout, rs.cfg.Logger)
	switch {
	case errors.Is(err, clients.ErrWithdrawn):
		w.end()
	case err != nil:
		rs.refreshFailures.Add(1)
		if over := w.grantGrace.Note(err); over {
			w.end()
			break
		}
		rs.log.Warn("credential refresh failed; keeping the request open", err.Error())
	default:
		w.setGrant(next)
		w.endIfRevoked()
	}
}

// setGrant never lengthens a request: its client resumes after the first grant's expiry.
func (w *Waiter) setGrant(g *access.Grant) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.grant = g
	w.grantGrace.Reset()
	stopTimer(w.expiry)
	if !g.ExpiresAt.IsZero() && w.isOpen() {
		w.expiry = time.AfterFunc(time.Until(g.ExpiresAt), w.end)
	}
}

// recheck asks the guard and the row guard about the present grant.
func (w *Waiter) recheck(ctx context.Context) {
	if !w.isOpen() {
		return
	}
	c, grant := w.caller, w.currentGrant()
	err := w.all.askGuard(access.Again(ctx), grant, c.subject, access.Subscribe)
	if over := w.guardGrace.Note(err); over || access.Denied(err) {
		w.end()
		return
	}
	w.scheduleRecheck(err)
	c.row.SetActor(ctx, grant.Actor)
	w.AccessChanged()
}

// recheckSpread keeps the requests that a reload has checked together from staying in step.
const recheckSpread = 5 * time.Minute

// recheckBackoff spaces the questions to a guard that keeps failing.
var recheckBackoff = backoff.Backoff{Initial: 2 * time.Second, Max: 30 * time.Second, Jitter: true}

// scheduleRecheck repeats a question soon unless the guard has decided. The request stays
// meanwhile, and without a retry it would outlast a revocation that came during an outage of the
// guard. An answer lasts until the grant expires, or else for [clients.GuardLifetime].
func (w *Waiter) scheduleRecheck(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	stopTimer(w.retry)
	check := (*Waiter).recheck
	if w.grantGrace.Begun() {
		check = (*Waiter).reauthorize
	}
	delay := clients.GuardLifetime - rand.N(recheckSpread)
	isDecided := err == nil && !w.grantGrace.Begun()
	if isDecided {
		w.failures = 0
	} else {
		w.failures++
		delay = recheckBackoff.Delay(w.failures)
	}
	if !w.isOpen() || w.caller.Backend || isDecided && !w.grant.ExpiresAt.IsZero() {
		return
	}
	w.retry = time.AfterFunc(delay, func() {
		w.all.decide(w.ctx, []*Waiter{w}, check)
	})
}
