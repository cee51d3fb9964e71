package endpoints

import (
	"maps"
	"time"
)

const (
	// A request counts with a time between these bounds. A page gives it up after 25 s.
	leastCost, mostCost = 100 * time.Microsecond, 25 * time.Second
	// unknownCost is the time of the request behind an unreadable ticket.
	unknownCost = 50 * time.Millisecond
	costMemory  = 10 * time.Second
	// farOff is the factor by which an exceptional time differs from the mean.
	farOff = 4
	// costLife is how long the cost of a route outlasts its subscriptions.
	costLife = time.Minute
)

// costs has the time that each route with subscriptions takes. A ticket's own time would not do:
// on an asynchronous backend, it includes the queue of its moment.
type costs map[uint32]*routeCost

type routeCost struct {
	mean time.Duration
	// listed follows the mean only by large steps, so that the route's crowd stays in one [lane].
	listed time.Duration
	// unloaded is the least mean since refetches last left the backend alone. A queue that grows
	// slowly would raise the mean, and then never look late beside it.
	unloaded time.Duration
	// latest is the mean of only the last few requests.
	latest time.Duration
	// count is the number of its requests, of which the last came at notedAt.
	count           int
	notedAt, usedAt instant
}

// price is what a pacer needs to know about the request that a signal causes.
type price struct{ cost, listed, unloaded time.Duration }

// note takes the time of a new subscription's request. It reports whether that is exceptional, as
// the page of a large tenant may be. isCalm says that refetches cannot have slowed it.
//
// The mean is that of about the last [costMemory], or of the last eight requests if those took
// longer. So one slow request raises it only a little.
func (c costs) note(sub *subscription, isCalm bool) (isExceptional bool) {
	took, now := sub.took, sub.arrival.at
	known := c[sub.route.Load()]
	if known == nil {
		known = &routeCost{mean: took, latest: took, unloaded: took}
		c[sub.route.Load()] = known
	}
	isExceptional = took > farOff*known.mean
	known.count++
	weight := min(now.since(known.notedAt).Seconds()/costMemory.Seconds(), 1.0/8)
	weight = max(weight, 1/float64(known.count))
	known.mean += time.Duration(weight * float64(min(took, farOff*known.mean)-known.mean))
	known.latest += (took - known.latest) / 4
	if farOff*known.latest < known.mean {
		known.mean = known.latest // The mean was left from a queue, or from a cold start.
	}
	if known.mean > known.listed*3/2 || known.mean < known.listed*2/3 {
		known.listed = known.mean
	}
	// The mean of the first few requests says little.
	if isCalm || known.mean < known.unloaded || known.count <= 8 {
		known.unloaded = known.mean
	}
	known.notedAt = now
	known.usedAt = now
	return isExceptional
}

// of returns the price of a subscription's signal.
func (c costs) of(sub *subscription, now instant) price {
	if sub.hasOwnCost {
		return price{sub.took, sub.took, sub.took}
	}
	return c.ofRoute(sub, now)
}

// ofRoute returns the usual price on a subscription's route, and keeps that route from being swept.
func (c costs) ofRoute(sub *subscription, now instant) price {
	known := c[sub.route.Load()]
	if known == nil {
		return price{sub.took, sub.took, sub.took}
	}
	known.usedAt = now
	return price{known.mean, known.listed, known.unloaded}
}

func (c costs) sweep(now instant) {
	maps.DeleteFunc(c, func(_ uint32, known *routeCost) bool { return known.usedAt.add(costLife) < now })
}
