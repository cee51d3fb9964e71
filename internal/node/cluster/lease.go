package cluster

import (
	"context"
	"encoding/json"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/hub/barrier"
	"github.com/tidewire/tidewire/stream"
)

// A busy node would read the control log before every delivery. Leases save most of these reads.
//
// A busy node appends a grant to the control log. A read that finds a grant at the end of the log
// lets its node deliver without another read for leaseTime, counted from before the read. Any other
// entry therefore stops new leases, and whoever gives an order waits until the old ones have ended.
// For example, with the log [order 1, grant, order 2, order 3], order 2 is confirmed leaseWait
// after it was stored. Order 3 waits only for what is left of that time, and order 1 does not wait.
//
// The durations are part of the protocol between nodes: "lease" in a heartbeat stands for them.
const (
	leaseTime = 250 * time.Millisecond
	// leaseWait allows for clocks whose rates differ by a tenth.
	leaseWait = leaseTime + leaseTime/10
	// leaseRenewal is the age from which a lease that is in use is renewed.
	leaseRenewal = 200 * time.Millisecond

	// A node is busy if, for at least busyPeriod without an order, it has run one round in each
	// busyInterval. Below that rate, leases would save little and still delay revocations.
	busyPeriod   = time.Second
	busyInterval = leaseTime / 2
)

// grant is what a node knows of the leases of the whole cluster. It is guarded by Cluster.mu.
type grant struct {
	// open is true while the last entry that this node has read is a grant.
	open bool
	// closed is a time after which no lease has begun, unless open is true.
	closed time.Time
}

// activity counts the rounds since a time.
type activity struct {
	since  time.Time
	rounds int
}

// countRound counts a round, and reports whether it ends a period in which the node was busy.
func (a *activity) countRound() (busy bool) {
	a.rounds++
	period := time.Since(a.since)
	if period < busyPeriod {
		return false
	}
	busy = a.rounds >= int(period/busyInterval)
	*a = activity{since: time.Now()}
	return busy
}

// noteGrant records that the reader stands behind a grant.
func (r *orderReader) noteGrant() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.grant.open = true
}

// noteOrder records that the reader stands behind an entry that is no grant.
func (r *orderReader) noteOrder() {
	r.Barrier.EndLease()
	r.activity = activity{since: time.Now()}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.grant.open {
		r.grant = grant{closed: time.Now()}
	}
}

// noteJump records that the reader has moved without reading the entries in between, which may
// include grants. last is the entry before its new position, or the zero entry.
func (r *orderReader) noteJump(last stream.Entry) {
	r.Barrier.EndLease()
	r.activity = activity{since: time.Now()}
	var o given
	readable := json.Unmarshal(last.Data, &o) == nil
	r.mu.Lock()
	defer r.mu.Unlock()
	r.grant = grant{open: readable && o.Grant, closed: time.Now()}
}

// reviewLease follows a round that has read the log to its end. It takes a lease if it may, and
// otherwise opens the grant if the node is busy.
func (r *orderReader) reviewLease(ctx context.Context, round barrier.Ticket, began time.Time) {
	busy := r.activity.countRound()
	r.mu.Lock()
	open := r.grant.open
	r.mu.Unlock()
	switch {
	case open:
		r.Barrier.Lease(round, began.Add(leaseRenewal), began.Add(leaseTime))
	case busy:
		r.appendGrant(ctx)
	}
}

// appendGrant appends a grant, unless another node has appended first. It works in the background,
// because all delivery waits for the reader. A later round repeats an append that has failed.
func (r *orderReader) appendGrant(ctx context.Context) {
	if !r.appending.CompareAndSwap(false, true) {
		return
	}
	end := r.at
	r.tasks.Go(func() {
		defer r.appending.Store(false)
		ctx, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		if _, err := r.appendOrder(ctx, given{By: r.Name(), Grant: true}, &end); err != nil {
			r.Logger.Debug("granting leases failed", "error", err)
		}
	})
}

// awaitLeases returns when no node has a lease from before an order. It is called when the order
// has been stored, with a ticket that was requested since.
func (c *Cluster) awaitLeases(ctx context.Context, round barrier.Ticket) error {
	end := time.Now().Add(leaseWait)
	reading, cancel := context.WithDeadline(ctx, end)
	defer cancel()
	_ = c.Barrier.Wait(reading, round) // A node that cannot read the log waits for the whole time.
	c.mu.Lock()
	if c.read >= round {
		end = earlier(end, c.grant.closed.Add(leaseWait))
	}
	c.mu.Unlock()
	backoff.Sleep(ctx, time.Until(end))
	if time.Now().Before(end) {
		return ctx.Err()
	}
	return nil
}
