package requests

import (
	"context"
	"slices"

	"github.com/tidewire/tidewire/internal/hub/barrier"
	"github.com/tidewire/tidewire/wire"
)

// Hold implements [clients.Holder].
func (rs *Requests) Hold(actor string) (release func()) {
	rs.arrivals.Note(actor)
	return rs.hold(rs.ofActor(actor))
}

// HoldAll implements [clients.Holder].
func (rs *Requests) HoldAll() (release func()) { return rs.hold(rs.ofClients()) }

func (rs *Requests) hold(held []*Waiter) (release func()) {
	released := make(chan struct{})
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for _, w := range held {
		w.holds = append(w.holds, released)
	}
	return func() {
		rs.mu.Lock()
		defer rs.mu.Unlock()
		for _, w := range held {
			w.holds = slices.DeleteFunc(w.holds, func(hold chan struct{}) bool { return hold == released })
		}
		close(released)
	}
}

// Tickets order some data after the revocations that were made before it existed.
type Tickets struct {
	orders barrier.Ticket // of the cluster's control commands
	row    barrier.Ticket // of the row guard
}

// Tickets is called when data for the request exists.
func (w *Waiter) Tickets() Tickets {
	return Tickets{orders: w.all.cfg.Barrier.Take(), row: w.caller.row.Ticket()}
}

// MayWait reports whether [Waiter.ConfirmAfter] would wait for a barrier.
func (w *Waiter) MayWait(t Tickets) bool {
	return t.orders > w.all.cfg.Barrier.Passed() || w.caller.row.MayWait(t.row)
}

// Confirm is [Waiter.ConfirmAfter] for data that was just read.
func (w *Waiter) Confirm() error {
	if w.caller.Backend {
		return nil
	}
	return w.ConfirmAfter(w.Tickets())
}

// ConfirmAfter returns nil when the request may be sent the data of some tickets: the revocations
// from before that data are applied, and have not ended the request.
func (w *Waiter) ConfirmAfter(t Tickets) error {
	if w.caller.Backend { // No command revokes a backend.
		return nil
	}
	if err := w.caller.row.After(w.ctx, t.row); err != nil {
		return err
	}
	cfg := &w.all.cfg
	if t.orders > cfg.Barrier.Passed() {
		bounded, cancel := context.WithTimeout(w.ctx, cfg.Gate.Timeout)
		defer cancel()
		if err := cfg.Barrier.Wait(bounded, t.orders); err != nil {
			return wire.Busy(wire.CodeHistoryUnavailable, "the cluster engine is unavailable, so access cannot be confirmed")
		}
	}
	w.all.mu.Lock()
	holds := slices.Clone(w.holds)
	w.all.mu.Unlock()
	for _, released := range holds {
		select {
		case <-released:
		case <-w.ctx.Done():
		}
	}
	if !w.isOpen() {
		return wire.Busy(wire.CodeTimeout, "access changed during the request")
	}
	return nil
}

// ConfirmPage is [Waiter.Confirm] for a request that reads once and does not wait. A node that is
// alone has applied each revocation when its call returns, so only a row guard makes it wait.
func (rs *Requests) ConfirmPage(ctx context.Context, c *Caller) error {
	if rs.cfg.Barrier == nil && c.row == nil || c.Backend {
		return nil
	}
	w := rs.Wait(ctx, c, WaitOptions{})
	defer w.Close()
	return w.Confirm()
}
