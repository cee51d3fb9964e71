package channels

import (
	"context"
	"maps"
	"math"
	"slices"
	"sync"

	"github.com/tidewire/tidewire/internal/hub/barrier"
	"github.com/tidewire/tidewire/internal/node/rowguard"
)

// On a channel with a row guard, a backend's message is held until every subscriber on this node
// has been confirmed by the barrier of package rowguard, or is held back (see held_back.go). Later
// messages wait behind it, which keeps the order. A queue holds at most Config.QueueBytes. It drops
// what does not fit, and then has the subscribers told that they missed it.

// delivery is one step on the way from a channel to its subscribers.
type delivery struct {
	send  func()
	bytes int
	// guarded means that it may show the data of a backend, so it needs the barrier.
	guarded bool
	// dropped tells the subscribers that this and some earlier deliveries were dropped.
	dropped func(count uint64)

	ticket barrier.Ticket
	missed uint64 // in place of sending, dropped is called with it
}

// deliveryOverhead is about what a held delivery takes besides its message.
const deliveryOverhead = 256

// heldQueues are the queues of the channels that have a subscriber behind a barrier.
type heldQueues struct {
	channels *Channels
	byName   sync.Map // of *heldQueue; changed with mu held
	ctx      context.Context
	stop     context.CancelFunc
	draining sync.WaitGroup

	mu sync.Mutex // taken before the mu of a queue
}

// heldQueue is the queue of one channel. It exists while it has passes or is being drained.
type heldQueue struct {
	all  *heldQueues
	name string

	mu       sync.Mutex // guards below
	passes   map[*pass]struct{}
	waiting  []delivery
	bytes    int
	draining bool // a goroutine sends, or waits for the barrier; all other deliveries queue
	// stopWaiting wakes that goroutine when no pass is left to wait for. It may be nil.
	stopWaiting context.CancelFunc
}

func (hs *heldQueues) init(cs *Channels) {
	hs.channels = cs
	cs.Rows.Flush = hs.flush
	hs.ctx, hs.stop = context.WithCancel(context.Background())
}

// close discards what is held. No subscriber is left then.
func (hs *heldQueues) close() {
	hs.mu.Lock()
	hs.stop()
	hs.mu.Unlock()
	hs.draining.Wait()
}

// spawn runs a function in the background, unless the queues are closed.
func (hs *heldQueues) spawn(f func()) {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	if hs.ctx.Err() == nil {
		hs.draining.Go(f)
	}
}

// of returns the queue of a channel, or nil if its messages are delivered at once.
func (hs *heldQueues) of(channel string) *heldQueue {
	q, _ := hs.byName.Load(channel)
	queue, _ := q.(*heldQueue)
	return queue
}

func (hs *heldQueues) enter(channel string, p *pass) *heldQueue {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	q := hs.of(channel)
	if q == nil {
		q = &heldQueue{all: hs, name: channel, passes: map[*pass]struct{}{}}
		hs.byName.Store(channel, q)
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.passes[p] = struct{}{}
	return q
}

func (q *heldQueue) leave(p *pass) {
	q.mu.Lock()
	delete(q.passes, p)
	if len(q.passes) == 0 && q.stopWaiting != nil {
		q.stopWaiting()
	}
	q.mu.Unlock()
	q.removeIfUnused()
}

func (q *heldQueue) removeIfUnused() {
	q.all.mu.Lock()
	defer q.all.mu.Unlock()
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.passes) == 0 && !q.draining {
		q.all.byName.CompareAndDelete(q.name, q)
	}
}

// put sends a delivery now or later. It may be called on a nil queue.
func (q *heldQueue) put(d delivery) {
	if q == nil || !q.hold(d) {
		d.send()
	}
}

// hold queues a delivery, unless nothing keeps it from being sent at once.
func (q *heldQueue) hold(d delivery) (held bool) {
	cs := q.all.channels
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.draining && (!d.guarded || len(q.passes) == 0) {
		return false
	}
	if d.guarded {
		d.ticket = cs.rowGuards().Ticket()
	}
	d.bytes += deliveryOverhead
	if last := len(q.waiting) - 1; last >= 0 && d.dropped != nil && q.bytes+d.bytes > cs.QueueBytes {
		cs.rowGuards().CountDropped()
		d = delivery{dropped: d.dropped, missed: 1, ticket: cs.rowGuards().Ticket()}
		if q.waiting[last].missed > 0 {
			d.missed += q.waiting[last].missed
			q.waiting = q.waiting[:last]
		}
	}
	q.waiting = append(q.waiting, d)
	q.bytes += d.bytes
	if !q.draining {
		q.draining = true
		q.all.draining.Go(q.drain)
	}
	return true
}

// drain sends the deliveries as their tickets pass, until none waits.
func (q *heldQueue) drain() {
	defer q.removeIfUnused()
	guards := q.all.channels.rowGuards()
	for q.all.ctx.Err() == nil {
		ctx, cancel := context.WithCancel(q.all.ctx)
		ticket, more := q.front(cancel)
		_ = guards.Wait(ctx, ticket) // take finds out why the wait has ended
		cancel()
		if !more {
			return
		}
		ready, passes := q.take(guards.Passed())
		q.confirm(passes)
		for _, d := range ready {
			if d.missed > 0 {
				d.dropped(d.missed)
			} else {
				d.send()
			}
		}
	}
}

// front returns the ticket that the first delivery waits for. If there is no delivery, the draining
// ends.
func (q *heldQueue) front(stopWaiting context.CancelFunc) (ticket barrier.Ticket, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.waiting) == 0 {
		q.waiting = nil
		q.draining = false
		return 0, false
	}
	if len(q.passes) == 0 {
		return 0, true
	}
	q.stopWaiting = stopWaiting
	return q.waiting[0].ticket, true
}

// take removes the deliveries whose tickets have passed. It also returns the passes that must be
// confirmed before they are sent.
func (q *heldQueue) take(passed barrier.Ticket) (ready []delivery, passes []*pass) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.passes) == 0 { // whoever enters later passes a barrier of its own
		passed = math.MaxUint64
	}
	n, guarded := 0, false
	for ; n < len(q.waiting) && q.waiting[n].ticket <= passed; n++ {
		q.bytes -= q.waiting[n].bytes
		guarded = guarded || q.waiting[n].ticket != 0
	}
	ready = q.waiting[:n]
	q.waiting = slices.Clone(q.waiting[n:])
	if guarded {
		passes = slices.AppendSeq(make([]*pass, 0, len(q.passes)), maps.Keys(q.passes))
	}
	return ready, passes
}

// confirm takes the subscribers out of the channel whose access is gone, and holds back those that
// are still undecided after a short wait.
func (q *heldQueue) confirm(passes []*pass) {
	guards := q.all.channels.rowGuards()
	pending := map[*pass]rowguard.Question{}
	// All are asked before any is awaited, so that their reads share statements.
	guards.Gather(func() {
		for _, p := range passes {
			if p.isHeldBack() {
				continue
			}
			question := p.read.Ask()
			if answer := question.Peek(); rowguard.Undecided(answer) {
				pending[p] = question
			} else {
				p.apply(answer)
			}
		}
	})
	ctx, cancel := guards.Grace(q.all.ctx)
	defer cancel()
	for p, question := range pending {
		p.apply(question.Wait(ctx))
	}
}

// flush returns when all that is held now has been sent, or when ctx ends.
func (hs *heldQueues) flush(ctx context.Context) {
	var pending []chan struct{}
	for _, q := range hs.byName.Range {
		sent := make(chan struct{})
		if q.(*heldQueue).hold(delivery{send: func() { close(sent) }}) {
			pending = append(pending, sent)
		}
	}
	for _, sent := range pending {
		select {
		case <-sent:
		case <-ctx.Done():
			return
		}
	}
}
