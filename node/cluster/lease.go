package cluster

import (
	"context"
	"encoding/json"
	"time"

	"github.com/tidewire/tidewire/internal/backoff"
	"github.com/tidewire/tidewire/internal/barrier"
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
// Nodes of release 084b307f and earlier take a grant for an order to do nothing, and confirm their
// own orders at once. So leases are used only while every known node announces in its heartbeat
// that it waits. A node that hears one which does not ends its own lease, and appends an empty
// order, which ends those of nodes that have not heard it yet.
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
// otherwise opens or closes the grant if that is due.
func (r *orderReader) reviewLease(ctx context.Context, round barrier.Ticket, began time.Time) {
	busy := r.activity.countRound()
	r.mu.Lock()
	open, allWait := r.grant.open, r.allWaitLocked()
	// A node whose heartbeat has not come back may not know who has joined.
	informed := r.nodes[r.name] != nil && time.Since(r.confirmed) < beat+patience
	r.mu.Unlock()
	switch {
	case open && !allWait:
		r.appendAtEnd(ctx, given{By: r.Name()})
	case open && informed:
		r.Barrier.Lease(round, began.Add(leaseRenewal), began.Add(leaseTime))
	case busy && informed && allWait:
		r.appendAtEnd(ctx, given{By: r.Name(), Grant: true})
	}
}

// appendAtEnd appends an entry that orders nothing, unless another node has appended first. It
// works in the background, because all delivery waits for the reader. A later round repeats an
// append that has failed.
func (r *orderReader) appendAtEnd(ctx context.Context, entry given) {
	if !r.appending.CompareAndSwap(false, true) {
		return
	}
	end := r.at
	r.tasks.Go(func() {
		defer r.appending.Store(false)
		ctx, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		if _, err := r.appendOrder(ctx, entry, &end); err != nil {
			r.Logger.Debug("changing the grant of leases failed", "error", err)
		}
	})
}

// allWaitLocked reports whether every node that may give an order waits for leases. That includes
// absent nodes, which may reach the store again before they rejoin.
func (c *Cluster) allWaitLocked() bool {
	for _, n := range c.nodes {
		if !n.waits {
			return false
		}
	}
	now := c.clockLocked()
	for _, n := range c.absent {
		if !n.waits && now.Sub(n.Seen) < absence {
			return false
		}
	}
	return true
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
