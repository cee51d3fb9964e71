package requests

import (
	"cmp"
	"context"
	"time"

	"github.com/tidewire/tidewire/internal/base/top"
	"github.com/tidewire/tidewire/internal/base/workers"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/clients"
)

// This file has what a node does to all waiting requests, or to those of an actor.

func (rs *Requests) find(wanted func(*Waiter) bool) (found []*Waiter) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for w := range rs.waiters {
		if wanted(w) {
			found = append(found, w)
		}
	}
	return found
}

// ofClients leaves out the requests of backends, which no guard and no command revokes.
func (rs *Requests) ofClients() []*Waiter {
	return rs.find(func(w *Waiter) bool { return !w.caller.Backend })
}

func (rs *Requests) ofActor(actor string) []*Waiter {
	return rs.find(func(w *Waiter) bool { return !w.caller.Backend && w.caller.Actor == actor })
}

// Reauthorize implements [clients.Holder].
func (rs *Requests) Reauthorize(ctx context.Context, actor string) {
	rs.arrivals.Note(actor)
	rs.decide(ctx, rs.ofActor(actor), (*Waiter).reauthorize)
}

// RecheckAll implements [clients.Holder].
func (rs *Requests) RecheckAll(ctx context.Context) {
	rs.arrivals.NoteAll()
	rs.decide(ctx, rs.ofClients(), (*Waiter).recheck)
}

// decide runs a check for some requests side by side. It ends those whose check has not finished
// when ctx ends, or after twice the time of one question.
func (rs *Requests) decide(ctx context.Context, waiters []*Waiter, check func(*Waiter, context.Context)) {
	const atOnce = 64
	ctx, cancel := context.WithTimeout(access.Again(ctx), 2*rs.cfg.Gate.Timeout)
	defer cancel()
	workers.Each(waiters, atOnce, func(w *Waiter) {
		select {
		case w.turn <- struct{}{}:
			check(w, ctx)
			<-w.turn
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			w.end()
		}
	})
}

// Disconnect implements [clients.Holder].
func (rs *Requests) Disconnect(actor string) (closed int) {
	for _, w := range rs.ofActor(actor) {
		if w.isOpen() {
			closed++
		}
		w.end()
	}
	return closed
}

// DisconnectRevoked implements [clients.Holder].
func (rs *Requests) DisconnectRevoked() {
	for _, w := range rs.find((*Waiter).isOpen) {
		w.endIfRevoked()
	}
}

// Reconnect implements [clients.Holder]. A request cannot be told when to come back, so all of them
// end at once.
func (rs *Requests) Reconnect(time.Duration) {
	rs.arrivals.NoteAll()
	for _, w := range rs.ofClients() {
		w.end()
	}
}

// ReconnectUnexpiring ends the requests of clients whose credentials do not expire.
func (rs *Requests) ReconnectUnexpiring() {
	for _, w := range rs.ofClients() {
		if clients.IsUnexpiring(w.currentGrant()) {
			w.end()
		}
	}
}

// Drain implements [clients.Holder]. It ends all that waits at once, and rejects more.
func (rs *Requests) Drain(time.Duration) { rs.stop() }

// List implements [clients.Holder].
func (rs *Requests) List(f clients.Filter) (found []clients.Connection) {
	if f.Channel != "" {
		return nil
	}
	oldest := top.New(f.Limit, func(a, b *Waiter) int { return cmp.Compare(a.serial, b.serial) })
	for _, w := range rs.find((*Waiter).isOpen) {
		if f.Covers(w.serial) && (f.Actor == "" || f.Actor == w.caller.Actor) {
			oldest.Add(w)
		}
	}
	for _, w := range oldest.Sorted() {
		s := w.caller.subject
		c := clients.Connection{
			Serial: w.serial, Actor: w.currentGrant().Actor, Backend: w.caller.Backend, Protocol: s.Kind.Protocol,
			Since: w.since, SubscriptionCount: 1, Close: w.end,
		}
		if f.Subscriptions > 0 {
			c.Subscriptions = []clients.Subscription{s.Kind.Describe(s.Name)}
		}
		found = append(found, c)
	}
	return found
}
