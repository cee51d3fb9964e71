package queries

import (
	"container/list"
	"context"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/base/timing"
)

// openingPlaces is how many subscriptions are read at a time. That is enough for each statement to
// serve many of them.
const openingPlaces = 500

// openings begins the reads of subscriptions in the order of their arrival. After a restart, the
// first users thus get whole screens while the last still wait, in place of all getting their
// cheapest query first. A subscription that waits has no goroutine, no entry and no deadline. It
// leaves the queue when it ends, so the limits on subscriptions also bound the queue.
//
// A read is overdue, and gives up its place, when neither it nor another read of its query has
// ended for [timing.OpeningPlace]. While others end, the node is only busy, and more reads at once
// would delay them all. While a query has an overdue read, its further ones begin in their turn but
// take no place. So a slow or blocked query keeps the others waiting only until its first read is
// overdue.
//
// The zero value is ready, and safe for concurrent use.
type openings struct {
	mu      sync.Mutex // guards below, and the state of each opening
	waiting list.List  // of *opening
	placed  int
	overdue map[string]int // by query
	// endedAt has, for each declared query, when the last of its reads that had a place has ended.
	endedAt map[string]time.Time
}

// opening is the read of one subscription.
type opening struct {
	query string
	// start begins the read without waiting for it, and has done called when it ends.
	start func(done func())
	// unwatch stops watching the context of one that waits. It is false if that has ended.
	unwatch func() bool
	state   openingState
	timer   *time.Timer // of a placed one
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

// add calls start when it is the turn of a read, and drops the read if ctx ends before that. start
// is called with a lock held.
func (all *openings) add(ctx context.Context, query string, start func(done func())) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.overdue == nil {
		all.overdue = map[string]int{}
		all.endedAt = map[string]time.Time{}
	}
	o := &opening{query: query, start: start}
	queued := all.waiting.PushBack(o)
	o.unwatch = context.AfterFunc(ctx, func() {
		all.mu.Lock()
		defer all.mu.Unlock()
		all.waiting.Remove(queued) // This does nothing if its turn has just come.
	})
	all.advanceLocked()
}

func (all *openings) advanceLocked() {
	for all.waiting.Len() > 0 && all.placed < openingPlaces {
		o := all.waiting.Remove(all.waiting.Front()).(*opening)
		isWanted := o.unwatch()
		if !isWanted {
			continue
		}
		o.state = openingFree
		if all.overdue[o.query] == 0 {
			o.state = openingPlaced
			all.placed++
			o.timer = time.AfterFunc(timing.OpeningPlace.Duration(), func() { all.expire(o) })
		}
		o.start(func() { all.end(o) })
	}
}

// expire takes the place from a read that is still running, unless its query makes progress.
func (all *openings) expire(o *opening) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if o.state != openingPlaced {
		return
	}
	if rest := timing.OpeningPlace.Duration() - time.Since(all.endedAt[o.query]); rest > 0 {
		o.timer.Reset(rest)
		return
	}
	o.state = openingOverdue
	all.placed--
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
		all.endedAt[o.query] = time.Now()
	case openingOverdue:
		all.overdue[o.query]--
		if all.overdue[o.query] == 0 {
			delete(all.overdue, o.query)
		}
	}
	o.state = openingFree
	all.advanceLocked()
}
