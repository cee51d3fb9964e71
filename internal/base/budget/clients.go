package budget

import (
	"maps"
	"sync"
	"time"
)

// Clients has a token bucket for each client that was active lately.
type Clients struct {
	rate, burst float64 // tokens a second, and at most

	mu    sync.Mutex // guards below
	of    map[string]*bucket
	sweep int // how many buckets there may be before those that are full again are removed
}

type bucket struct {
	tokens float64 // below zero: a debt
	last   time.Time
}

// leastSweep is the least of Clients.sweep.
const leastSweep = 1024

// NewClients returns full buckets.
func NewClients(rate, burst int) *Clients {
	return &Clients{rate: float64(rate), burst: float64(burst), of: map[string]*bucket{}, sweep: leastSweep}
}

func (c *Clients) fill(b *bucket, now time.Time) {
	b.tokens = min(c.burst, b.tokens+now.Sub(b.last).Seconds()*c.rate)
	b.last = now
}

// Take takes a token of a client, or returns how long until there is one.
func (c *Clients) Take(client string) (ok bool, retry time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	b := c.bucketLocked(client)
	if b.tokens < 1 {
		return false, time.Duration((1-b.tokens)/c.rate*float64(time.Second)) + time.Millisecond
	}
	b.tokens--
	return true, 0
}

// Spend takes more tokens for what Take has let through, once its cost is known. They may be those
// to come.
func (c *Clients) Spend(client string, tokens int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.bucketLocked(client).tokens -= float64(tokens)
}

func (c *Clients) bucketLocked(client string) *bucket {
	now := time.Now()
	b := c.of[client]
	if b == nil {
		if len(c.of) >= c.sweep {
			maps.DeleteFunc(c.of, func(_ string, b *bucket) bool {
				c.fill(b, now)
				return b.tokens >= c.burst
			})
			c.sweep = max(leastSweep, 2*len(c.of))
		}
		b = &bucket{tokens: c.burst, last: now}
		c.of[client] = b
	}
	c.fill(b, now)
	return b
}
