package objects

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/tidewire/tidewire/internal/node/rowguard"
	"github.com/tidewire/tidewire/internal/node/visit"
	"github.com/tidewire/tidewire/node/access"
)

// waiting is a request of a client that waits or follows, and may have to end before its time.
type waiting struct {
	subject visit.Subject
	grant   *access.Grant  // nil for a backend
	revoked func() bool    // nil: never
	row     *rowguard.Hold // nil without a row guard
	end     context.CancelFunc
	holds   []chan struct{} // each is closed when its hold ends; guarded by Objects.mu
}

func (w *waiting) endIfRevoked() {
	if w.revoked != nil && w.revoked() {
		w.end()
	}
}

// AccessChanged implements [rowguard.Watcher].
func (w *waiting) AccessChanged() {
	if w.row.Answer() != nil {
		w.end()
	}
}

// within returns the context of a request that waits. It also ends when the node drains, when the
// caller's grant expires, and when the caller may no longer see the object.
func (o *Objects) within(ctx context.Context, c caller) (context.Context, context.CancelFunc) {
	var end context.CancelFunc
	if c.expires.IsZero() {
		ctx, end = context.WithCancel(ctx)
	} else {
		ctx, end = context.WithDeadline(ctx, c.expires)
	}
	draining := context.AfterFunc(o.here(), end)
	w := &waiting{subject: c.subject, grant: c.grant, revoked: c.revoked, row: c.row, end: end}
	o.mu.Lock()
	o.waiting[w] = true
	o.mu.Unlock()
	if !c.backend && c.admission.Disconnected(c.actor) { // before it was to be found here
		end()
	}
	if !c.backend && o.rechecks.Load() != c.rechecks {
		// A reauthorization since the guard was asked has not found this request.
		if err := o.allow(access.Again(ctx), c.grant, c.subject, access.Subscribe); err != nil {
			end()
		}
	}
	w.endIfRevoked()
	c.row.Watch(w)
	w.AccessChanged()
	c.admission.End() // it would note everybody who is disconnected, for as long as this lasts
	return context.WithValue(ctx, waitingKey{}, w), func() {
		o.mu.Lock()
		delete(o.waiting, w)
		o.mu.Unlock()
		draining()
		end()
	}
}

func (o *Objects) waitingOf(actor string) (all []*waiting) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for w := range o.waiting {
		if w.grant != nil && w.grant.Actor.ID == actor {
			all = append(all, w)
		}
	}
	return all
}

// Disconnect ends the requests of an actor that wait. Nothing reaches them after it returns.
func (o *Objects) Disconnect(actor string) {
	for _, w := range o.waitingOf(actor) {
		w.end()
	}
}

// DisconnectRevoked ends the waiting requests whose credential is revoked.
func (o *Objects) DisconnectRevoked() {
	o.mu.Lock()
	all := slices.Collect(maps.Keys(o.waiting))
	o.mu.Unlock()
	for _, w := range all {
		w.endIfRevoked()
	}
}

// Reauthorize asks the guards again about the requests of an actor that wait, side by side. It ends
// those that are denied, and those about which no guard has decided in twice the time of a
// question.
func (o *Objects) Reauthorize(ctx context.Context, actor string) {
	o.rechecks.Add(1)
	ctx, cancel := context.WithTimeout(access.Again(ctx), 2*o.Gate.Timeout)
	defer cancel()
	slots := make(chan struct{}, 64)
	var all sync.WaitGroup
	for _, w := range o.waitingOf(actor) {
		slots <- struct{}{}
		all.Go(func() {
			defer func() { <-slots }()
			if err := o.allow(ctx, w.grant, w.subject, access.Subscribe); access.Denied(err) || ctx.Err() != nil {
				w.end()
			}
		})
	}
	all.Wait()
}
