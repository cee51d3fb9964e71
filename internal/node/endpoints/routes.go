package endpoints

import (
	"cmp"
	"hash/crc32"
	"maps"
	"slices"
	"sync"
	"time"
)

const maxRoutes = 200

// Route describes the requests of one route of the application.
type Route struct {
	// ID is what a ticket says of its route. It is the same on every node.
	ID uint32 `json:"id"`
	// Name is empty on a node that has only signalled the tickets of other nodes.
	Name    string `json:"name"`
	Tickets int64  `json:"tickets"`
	Signals int64  `json:"signals"`
	// CostMs is the mean time of its recent requests. WaitMs is the mean time that its recent
	// signals have waited for their turn.
	CostMs float64 `json:"costMs"`
	WaitMs float64 `json:"waitMs"`
	// Reads says how the ticket of the time ReadAt is followed. That is the latest one whose tables
	// were all described.
	Reads  []Read    `json:"reads"`
	ReadAt time.Time `json:"readAt,omitzero"`

	used time.Time
}

// Add merges what another node knows of the route. It keeps the longer of each two times.
func (r *Route) Add(other Route) {
	r.Name = cmp.Or(r.Name, other.Name)
	r.Tickets += other.Tickets
	r.Signals += other.Signals
	r.CostMs = max(r.CostMs, other.CostMs)
	r.WaitMs = max(r.WaitMs, other.WaitMs)
	if other.ReadAt.After(r.ReadAt) {
		r.Reads, r.ReadAt = other.Reads, other.ReadAt
	}
}

// Read is a table, or something else that a request depends on.
type Read struct {
	Name string `json:"name"`
	// Followed is "key", "whole", "timer" or "paused". All but the first have a Cause and a Fix.
	Followed string `json:"followed"`
	Cause    string `json:"cause,omitempty"`
	Fix      string `json:"fix,omitempty"`
}

// Record has the most recently used routes, and the findings. The zero value is empty. It may be
// used concurrently, also by several services.
type Record struct {
	notes notes

	mu     sync.Mutex // guards routes
	routes map[uint32]*Route
}

// follow moves a mean an eighth of the way towards a new value. A zero mean takes the value.
func follow(mean, value float64) float64 {
	if mean == 0 {
		return value
	}
	return mean + (value-mean)/8
}

func routeID(name string) uint32 { return crc32.ChecksumIEEE([]byte(name)) }

// update changes a route. A new one may take the place of the least recently used.
func (r *Record) update(id uint32, change func(*Route)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.routes == nil {
		r.routes = map[uint32]*Route{}
	}
	if r.routes[id] == nil {
		if len(r.routes) == maxRoutes {
			byUse := func(a, b *Route) int { return a.used.Compare(b.used) }
			delete(r.routes, slices.MinFunc(slices.Collect(maps.Values(r.routes)), byUse).ID)
		}
		r.routes[id] = &Route{ID: id, Reads: []Read{}}
	}
	r.routes[id].used = time.Now()
	change(r.routes[id])
}

// Routes returns the routes in no order.
func (r *Record) Routes() (routes []Route) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, route := range r.routes {
		routes = append(routes, *route)
	}
	return routes
}

// nameOf returns "" for a route of which this record has no ticket.
func (r *Record) nameOf(id uint32) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if route := r.routes[id]; route != nil {
		return route.Name
	}
	return ""
}

// noteSignal counts the signal of a due subscription for its route. An unreadable ticket has none.
func (r *Record) noteSignal(sub *subscription, now instant) {
	id, waited := sub.route.Load(), now.since(sub.dueAt)
	if id == 0 {
		return
	}
	r.update(id, func(route *Route) {
		route.Signals++
		if !sub.isHidden {
			route.WaitMs = follow(route.WaitMs, waited.Seconds()*1000)
		}
	})
	// Old tickets wait after each restart, which is not their route's fault.
	if waited > longWait && sub.state != dueUnsure {
		r.notes.add(time.Now(), waitsFinding(cmp.Or(r.nameOf(id), "a route of another node")))
	}
}

// readsOf returns how the ticket of a draft is followed.
func readsOf(d *draft) []Read {
	reads := []Read{}
	for _, w := range d.watches {
		if _, isWhole := d.whole[w.table]; !isWhole {
			reads = append(reads, Read{Name: w.table.String(), Followed: "key"})
		}
	}
	for _, f := range d.whole {
		reads = append(reads, Read{Name: f.Subject, Followed: "whole", Cause: f.Message, Fix: f.Fix})
	}
	for _, f := range d.timed {
		reads = append(reads, Read{Name: f.Subject, Followed: "timer", Cause: f.Message, Fix: f.Fix})
	}
	slices.SortStableFunc(reads, func(a, b Read) int { return cmp.Compare(a.Name, b.Name) })
	return slices.Compact(reads)
}
