package app

import (
	"crypto/sha256"
	"hash/maphash"
	"slices"
	"sync"
	"time"
)

const (
	maxCacheBytes = 64 << 20
	entryOverhead = 512 // bytes that an entry counts for besides its JSON
	maxLogins     = 16  // that an answer remembers; an older one is asked about again
)

type cacheKey [sha256.Size]byte

// flight is a question in progress. Its answer is void if its actor is invalidated meanwhile.
type flight struct {
	key         cacheKey
	seq         uint64   // flights that begin later have higher numbers
	logins      []uint64 // hashes of the logins that were seen before it began
	invalidated []string
	superseded  bool // a later flight has ended, so this one's answer is not cached
}

// cache keeps answers for as long as the backend allows. When full, it evicts at random.
type cache struct {
	mu      sync.Mutex // guards below, and the flights
	answers map[cacheKey]*answer
	byActor map[string]map[cacheKey]bool
	flights map[*flight]bool
	bytes   int
	begun   uint64 // flights
	seed    maphash.Seed
}

func newCache() *cache {
	return &cache{answers: map[cacheKey]*answer{}, byActor: map[string]map[cacheKey]bool{}, flights: map[*flight]bool{}, seed: maphash.MakeSeed()}
}

// begin returns a cached answer that knows the login, or else a flight to pass to end. An answer
// that does not know it stays until it is replaced, so that others can use it during an outage.
func (c *cache) begin(key cacheKey, login string) (*answer, *flight) {
	c.mu.Lock()
	defer c.mu.Unlock()
	hash := maphash.String(c.seed, login)
	var logins []uint64
	switch a := c.answers[key]; {
	case a == nil:
	case !time.Now().Before(a.expires):
		logins = a.logins
		c.removeLocked(key)
	case login == "" || slices.Contains(a.logins, hash):
		return a, nil
	default:
		logins = a.logins
	}
	if login != "" && !slices.Contains(logins, hash) {
		logins = slices.Concat(logins[max(0, len(logins)+1-maxLogins):], []uint64{hash})
	}
	c.begun++
	f := &flight{key: key, seq: c.begun, logins: logins}
	c.flights[f] = true
	return nil, f
}

// end replaces the cached answer by a new one, which may be nil, unless that is void.
func (c *cache) end(f *flight, a *answer) (void bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.flights, f)
	if a == nil {
		return false
	}
	if slices.Contains(f.invalidated, a.actor.ID) || slices.Contains(f.invalidated, "") {
		return true
	}
	if f.superseded {
		return false
	}
	key := f.key
	if len(f.logins) > 0 {
		for other := range c.flights {
			other.superseded = other.superseded || other.key == key && other.seq < f.seq
		}
	}
	c.removeLocked(key)
	if a.expires.IsZero() {
		return false
	}
	a.logins = f.logins
	for other := range c.answers {
		if c.bytes+a.size <= maxCacheBytes {
			break
		}
		c.removeLocked(other)
	}
	if c.byActor[a.actor.ID] == nil {
		c.byActor[a.actor.ID] = map[cacheKey]bool{}
	}
	c.answers[key], c.byActor[a.actor.ID][key] = a, true
	c.bytes += a.size
	return false
}

func (c *cache) removeLocked(key cacheKey) {
	a := c.answers[key]
	if a == nil {
		return
	}
	c.bytes -= a.size
	delete(c.answers, key)
	if delete(c.byActor[a.actor.ID], key); len(c.byActor[a.actor.ID]) == 0 {
		delete(c.byActor, a.actor.ID)
	}
}

func (c *cache) invalidate(actor string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for f := range c.flights {
		f.invalidated = append(f.invalidated, actor)
	}
	if actor == "" {
		clear(c.answers)
		clear(c.byActor)
		c.bytes = 0
	}
	for key := range c.byActor[actor] {
		c.removeLocked(key)
	}
}
