package live

import (
	"cmp"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/rls/rlsplan"
)

// defaultInterval is how often results are reread whose rules or policies depend on something that
// neither a change nor a known boundary announces.
const defaultInterval = time.Minute

// shortest returns the shorter of two intervals, where zero stands for none.
func shortest(a, b time.Duration) time.Duration {
	if a == 0 || b == 0 {
		return max(a, b)
	}
	return min(a, b)
}

// sharedInterval is the shortest interval that the variants of a query need, or zero.
type sharedInterval struct{ nanoseconds atomic.Int64 }

func (i *sharedInterval) shorten(to time.Duration) {
	for {
		old := i.nanoseconds.Load()
		if i.nanoseconds.CompareAndSwap(old, int64(shortest(time.Duration(old), to))) {
			return
		}
	}
}

// dueAt reports whether the interval ends in a second of the engine's life.
func (i *sharedInterval) dueAt(seconds int64) bool {
	every := i.nanoseconds.Load() / int64(time.Second)
	return every > 0 && seconds%every == 0
}

// intervals are those that bear on one template. Each is zero unless it was declared.
type intervals struct {
	query, guard time.Duration
	entities     map[string]time.Duration
}

func (d *declarations) intervalsOf(tp *template) intervals {
	d.mu.Lock()
	defer d.mu.Unlock()
	return intervals{query: tp.def.Every, guard: tp.guardEvery, entities: d.entities.intervals}
}

// forClock returns the interval for something that only a read can find, and that the template
// reaches through some entities. Any declared interval replaces the default.
func (i intervals) forClock(entities ...string) time.Duration {
	declared := shortest(i.query, i.guard)
	for _, name := range entities {
		declared = shortest(declared, i.entities[name])
	}
	return cmp.Or(declared, defaultInterval)
}

// forUnfollowed returns the interval for policies of an entity that read a table which the feed
// lacks. A query can only shorten it, because it is the delay of a revocation.
func (i intervals) forUnfollowed(entity string) time.Duration {
	return shortest(i.query, cmp.Or(shortest(i.guard, i.entities[entity]), rlsplan.UnfollowedInterval))
}

// forUnknownBoundaries returns the interval for the results of a query that lack some boundaries.
func (i intervals) forUnknownBoundaries(q *query.Query) (every time.Duration) {
	if clock := q.Clock; clock != nil {
		for _, entities := range clock.Entities {
			every = shortest(every, i.forClock(entities...))
		}
	}
	return every
}
