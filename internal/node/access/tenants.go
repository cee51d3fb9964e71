package access

import (
	"sync"

	"github.com/tidewire/tidewire/wire"
)

// Tenants counts the subscriptions of each tenant. The zero value has no limit.
type Tenants struct {
	// Of names the tenant of an actor, which may have none: "".
	Of func(Actor) string
	// Limit is the most subscriptions of one tenant. Zero means no limit.
	Limit int

	mu    sync.Mutex // guards below
	taken map[string]int
	kept  map[Holder]*Seat // those whose holder may come back
}

// Holder names who has a seat, across connections.
type Holder struct{ Session, Key string }

// Seat is one subscription in the count of a tenant.
type Seat struct {
	all    *Tenants
	tenant string
	holder Holder
	gone   bool // given back, or taken over by the holder that came back; guarded by all.mu
}

// nowhere is the seat of those that do not count.
var nowhere = &Seat{}

// Name returns the tenant of an actor whose subscriptions count, or "".
func (t *Tenants) Name(a Actor) string {
	if t.Limit <= 0 {
		return ""
	}
	return t.Of(a)
}

// Take takes a seat of a tenant. A holder that comes back while a seat is kept for it takes over
// that one.
func (t *Tenants) Take(tenant string, holder Holder) (*Seat, error) {
	if tenant == "" {
		return nowhere, nil
	}
	p := &Seat{all: t, tenant: tenant, holder: holder}
	t.mu.Lock()
	defer t.mu.Unlock()
	if old := t.kept[holder]; old != nil && old.tenant == p.tenant {
		old.gone = true
		delete(t.kept, holder)
		return p, nil
	}
	if t.taken[p.tenant] >= t.Limit {
		return nil, wire.Busy(wire.CodeSubscriptionLimit, "the tenant has reached its subscription limit (limits.subscriptions_per_tenant)")
	}
	if t.taken == nil {
		t.taken, t.kept = map[string]int{}, map[Holder]*Seat{}
	}
	t.taken[p.tenant]++
	return p, nil
}

// Keep says that the holder was lost and may come back. The seat counts until Free is called.
func (p *Seat) Keep() {
	if p.tenant == "" {
		return
	}
	p.all.mu.Lock()
	defer p.all.mu.Unlock()
	p.all.kept[p.holder] = p
}

// Free gives the seat back. Calling it twice does nothing.
func (p *Seat) Free() {
	if p.tenant == "" {
		return
	}
	t := p.all
	t.mu.Lock()
	defer t.mu.Unlock()
	if p.gone {
		return
	}
	p.gone = true
	if t.kept[p.holder] == p {
		delete(t.kept, p.holder)
	}
	if t.taken[p.tenant]--; t.taken[p.tenant] <= 0 {
		delete(t.taken, p.tenant)
	}
}
