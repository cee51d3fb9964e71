package endpoints

import (
	"maps"
	"time"

	"github.com/tidewire/tidewire/internal/node/source"
)

const (
	// leastLate is how much longer than usual a page must take to count as late.
	leastLate = 25 * time.Millisecond
	// pageGatherTime is how long a page waits for further signals before it refetches.
	pageGatherTime = 20 * time.Millisecond
	// turnLife is how long a turn is remembered.
	turnLife = time.Minute
	// A turn takes two round trips of the page's network, and up to two more for a new connection
	// to the backend, or for a preflight request.
	leastTrips, mostTrips = 2.0, 4.0
)

// turns times each page from its signal until it subscribes again. That shows a queue in front of
// the backend's workers, which no adapter can see.
type turns struct {
	byViewer map[viewer]*turn
	// trips is how many round trips the quicker of the viewers' first turns have lately taken.
	trips float64
}

type viewer struct {
	client source.Client
	route  uint32
}

// turn is the last signal of a viewer.
type turn struct {
	at      instant
	lane    *lane // that has paid; nil once the page has returned
	charged time.Duration
	// signals counts the viewer's tickets that were signalled together, and so refetch together.
	signals int
	// unloaded is the time of the request without a queue.
	unloaded   time.Duration
	hadOwnCost bool
	// usualWay is about the least time that the viewer's recent turns have spent outside their
	// requests. It is zero before the first has ended.
	usualWay time.Duration
}

func (ts *turns) begin(sub *subscription, now instant, at price) {
	v := viewer{sub.client, sub.route.Load()}
	if ts.byViewer[v] == nil {
		ts.byViewer[v] = &turn{}
	}
	t := ts.byViewer[v]
	if t.lane == nil || now.since(t.at) > pageGatherTime {
		t.signals = 0
	}
	t.signals++
	t.at = now
	t.lane = sub.lane
	t.charged = at.cost
	t.unloaded = at.unloaded
	t.hadOwnCost = sub.hasOwnCost
}

// answeredBy returns the turn to which a new subscription is the page's return, or nil.
func (ts *turns) answeredBy(sub *subscription) *turn {
	t := ts.byViewer[viewer{sub.client, sub.route.Load()}]
	if t == nil || t.lane == nil || sub.arrival.after < t.at {
		return nil
	}
	return t
}

// end judges the turn to which a subscription is the return. A request waits either before a worker
// takes it, which lengthens the page's way, or inside an asynchronous backend, which lengthens its
// own time. That time varies anyway, so its first eighth beyond the usual does not count.
func (ts *turns) end(t *turn, sub *subscription) pageReturn {
	a := sub.arrival
	way := max(0, a.at.since(t.at)-a.held-sub.took)
	if t.usualWay == 0 {
		t.usualWay = ts.estimateWay(a, way)
	}
	waited := way - t.usualWay + max(0, sub.took-t.unloaded*9/8)
	t.usualWay += min((way-t.usualWay)/2, t.usualWay/8)
	t.lane = nil
	isLate := waited > max(leastLate, t.unloaded/2)
	cost := min(t.charged, 2*sub.took)
	return pageReturn{signalled: t.at, at: a.at, cost: cost, requests: t.signals, isLate: isLate}
}

// estimateWay returns how long the way of a viewer's first turn would have been without a queue. A
// ticket travels from the backend to the node in one round trip of that viewer's network.
func (ts *turns) estimateWay(a arrival, way time.Duration) time.Duration {
	trip := float64(max(a.travelled, time.Millisecond))
	estimate := pageGatherTime + time.Duration(ts.trips*trip)
	// The number falls quickly and rises slowly, so that it does not follow a queue.
	step := min(max(float64(way-pageGatherTime)/trip-ts.trips, -0.25), 0.02)
	ts.trips = min(max(ts.trips+step, leastTrips), mostTrips)
	return estimate
}

func (ts *turns) sweep(now instant) {
	maps.DeleteFunc(ts.byViewer, func(_ viewer, t *turn) bool { return t.at.add(turnLife) < now })
}
