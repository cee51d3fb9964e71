package endpoints

import "time"

const (
	firstShare, leastShare = 1.0, 0.5
	// A round lasts at least roundTime, and until roundPages have returned.
	roundTime, roundPages = 250 * time.Millisecond, 6
	// A share grows by quickGrowth in a round, and near its ceiling by slowGrowth in a second.
	quickGrowth, slowGrowth = 0.3, 0.08
)

// share is the number of the backend's workers that refetches may keep busy. Nobody tells the node
// how many there are, so it finds out as TCP does. It takes more while signals wait and pages
// return on time. When they return late, requests queue, so the backend does all that it can. The
// share then becomes half of that.
//
// A backend with 10 spare workers sees 1, 1.3, 1.7 and so on, until a queue shows a ceiling of 10.
// The share then moves between 5 and 10, and is back at 5 about every 9 s. After a stall has halved
// it several times, it grows quickly until it is at half of its ceiling again.
type share struct {
	workers float64
	// ceiling is the share at which requests last began to queue, or zero.
	ceiling float64
	// changedAt is when the share last changed, and halvedAt when it last fell. Earlier signals say
	// nothing about the new share.
	changedAt, halvedAt instant
	// proofs counts the pages that have tried the present share, and were on time.
	proofs int
	// isQueueing means that no round has been on time since halvedAt.
	isQueueing bool
	round      round
}

// round has the evidence for one change of the share. Its pages return without a long pause.
type round struct {
	began, lastReturn instant
	returned, late    int
	// spent is the time that signals have cost, and served that of the pages which have returned.
	spent, served time.Duration
	// hasHeld means that the share has made signals wait.
	hasHeld bool
}

// workersFor returns the number of workers that do some work in the time of the round.
func (r *round) workersFor(work time.Duration, now instant) float64 {
	return work.Seconds() / now.since(r.began).Seconds()
}

// pageReturn says that a signalled page has refetched.
type pageReturn struct {
	signalled, at instant
	cost          time.Duration // of each request
	requests      int
	isLate        bool
}

func (s *share) noteSpent(work time.Duration) { s.round.spent += work }

func (s *share) noteReturn(page pageReturn) {
	if page.signalled <= s.halvedAt {
		return
	}
	r := &s.round
	if page.at.since(r.lastReturn) > time.Second+4*page.cost {
		*r = round{began: page.at.add(-page.cost)}
	}
	r.lastReturn = page.at
	r.returned++
	r.served += time.Duration(page.requests) * page.cost
	if page.isLate {
		r.late++
	} else if page.signalled > s.changedAt {
		s.proofs++
	}
}

// adjust ends the round if it has enough evidence. isHolding says that signals wait now. Some pages
// are always late for reasons of their own, so only a clear majority stands for a queue.
func (s *share) adjust(now instant, isHolding bool) {
	r := &s.round
	r.hasHeld = r.hasHeld || isHolding
	if r.returned < roundPages || now < r.began.add(roundTime) {
		return
	}
	if 4*r.late >= 3*r.returned {
		s.halve(now)
		*r = round{} // The next one begins with the first page of the new share.
		return
	}
	if 2*r.late < r.returned {
		s.isQueueing = false
		s.grow(now)
	}
	*r = round{began: now, lastReturn: r.lastReturn}
}

func (s *share) halve(now instant) {
	most := s.workers
	// A queue that has formed while no signal waited is not the measure of the backend.
	if s.round.hasHeld {
		most = min(most, s.round.workersFor(s.round.served, now))
	}
	if s.round.hasHeld && !s.isQueueing {
		s.ceiling = most
	}
	s.change(most/2, now)
	s.halvedAt = now
	s.isQueueing = true
}

// grow takes more, if the present share is needed, used and tried. Far above its ceiling, the share
// grows quickly again, since the backend has evidently gained workers.
func (s *share) grow(now instant) {
	used := s.round.workersFor(s.round.spent, now)
	if !s.round.hasHeld || used < s.workers/2 || s.proofs < roundPages/2 {
		return
	}
	growth := slowGrowth * min(1, now.since(s.changedAt).Seconds())
	if s.workers < s.ceiling*0.45 || s.workers > s.ceiling*1.5 {
		growth = quickGrowth
	}
	s.change(s.workers*(1+growth), now)
}

func (s *share) change(workers float64, now instant) {
	s.workers = max(leastShare, workers)
	s.changedAt = now
	s.proofs = 0
}
