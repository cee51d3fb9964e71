package cluster

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/hub/barrier"
	"github.com/tidewire/tidewire/stream"
)

const (
	// ordersPage is how many orders are read at once.
	ordersPage = 256
	// roundInterval is the least time between the beginnings of two reads of the control log, on
	// average. It bounds the load of a busy node on the engine.
	roundInterval = time.Millisecond
	// roundBurst is how many reads may follow each other without that pause.
	roundBurst = 16
	// overlap is how much of a replaced control log is applied again, because the clock of an
	// engine that has taken over may be behind.
	overlap = time.Minute
	// lateReload is the age from which an order to reload may have been answered without this node.
	lateReload = 500 * time.Millisecond
)

// orderReader applies the control log. It is owned by one goroutine.
type orderReader struct {
	*Cluster
	tasks *sync.WaitGroup // has the reloads

	at   stream.Position // behind the last order that was applied; without an epoch at first
	last stream.Entry    // that order
	// Up to the offset replayed, orders from before replayedSince are skipped.
	replayed      uint64
	replayedSince time.Time

	activity  activity
	appending atomic.Bool // appendAtEnd is at work
}

// followOrders applies the orders of other nodes, from the start of this node on, until ctx ends.
// It runs the rounds of the barrier: each reads the log to its end, and so does not depend on the
// engine's notifications, which only request a round.
func (c *Cluster) followOrders(ctx context.Context, tasks *sync.WaitGroup) {
	r := &orderReader{Cluster: c, tasks: tasks}
	var stopWatch func()
	beganCutOff := false
	_, ok := c.first(ctx, func() (_ stream.Position, err error) {
		err = r.start(ctx)
		c.Barrier.Start() // After a failure, Missed covers the clients that come in meanwhile.
		if err != nil {
			beganCutOff = true
			return r.at, err
		}
		stopWatch, err = c.Orders.Watch(logOfOrders, func(string, stream.Entry) {
			c.Barrier.EndLease() // The order may be from a node that does not wait for leases.
			c.Barrier.Request()
		})
		return r.at, err
	})
	if !ok {
		return
	}
	defer stopWatch()
	if beganCutOff {
		// The reader begins at the end of the log, behind the orders of the time in which this node
		// already took clients.
		r.Logger.Warn("cluster engine was unreachable at the start; reconnecting all clients")
		r.Missed()
	}
	var paid time.Time // when the rounds so far are paid for
	for ctx.Err() == nil {
		if now := time.Now(); paid.Before(now) {
			paid = now
		}
		paid = paid.Add(roundInterval)
		if err := r.round(ctx); err != nil {
			c.Logger.Debug("reading cluster control commands failed", "error", err)
			backoff.Sleep(ctx, retry)
			continue
		}
		backoff.Sleep(ctx, time.Until(paid)-roundBurst*roundInterval)
		select {
		case <-c.Barrier.Wanted():
		case <-ctx.Done():
		}
	}
}

// start finds the end of the log, once.
func (r *orderReader) start(ctx context.Context) error {
	if r.at.Epoch != "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	head, err := r.head(ctx)
	if err != nil {
		return err
	}
	last, err := r.entryAt(ctx, head.Position)
	if err != nil {
		return err
	}
	r.at = head.Position
	r.last = last
	r.noteJump(last)
	return nil
}

// head returns the head of the log. If there is no such log, it is begun with an order to do
// nothing: the epoch of a name without a log may change although nothing was lost.
func (r *orderReader) head(ctx context.Context) (stream.Head, error) {
	h, err := r.Orders.Head(ctx, logOfOrders)
	if err != nil || h.Offset > 0 {
		return h, err
	}
	if _, err := r.appendOrder(ctx, given{By: r.Name()}, nil); err != nil {
		return h, err
	}
	return r.Orders.Head(ctx, logOfOrders)
}

// entryAt returns the entry before a position, or the zero entry if the log does not have it.
func (r *orderReader) entryAt(ctx context.Context, at stream.Position) (stream.Entry, error) {
	if at.Offset == 0 {
		return stream.Entry{}, nil
	}
	at.Offset--
	page, err := r.Orders.Read(ctx, logOfOrders, at, 1)
	if errors.Is(err, stream.ErrGap) {
		return stream.Entry{}, nil
	}
	if err != nil || len(page.Entries) == 0 {
		return stream.Entry{}, err
	}
	return page.Entries[0], nil
}

// round applies every order that was confirmed before the call, and then lets the data pass that
// has waited for it.
func (r *orderReader) round(ctx context.Context) error {
	began := time.Now()
	ticket := r.Barrier.Begin()
	for {
		done, err := r.readPage(ctx)
		if err != nil {
			r.passIfOutageIsShared(ctx, ticket)
			return err
		}
		if done {
			break
		}
	}
	r.mu.Lock()
	r.read = ticket
	r.failedAt = stream.Position{}
	if r.reloading == 0 {
		r.settled = ticket
	}
	r.mu.Unlock()
	r.Barrier.Pass(ticket)
	r.reviewLease(ctx, ticket, began)
	return nil
}

// passIfOutageIsShared ends a round that could not read the log: see outage.go.
func (r *orderReader) passIfOutageIsShared(ctx context.Context, ticket barrier.Ticket) {
	r.mu.Lock()
	r.failedAt = r.at
	r.mu.Unlock()
	if ctx.Err() == nil && r.outageIsShared(ctx) {
		r.Barrier.Pass(ticket)
	}
}

// readPage applies the next orders, and reports whether they reach the end of the log.
func (r *orderReader) readPage(running context.Context) (done bool, err error) {
	ctx, cancel := context.WithTimeout(running, patience)
	defer cancel()
	page, err := r.Orders.Read(ctx, logOfOrders, r.at, ordersPage)
	if errors.Is(err, stream.ErrGap) {
		return false, r.resume(ctx)
	}
	if err != nil {
		return false, err
	}
	done = page.Ends(r.at.Offset)
	for _, e := range page.Entries {
		if e.Offset > r.replayed || e.Time.After(r.replayedSince) {
			r.apply(running, e)
		} else {
			r.noteJump(e)
		}
		r.at.Offset = e.Offset
		r.last = e
	}
	return done, nil
}

// resume finds where to go on in a log that does not continue the reader's position.
//
// After a restart or a failover, the log has another epoch but usually all its entries. The reader
// goes on behind the last order that it applied. Clients still reconnect, because the newest orders
// may not have survived. If that order is gone too, the log was lost or trimmed, and no client gets
// anything more before it has reconnected.
func (r *orderReader) resume(ctx context.Context) error {
	head, err := r.head(ctx)
	if err != nil {
		return err
	}
	same := stream.Position{Offset: r.at.Offset, Epoch: head.Epoch}
	found, err := r.entryAt(ctx, same)
	if err != nil {
		return err
	}
	r.Logger.Warn("cluster control commands may have been missed; reconnecting all clients")
	if found.Offset > 0 && found.Time.Equal(r.last.Time) && bytes.Equal(found.Data, r.last.Data) {
		r.at = same
		r.noteJump(found)
		r.Spread()
		return nil
	}
	r.at = stream.Position{Offset: head.First - 1, Epoch: head.Epoch}
	r.noteJump(stream.Entry{})
	r.replayed = head.Offset
	r.replayedSince = r.last.Time.Add(-overlap)
	r.Missed()
	return nil
}

func (r *orderReader) apply(ctx context.Context, e stream.Entry) {
	var o given
	err := json.Unmarshal(e.Data, &o)
	if err == nil && o.Grant {
		r.noteGrant()
		return
	}
	r.noteOrder()
	switch {
	case err != nil:
		r.Logger.Error("invalid cluster control command", "error", err)
		r.Missed()
	case o.By == r.Name():
	case o.Do != "":
		r.Obey(o.Order)
	case o.Reload != "":
		r.startReload(ctx, o.Reload, time.Since(e.Time) > lateReload)
	}
}

// startReload reloads in the background, because that may take long and other orders must not wait.
// A node that is not ready stays so until the reload has ended.
//
// If the order is late, data that the new rules forbid may already wait at the barrier, so clients
// get nothing until those rules apply. A punctual node goes on delivering: the caller waits for it.
func (r *orderReader) startReload(ctx context.Context, id string, late bool) {
	if r.Reload == nil {
		return
	}
	release := func() {}
	if late && r.Hold != nil {
		release = r.Hold()
	}
	r.mu.Lock()
	r.reloading++
	r.mu.Unlock()
	r.tasks.Go(func() {
		r.Reload(ctx, id)
		release()
		r.mu.Lock()
		r.reloading--
		r.mu.Unlock()
		r.Barrier.Request()
	})
}
