package endpoints

import (
	"cmp"
	"iter"
	"math/bits"
	"slices"
	"time"
)

const (
	// burstTime is for how long a lane may save the whole share.
	burstTime = 100 * time.Millisecond
	// The first lane has all costs below firstLaneCost. Such short times vary by far more than a
	// factor of two, which would scatter one crowd over several lanes, with uneven turns. There are
	// enough lanes for [mostCost].
	firstLaneCost, laneCount = 64 * time.Millisecond, 10
	// answerTime is how long, beyond twice its cost, a signal may go without any page's return.
	answerTime = time.Second
	// calmTime is for how long after the last wait of a signal the backend may still have a queue.
	calmTime = 30 * time.Second
)

// pacer decides which of the due subscriptions are signalled when. It is pure: it has no clock, and
// sends nothing.
//
// A signal costs the time that its route takes, and the pacer spends its [share] of the backend's
// time. The [lane]s divide that equally. With a fixed limit, all signals cost the same, and the
// pacer allows that number a second, with an equal burst.
//
// Two kinds of signal never wait for the share. A hidden page makes no request, and a lone signal
// meets no other refetch at the backend.
type pacer struct {
	limit int // signals a second, or zero
	share share
	costs costs
	turns turns

	lanes    [laneCount]lane
	hidden   lane // It pays nothing.
	length   int  // of all lanes
	refilled instant
	burst    time.Duration // at that time
	heldAt   instant       // when a signal last waited
	// busyUntil is when the backend should have served the pages that have been signalled.
	busyUntil instant
	// answerDue is when a page should have returned. It is zero if one has since the last signal.
	answerDue instant
}

// lane has the due subscriptions whose costs are within about a factor of two. A signal may
// overdraw its lane's balance, and the next one waits until that is repaid. So a route of 5 s holds
// up its own lane for 5 s, while the others go on.
type lane struct {
	balance time.Duration // of the backend's time
	// queues has one for each due state, from the most urgent. offers counts the turns of each.
	queues [3]queue
	offers [3]int
}

func (l *lane) length() int { return l.queues[0].length + l.queues[1].length + l.queues[2].length }

func (l *lane) queueOf(due state) *queue { return &l.queues[dueByKey-due] }

// next returns the subscription whose turn it is, or nil. A more urgent queue goes first, but
// leaves every fourth turn to those after it.
func (l *lane) next() *subscription {
	after := l.length()
	for i := range l.queues {
		q := &l.queues[i]
		if q.length == 0 {
			continue
		}
		after -= q.length
		l.offers[i]++
		if after == 0 || l.offers[i]%4 != 0 {
			return q.next()
		}
	}
	return nil
}

func newPacer(limit int) *pacer {
	return &pacer{
		limit: limit, share: share{workers: firstShare}, costs: costs{},
		turns: turns{byViewer: map[viewer]*turn{}, trips: mostTrips},
	}
}

// add queues a subscription whose state is due.
func (p *pacer) add(sub *subscription, now instant) {
	switch {
	case sub.isHidden:
		sub.lane = &p.hidden
	case p.limit > 0:
		sub.lane = &p.lanes[0]
	default:
		sub.lane = &p.lanes[bits.Len64(uint64(p.costs.of(sub, now).listed/firstLaneCost))]
	}
	sub.lane.queueOf(sub.state).add(sub)
	p.length++
}

func (p *pacer) remove(sub *subscription) {
	sub.lane.queueOf(sub.state).remove(sub)
	p.length--
}

// ready yields the subscriptions that may be signalled now. The caller removes each.
func (p *pacer) ready(now instant) iter.Seq[*subscription] {
	return func(yield func(*subscription) bool) {
		p.refill(now)
		for p.hidden.length() > 0 {
			if !yield(p.hidden.next()) {
				return
			}
		}
		for i := range p.lanes {
			l := &p.lanes[i]
			isLone := l.length() == 1 && p.length == 1 && now >= p.busyUntil
			if isLone && p.limit == 0 {
				l.balance = max(l.balance, 0)
			}
			for l.length() > 0 && l.balance >= 0 {
				sub := l.next()
				p.charge(sub, now)
				if !yield(sub) {
					return
				}
			}
		}
		if p.length > 0 {
			p.heldAt = now
		}
		p.share.adjust(now, p.length > 0 && !p.isUnanswered(now))
	}
}

// isUnanswered reports whether no page has returned although some should have. The backend may then
// have stalled, and would find all further requests in its queue afterwards.
func (p *pacer) isUnanswered(now instant) bool { return p.answerDue != 0 && now > p.answerDue }

// rate returns the share that the pacer may spend now, and the most that a lane may save.
func (p *pacer) rate(now instant) (workers float64, burst time.Duration) {
	if p.limit > 0 {
		// The last signal of a burst overdraws the balance.
		return 1, time.Second - time.Second/time.Duration(p.limit)
	}
	workers = p.share.workers
	if p.isUnanswered(now) {
		workers = leastShare
	}
	return workers, time.Duration(workers * float64(burstTime))
}

// refill divides the gain since the last call equally. What a full lane leaves goes to the others.
func (p *pacer) refill(now instant) {
	workers, burst := p.rate(now)
	gain := time.Duration(workers * float64(min(now.since(p.refilled), time.Minute)))
	p.refilled = now
	var fullestFirst [laneCount]*lane
	for i := range p.lanes {
		fullestFirst[i] = &p.lanes[i]
	}
	slices.SortFunc(fullestFirst[:], func(a, b *lane) int { return cmp.Compare(b.balance, a.balance) })
	for i, l := range fullestFirst {
		if l.balance >= min(burst, p.burst) {
			l.balance = burst // A full lane stays full, so that idle ones take nothing as the share grows.
		}
		part := min(burst-l.balance, gain/time.Duration(laneCount-i))
		l.balance += part
		gain -= part
		p.share.noteSpent(part)
	}
	p.burst = burst
}

// charge takes the cost of a signal from its lane.
func (p *pacer) charge(sub *subscription, now instant) {
	if p.limit > 0 {
		sub.lane.balance -= time.Second / time.Duration(p.limit)
		return
	}
	at := p.costs.of(sub, now)
	sub.lane.balance -= at.cost
	p.busyUntil = max(p.busyUntil, now.add(at.cost))
	p.turns.begin(sub, now, at)
	if due := now.add(2*at.cost + answerTime); p.answerDue == 0 || due < p.answerDue {
		p.answerDue = due
	}
}

// noteArrival learns from a new subscription, which may be the return of a signalled page.
func (p *pacer) noteArrival(sub *subscription) {
	isCalm := p.share.workers == leastShare || p.heldAt.add(calmTime) < sub.arrival.at
	t := p.turns.answeredBy(sub)
	if t == nil {
		sub.hasOwnCost = p.costs.note(sub, isCalm)
		return
	}
	p.answerDue = 0
	// The time of an older adapter's request is an estimate, and may be too long.
	sub.took = max(leastCost, min(sub.took, sub.arrival.at.since(t.at)))
	// A cost that was far too high must not hold up the next page.
	t.lane.balance += max(0, t.charged-2*sub.took)
	page := p.turns.end(t, sub)
	p.share.noteReturn(page)
	sub.took = min(sub.took, 2*farOff*t.charged) // More than that is probably a stall.
	// A crowd on an exceptional page raises its route's mean for a while, and is still exceptional.
	isConfirmed := t.hadOwnCost && 2*sub.took > t.charged
	sub.hasOwnCost = p.costs.note(sub, isCalm) || isConfirmed
}

// spread returns the time over which visible pages must spread one request each, if the node does
// not pace them. Such requests come at random, so they get only three quarters of the share. A
// ticket's own cost does not count, since it may be left from a queue of long ago.
func (p *pacer) spread(subs iter.Seq[*subscription], now instant) time.Duration {
	var total time.Duration
	count := 0
	for sub := range subs {
		if !sub.isHidden && !sub.isWatcher {
			total += p.costs.ofRoute(sub, now).cost
			count++
		}
	}
	if p.limit > 0 {
		return time.Duration(count) * time.Second / time.Duration(p.limit)
	}
	return time.Duration(float64(total) / (0.75 * p.share.workers))
}

func (p *pacer) sweep(now instant) {
	p.costs.sweep(now)
	p.turns.sweep(now)
}
