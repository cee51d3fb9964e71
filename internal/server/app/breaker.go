package app

import (
	"sync"
	"time"
)

const (
	// After maxFailures in a row, a circuit lets one request pass per probeInterval.
	maxFailures   = 10
	probeInterval = time.Second
	// minWitnesses is how many askers must see the backend fail before it counts as down for all.
	minWitnesses = 3
	// maxAskers bounds the askers with a circuit of their own. With more, all start afresh.
	maxAskers = 4096
)

// breaker spares a backend that cannot be reached. One client may be able to make its own requests
// time out, so each asker has a circuit, and the shared one opens only if several askers have
// failed with no success in between.
type breaker struct {
	mu        sync.Mutex // guards below
	shared    circuit
	witnesses map[string]bool // the askers of the shared circuit's failures, up to minWitnesses
	byAsker   map[string]*circuit
}

// circuit counts failures in a row.
type circuit struct {
	failures int
	probeAt  time.Time
}

func (c *circuit) allow() bool {
	if c.failures >= maxFailures && time.Now().Before(c.probeAt) {
		return false
	}
	c.probeAt = time.Now().Add(probeInterval)
	return true
}

// allowAsker reports whether an asker's question may be queued.
func (b *breaker) allowAsker(asker string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	own := b.byAsker[asker]
	return own == nil || own.allow()
}

// allowRequest reports whether a request may be sent.
func (b *breaker) allowRequest() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.witnesses) < minWitnesses || b.shared.allow()
}

// record notes whether the request for a batch has reached the backend.
func (b *breaker) record(batch []*pending, reached bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if reached {
		b.shared.failures = 0
		b.witnesses = nil
		for _, p := range batch {
			delete(b.byAsker, p.asker)
		}
		return
	}
	if b.witnesses == nil {
		b.witnesses = map[string]bool{}
	}
	if b.byAsker == nil || len(b.byAsker) >= maxAskers {
		b.byAsker = map[string]*circuit{}
	}
	b.shared.failures++
	for _, p := range batch {
		if len(b.witnesses) < minWitnesses {
			b.witnesses[p.asker] = true
		}
		if b.byAsker[p.asker] == nil {
			b.byAsker[p.asker] = &circuit{}
		}
		b.byAsker[p.asker].failures++
	}
}
