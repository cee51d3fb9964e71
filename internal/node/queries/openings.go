package queries

import (
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/base/timing"
)

// openingPlaces is how many subscriptions are read at a time. That is enough for each statement to
// serve many of them.
const openingPlaces = 500

// openings begins the reads of subscriptions in the order of their arrival. After a restart, the
// first users thus get whole screens while the last still wait, in place of all getting their
// cheapest query first. A subscription that waits has no goroutine, no entry and no deadline.
//
// A read that lasts longer than [timing.OpeningPlace] is overdue, and gives up its place. While a
// query has an overdue read, its further ones begin in their turn but take no place. So a slow or
// blocked query does not keep the others waiting.
//
// The zero value is ready, and safe for concurrent use.
type openings struct {
	mu      sync.Mutex // guards below, and the state of each opening
	waiting []*opening
	placed  int
	overdue map[string]int // by query
}

// opening is the read of one subscription.
type opening struct {
	query string
	// start begins the read without waiting for it, and has done called when it ends.
	start func(done func())
	state openingState
	timer *time.Timer // of a placed one
}

// openingState has these transitions:
//
//	openingWaits   → openingPlaced, or openingFree if its query has an overdue read
//	openingPlaced  → openingOverdue, or openingFree when it ends
//	openingOverdue → openingFree when it ends
type openingState uint8

const (
	openingWaits openingState = iota
	openingPlaced
	openingOverdue
	openingFree // It counts for nothing.
)

// add calls start when it is the turn of a read. start is called with a lock held.
func (all *openings) add(query string, start func(done func())) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.waiting = append(all.waiting, &opening{query: query, start: start})
	all.advanceLocked()
}

func (all *openings) advanceLocked() {
	for len(all.waiting) > 0 && all.placed < openingPlaces {
		o := all.waiting[0]
		all.waiting[0] = nil
		all.waiting = all.waiting[1:]
		o.state = openingFree
		if all.overdue[o.query] == 0 {
			o.state = openingPlaced
			all.placed++
			o.timer = time.AfterFunc(timing.OpeningPlace.Duration(), func() { all.expire(o) })
		}
		o.start(func() { all.end(o) })
	}
}

// expire takes the place from a read that is still running.
func (all *openings) expire(o *opening) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if o.state != openingPlaced {
		return
	}
	o.state = openingOverdue
	all.placed--
	if all.overdue == nil {
		all.overdue = map[string]int{}
	}
	all.overdue[o.query]++
	all.advanceLocked()
}

func (all *openings) end(o *opening) {
	all.mu.Lock()
	defer all.mu.Unlock()
	switch o.state {
	case openingPlaced:
		o.timer.Stop()
		all.placed--
	case openingOverdue:
		all.overdue[o.query]--
		if all.overdue[o.query] == 0 {
			delete(all.overdue, o.query)
		}
	}
	o.state = openingFree
	all.advanceLocked()
}
