// Package lanes keeps blocked and slow work from taking all connections to a database.
//
// Nobody knows beforehand which work will be blocked or slow. So each attempt gets the most
// generous [Lane] that has room, and the last connections are lent only with time limits. With six:
//
//	2  Patient  no limits
//	2  Long     gives up at a lock
//	1  Brief    also gives up when a statement is slow
//	1           only for row guards and document loads
//
// An attempt that gives up is rolled back. Slow work then waits for one of the first two lanes.
// Blocked work waits for the first, and meanwhile tries again at growing intervals, because the
// work in that lane may be waiting for another lock. An idle node thus repeats nothing.
//
// # Order
//
// Row guards and document loads go first, and other work in the order of its arrival. Callers wait
// for as long as their context lasts, so their own bounds also bound the queue.
package lanes

import (
	"container/list"
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/db/connbudget"
)

// Use is what a connection is taken for.
type Use uint8

// The uses, of which Access is a read with [Work.Access].
const (
	Read Use = iota
	Write
	Access
	uses
)

func (u Use) String() string { return [uses]string{"read", "write", "access"}[u] }

// Lane says which limits an attempt has. The package comment describes them.
type Lane uint8

// The lanes, from the most generous.
const (
	Patient Lane = iota
	Long
	Brief
	laneCount
)

// The pause of blocked work doubles from firstPause to longestPause. A crowd pauses longer, so that
// all its attempts together take a fraction of one connection.
const (
	firstPause   = 50 * time.Millisecond
	longestPause = time.Second
	pauseForEach = 40 * time.Millisecond
)

// Stats are the figures of one use.
type Stats struct {
	InUse, Waiting int
	// Waited includes the waits that are still going on.
	Waited time.Duration
	// Repeated counts the attempts after a setback.
	Repeated uint64
}

// Gate admits work to the connections of reads and writes. It is safe for concurrent use.
type Gate struct {
	size connbudget.Lanes

	mu      sync.Mutex // guards below
	held    [uses][laneCount]int
	queues  [uses][laneCount]list.List // of *waiter, by the least generous lane that they accept
	arrived uint64
	blocked int // the callers that wait after a lock
	stats   [uses]Stats
}

type waiter struct {
	use       Use
	unlimited bool // it counts as Patient, whichever lane has room
	number    uint64
	since     time.Time
	admitted  chan Lane // has room for the one answer
}

// New returns a gate.
func New(size connbudget.Lanes) *Gate { return &Gate{size: size} }

// Place is the right to one connection.
type Place struct {
	Lane Lane
	gate *Gate
	use  Use
}

// Enter waits for a place, which the caller must leave.
func (g *Gate) Enter(ctx context.Context, use Use, work Work) (Place, error) {
	if work.Access && use == Read {
		use = Access
	}
	if work.Setback.Count > 0 {
		g.mu.Lock()
		g.stats[use].Repeated++
		g.mu.Unlock()
	}
	switch {
	case work.Second:
		return g.enterNow(use)
	case work.Repeat == NeverButLater:
		return g.await(ctx, &waiter{use: use}, Patient)
	case work.Repeat == Irreversible, work.Setback.Cause == Slow:
		return g.await(ctx, &waiter{use: use}, Long)
	case work.Setback.MayBeBlocked():
		return g.enterBlocked(ctx, use, work.Setback.Count)
	}
	return g.await(ctx, &waiter{use: use, unlimited: work.Repeat == Never}, Brief)
}

func (g *Gate) enterNow(use Use) (Place, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	lane := max(g.freeLocked(use), Long)
	if lane == laneCount {
		return Place{}, ErrBusy
	}
	g.held[use][lane]++
	return Place{lane, g, use}, nil
}

func (g *Gate) enterBlocked(ctx context.Context, use Use, attempts int) (Place, error) {
	crowd := time.Duration(g.countBlocked(1)) * pauseForEach
	defer g.countBlocked(-1)
	pause := min(max(firstPause, crowd/8)<<min(attempts-1, 8), max(longestPause, crowd))
	pausing, cancel := context.WithTimeout(ctx, pause/2+rand.N(pause/2))
	defer cancel()
	place, err := g.await(pausing, &waiter{use: use}, Patient)
	if err == nil || ctx.Err() != nil {
		return place, err
	}
	return g.await(ctx, &waiter{use: use}, Brief)
}

func (g *Gate) countBlocked(change int) int {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.blocked += change
	return g.blocked
}

// Blocked returns the number of callers that wait for another attempt after a lock.
func (g *Gate) Blocked() int { return g.countBlocked(0) }

func (g *Gate) await(ctx context.Context, w *waiter, least Lane) (Place, error) {
	w.since = time.Now()
	w.admitted = make(chan Lane, 1)
	queue := &g.queues[w.use][least]
	g.mu.Lock()
	g.arrived++
	w.number = g.arrived
	element := queue.PushBack(w)
	g.admitLocked()
	g.mu.Unlock()
	select {
	case lane := <-w.admitted:
		return Place{lane, g, w.use}, nil
	case <-ctx.Done():
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(w.admitted) > 0 {
		return Place{<-w.admitted, g, w.use}, nil
	}
	queue.Remove(element)
	g.stats[w.use].Waited += time.Since(w.since)
	return Place{}, ctx.Err()
}

// Leave gives the place to the next caller.
func (p Place) Leave() {
	p.gate.mu.Lock()
	defer p.gate.mu.Unlock()
	p.gate.held[p.use][p.Lane]--
	p.gate.admitLocked()
}

func (g *Gate) admitLocked() {
	for {
		queue, lane := g.nextLocked()
		if queue == nil {
			return
		}
		w := queue.Remove(queue.Front()).(*waiter)
		if w.unlimited {
			lane = Patient
		}
		g.held[w.use][lane]++
		g.stats[w.use].Waited += time.Since(w.since)
		w.admitted <- lane
	}
}

// nextLocked returns the queue whose first caller is the next to get a place, or nil.
func (g *Gate) nextLocked() (next *list.List, lane Lane) {
	number := func(queue *list.List) uint64 { return queue.Front().Value.(*waiter).number }
	for _, use := range []Use{Access, Read, Write} {
		free := g.freeLocked(use)
		for least := free; least < laneCount; least++ {
			queue := &g.queues[use][least]
			if queue.Len() > 0 && (next == nil || number(queue) < number(next)) {
				next, lane = queue, free
			}
		}
		if use == Access && next != nil {
			break
		}
	}
	return next, lane
}

// countLocked counts the places of some uses, in the lanes up to one.
func (g *Gate) countLocked(last Lane, of ...Use) (n int) {
	for _, use := range of {
		for lane := range last + 1 {
			n += g.held[use][lane]
		}
	}
	return n
}

// freeLocked returns the most generous lane that has room for a use, or laneCount.
func (g *Gate) freeLocked(use Use) Lane {
	size := g.size
	everyUse := []Use{Read, Write, Access}
	// own are the uses that share a bound with this one, and room is what all uses leave to it.
	own, bound, room := []Use{Read, Access}, size.Reads, size.Together-size.Reserved
	ordinaryFull := g.countLocked(Brief, Read, Write) >= room
	switch {
	case use == Write:
		own, bound = []Use{Write}, size.Writes
	case use == Access && size.Reserved > 0:
		own = []Use{Access}
		room = size.Together
		ordinaryFull = false
	case size.Reserved > 0:
		own = []Use{Read}
	}
	switch {
	case ordinaryFull, g.countLocked(Brief, everyUse...) >= size.Together, g.countLocked(Brief, own...) >= bound:
		return laneCount
	case size.Patient == size.Together:
		return Patient
	case g.countLocked(Long, everyUse...) >= room-1, g.countLocked(Long, own...) >= max(1, bound-1):
		return Brief
	case g.countLocked(Patient, everyUse...) >= size.Patient, g.countLocked(Patient, own...) >= max(1, bound-2):
		return Long
	}
	return Patient
}

// Stats returns the figures of each [Use].
func (g *Gate) Stats() []Stats {
	g.mu.Lock()
	defer g.mu.Unlock()
	all := g.stats
	for use := range uses {
		all[use].InUse = g.countLocked(Brief, use)
		for lane := range laneCount {
			for e := g.queues[use][lane].Front(); e != nil; e = e.Next() {
				all[use].Waiting++
				all[use].Waited += time.Since(e.Value.(*waiter).since)
			}
		}
	}
	return all[:]
}
