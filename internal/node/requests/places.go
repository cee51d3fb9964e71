package requests

import (
	"fmt"
	"sync"
	"time"

	"github.com/tidewire/tidewire/wire"
)

// places counts what waits, streams or is held.
type places struct {
	mu      sync.Mutex // guards below
	all     int
	clients int            // those of clients
	of      map[string]int // those of each client that has one, by [Caller].Client
}

// take takes a place for a caller, or says why not.
func (p *places) take(c *Caller, limits *Config) (refused string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.all >= limits.Places, !c.Backend && p.clients >= limits.Places-limits.Places/4:
		return "the node has reached its limit of object streams, waits and held subscriptions (limits.object_waits)"
	case !c.Backend && p.of[c.Client] >= limits.PlacesPerClient:
		return fmt.Sprintf("this client has %d streams, waits and held subscriptions of objects, which is the limit (limits.object_waits_per_client)", p.of[c.Client])
	}
	p.all++
	if c.Backend {
		return ""
	}
	if p.of == nil {
		p.of = map[string]int{}
	}
	p.clients++
	p.of[c.Client]++
	return ""
}

func (p *places) free(c *Caller) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.all--
	if c.Backend {
		return
	}
	p.clients--
	p.of[c.Client]--
	if p.of[c.Client] == 0 {
		delete(p.of, c.Client)
	}
}

// TakePlace takes a place among what waits, streams or is held; free gives it back.
func (rs *Requests) TakePlace(c *Caller) (free func(), err error) {
	if rs.running.Err() != nil {
		return nil, wire.Draining()
	}
	if refused := rs.places.take(c, &rs.cfg); refused != "" {
		return nil, &wire.Error{Code: wire.CodeSubscriptionLimit, Message: refused, Retry: wire.Spread(5 * time.Second)}
	}
	return func() { rs.places.free(c) }, nil
}

// PlacesTaken returns the number of places that are taken.
func (rs *Requests) PlacesTaken() int {
	rs.places.mu.Lock()
	defer rs.places.mu.Unlock()
	return rs.places.all
}
