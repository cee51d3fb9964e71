package endpoints

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	lateLife      = 5 * time.Minute
	maxLateRoutes = 500
	maxLateWrites = 20
	maxLateBytes  = 10_000
	// A stray write counts for a route once it has overlapped so many of its requests in a row.
	strayOverlaps = 3
)

// lateWrite is a write that counts as part of each request of a route.
type lateWrite struct {
	statement
	form  form
	stray *strayWrite // nil if the write has had a request's context
	at    time.Time   // when it was remembered
}

// bounded returns a write that is small enough to remember. A larger one becomes an unknown write.
func (s statement) bounded() statement {
	if len(s.json) > maxLateBytes {
		return statement{sql: "CALL", json: unknownWrite}
	}
	return s
}

// routes remembers the late writes of each route. It may be used concurrently.
type routes struct {
	isUsed atomic.Bool // While it is false, a request needs no lock.

	mu     sync.Mutex // guards below
	byName map[string]*routeMemory
}

type routeMemory struct {
	changed time.Time
	writes  []lateWrite // one of each form, the latest last
	// overlaps says how many requests in a row each stray write has overlapped, up to the last one.
	overlaps map[*strayWrite]int
}

func (m *routeMemory) add(w lateWrite) {
	w.at = time.Now()
	others := slices.DeleteFunc(m.writes, func(other lateWrite) bool { return other.form == w.form })
	m.writes = append(others[max(0, len(others)+1-maxLateWrites):], w)
}

// remember adds a late write to a route.
func (r *routes) remember(route string, w lateWrite) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.changeLocked(route).add(w)
}

// countOverlaps notes the stray writes that a request has overlapped, and remembers those that now
// count for its route.
func (r *routes) countOverlaps(route string, overlapped []lateWrite) {
	if len(overlapped) == 0 && !r.isUsed.Load() {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(overlapped) == 0 {
		if memory := r.byName[route]; memory != nil {
			memory.overlaps = nil
		}
		return
	}
	memory := r.changeLocked(route)
	overlaps := map[*strayWrite]int{}
	for _, w := range overlapped {
		overlaps[w.stray] = memory.overlaps[w.stray] + 1
		if overlaps[w.stray] >= strayOverlaps {
			memory.add(w)
		}
	}
	memory.overlaps = overlaps
}

// lateWrites returns the writes that count for a route now.
func (r *routes) lateWrites(route string) []lateWrite {
	if !r.isUsed.Load() {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	memory := r.byName[route]
	if memory == nil {
		return nil
	}
	memory.writes = slices.DeleteFunc(memory.writes, func(w lateWrite) bool {
		return time.Since(w.at) > lateLife || w.stray != nil && w.stray.isJob.Load()
	})
	if len(memory.writes) == 0 && len(memory.overlaps) == 0 {
		delete(r.byName, route)
		r.isUsed.Store(len(r.byName) > 0)
	}
	return slices.Clone(memory.writes)
}

// changeLocked returns the memory of a route for a change, and adds it if it is new.
func (r *routes) changeLocked(route string) *routeMemory {
	if r.byName == nil {
		r.byName = map[string]*routeMemory{}
	}
	if r.byName[route] == nil {
		r.makeRoomLocked()
		r.byName[route] = &routeMemory{}
		r.isUsed.Store(true)
	}
	r.byName[route].changed = time.Now()
	return r.byName[route]
}

// makeRoomLocked forgets one route if there are too many: the oldest of those without a late write,
// or else the oldest of all.
func (r *routes) makeRoomLocked() {
	if len(r.byName) < maxLateRoutes {
		return
	}
	names := slices.Collect(maps.Keys(r.byName))
	idle := slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		memory := r.byName[name]
		return len(memory.writes) > 0 && time.Since(memory.changed) <= lateLife
	})
	if len(idle) > 0 {
		names = idle
	}
	delete(r.byName, slices.MinFunc(names, func(a, b string) int { return r.byName[a].changed.Compare(r.byName[b].changed) }))
}
