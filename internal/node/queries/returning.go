package queries

import (
	"crypto/sha256"
	"fmt"
	"sync"
	"time"
)

const (
	// returnWithin is how long a client that has lost its connection keeps its claim to memory.
	returnWithin = 30 * time.Second
	// maxReturning bounds the claims. Beyond it, the oldest is forgotten.
	maxReturning = 100_000
)

// returning remembers the subscriptions that have lately ended with their connections, so that
// [Config.LiveBytes] does not take them for new ones. It is safe for concurrent use.
type returning struct {
	mu     sync.Mutex // guards below
	counts map[returnKey]int
	queue  []departure // oldest first
}

// returnKey stands for a client, a query and an input.
type returnKey [sha256.Size]byte

type departure struct {
	key returnKey
	at  time.Time
}

func (s *subscription) returnKey() returnKey {
	return sha256.Sum256(fmt.Appendf(nil, "%q %q %s", s.client.Share(), s.name, s.input))
}

func (r *returning) add(key returnKey) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.counts == nil {
		r.counts = map[returnKey]int{}
	}
	r.counts[key]++
	r.queue = append(r.queue, departure{key, time.Now()})
	r.trimLocked()
}

func (r *returning) has(key returnKey) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.trimLocked()
	return r.counts[key] > 0
}

func (r *returning) trimLocked() {
	for len(r.queue) > maxReturning || len(r.queue) > 0 && time.Since(r.queue[0].at) > returnWithin {
		key := r.queue[0].key
		r.queue = r.queue[1:]
		r.counts[key]--
		if r.counts[key] == 0 {
			delete(r.counts, key)
		}
	}
}
