package barrier

import (
	"sync/atomic"
	"time"
)

// lease is a time in which new data needs no round: see [Barrier.Lease].
type lease struct {
	round         Ticket
	renewAt, ends time.Time
	renewing      atomic.Bool // the next round has been requested
}

// Lease lets [Barrier.Take] return a round that has passed, until a time. The caller must know that
// no command which the round has not seen is confirmed before then. The first ticket that is taken
// from renewAt on requests another round, so that steady traffic never waits.
//
// Lease has no effect if [Barrier.EndLease] was called since the round began.
func (b *Barrier) Lease(round Ticket, renewAt, ends time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if round > b.unleased {
		b.lease.Store(&lease{round: round, renewAt: renewAt, ends: ends})
	}
}

// EndLease makes every later ticket newer than all that have passed so far.
func (b *Barrier) EndLease() {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.unleased = Ticket(b.begun.Load())
	b.lease.Store(nil)
}

// takeLeased returns the ticket of the lease, if there is one that has not ended.
func (b *Barrier) takeLeased() (ticket Ticket, ok bool) {
	l := b.lease.Load()
	if l == nil {
		return 0, false
	}
	now := time.Now()
	if !now.Before(l.ends) {
		return 0, false
	}
	if !now.Before(l.renewAt) && l.renewing.CompareAndSwap(false, true) {
		b.Request()
	}
	return l.round, true
}
