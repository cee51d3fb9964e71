// Package budget has the token buckets that bound the connections of a node, the frames of a
// connection and the requests of a client.
//
// A bucket starts full. It never waits: it returns a token, or the time until there is one.
package budget

import (
	"maps"
	"math/rand/v2"
	"sync"
	"time"
)

// Accepts is a token bucket for connections, or for what else is counted by address. It tells
// refused clients when to come back, and spreads them over the time that it takes to serve them.
//
// An address that connects all the time does not keep out the others. In each second, an address
// may take as many tokens as it leaves free. One that has taken none may take one of those to come.
// The refused clients of an address count for at most one burst in the delays of others.
type Accepts struct {
	rate, burst float64 // tokens a second, and at most

	mu      sync.Mutex // guards below
	tokens  float64    // below zero: those to come are taken
	waiting float64    // how many refused clients will come back; it falls at rate
	last    time.Time
	since   time.Time // beginning of lately
	callers map[string]*caller

	strangers *strangers // of this bucket and its twins
}

// strangers is the time that clients whose credential is refused may take of the authenticator.
type strangers struct {
	mu    sync.Mutex // guards below
	spare time.Duration
	last  time.Time
}

// caller is an address that took a token lately, or from which refused clients will come back.
type caller struct {
	taken   int     // lately
	waiting float64 // as Accepts.waiting
}

// Bounds of Accepts.
const (
	lately       = time.Second // or the time in which the bucket fills, if that is shorter
	ahead        = 1.0 / 4     // of the burst may be taken of the tokens to come
	longest      = 60          // seconds that a client has to wait
	strangerTime = 4           // seconds in each second
)

// NewAccepts returns a full bucket.
func NewAccepts(rate, burst float64) *Accepts {
	now := time.Now()
	return &Accepts{
		rate: rate, burst: burst, tokens: burst, last: now, since: now, callers: map[string]*caller{},
		strangers: &strangers{spare: strangerTime * time.Second, last: now},
	}
}

// Twin returns another full bucket of the same size, for something else that an address does. The
// strangers of both share their time.
func (b *Accepts) Twin() *Accepts {
	t := NewAccepts(b.rate, b.burst)
	t.strangers = b.strangers
	return t
}

// Take takes a token for a client at an address, or returns how long to wait.
func (b *Accepts) Take(address string) (ok bool, retry time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.refillLocked(time.Now())
	c := b.callers[address]
	if c == nil {
		c = &caller{}
		b.callers[address] = c
	}
	if float64(c.taken) <= b.tokens-1 || c.taken == 0 && b.tokens >= 1-b.burst*ahead {
		b.tokens--
		c.taken++
		return true, 0
	}
	if c.waiting < b.burst {
		b.waiting = min(b.waiting+1, longest*b.rate)
	}
	c.waiting = min(c.waiting+1, longest*b.rate)
	wait := max(b.waiting, c.waiting) / b.rate * (0.75 + rand.Float64()/2)
	return false, max(50*time.Millisecond, time.Duration(wait*float64(time.Second)))
}

func (b *Accepts) refillLocked(now time.Time) {
	gain := now.Sub(b.last).Seconds() * b.rate
	b.last = now
	b.tokens = min(b.burst, b.tokens+gain)
	b.waiting = max(0, b.waiting-gain)
	period := now.Sub(b.since).Seconds()
	if period < min(lately.Seconds(), b.burst/b.rate) {
		return
	}
	b.since = now
	maps.DeleteFunc(b.callers, func(_ string, c *caller) bool {
		c.taken, c.waiting = 0, c.waiting-period*b.rate
		return c.waiting <= 0
	})
}

// GiveBack returns the token of a stranger, which is a client whose credential was refused or could
// not be checked. Finding that out took some time. Strangers may take four seconds of it in each
// second, which is thousands where it is cheap. Beyond that they keep their tokens, so that the
// bucket protects an expensive authenticator.
func (b *Accepts) GiveBack(address string, took time.Duration) {
	if !b.strangers.take(took) {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.tokens = min(b.burst, b.tokens+1)
	if c := b.callers[address]; c != nil && c.taken > 0 {
		c.taken--
	}
}

func (s *strangers) take(d time.Duration) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	s.spare = min(strangerTime*time.Second, s.spare+strangerTime*now.Sub(s.last))
	s.last = now
	if s.spare < d {
		return false
	}
	s.spare -= d
	return true
}

// Spend takes more tokens for what Take has let through, once its cost is known. They may be those
// to come.
func (b *Accepts) Spend(address string, tokens int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.tokens -= float64(tokens)
	if c := b.callers[address]; c != nil {
		c.taken += tokens
	}
}

// Frames is the token bucket of one connection, with a count of refused frames. It is small,
// because each connection has one. It must not be used concurrently.
type Frames struct {
	tokens float32
	last   uint32 // milliseconds, on the owner's clock
	over   uint32 // frames refused since the bucket was last half full
}

// NewFrames returns a full bucket.
func NewFrames(now uint32, burst int) Frames { return Frames{tokens: float32(burst), last: now} }

// Take takes tokens at a time in milliseconds, or returns how long until there is one. All but the
// first may be those to come. stubborn is true if more frames than a burst were refused without a
// pause: the client ignores the refusals.
func (b *Frames) Take(now uint32, tokens, rate, burst int) (ok bool, retry time.Duration, stubborn bool) {
	b.tokens = min(float32(burst), b.tokens+float32(now-b.last)*float32(rate)/1000)
	b.last = now
	if b.tokens >= float32(burst)/2 {
		b.over = 0
	}
	if b.tokens >= 1 {
		b.tokens -= float32(tokens)
		return true, 0, false
	}
	b.over++
	return false, time.Duration((1-b.tokens)/float32(rate)*1000+1) * time.Millisecond, b.over > uint32(burst)
}
