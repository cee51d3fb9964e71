// Package barrier orders the data that a node delivers after the control commands of its cluster.
//
// Whoever has data for a client takes a ticket, and delivers once the ticket has passed. One
// goroutine runs rounds: it calls [Barrier.Begin], reads the control log to its end, applies what
// it finds, and calls [Barrier.Pass]. A round begins after its tickets were taken, so it sees every
// command that was confirmed before their data existed. All tickets that are taken during one round
// share the next, so the number of reads does not grow with the number of messages or clients.
//
// While the barrier has a lease, tickets need no round: see [Barrier.Lease].
//
// A nil *Barrier belongs to a node that is alone. Its tickets are zero, which has always passed.
package barrier

import (
	"context"
	"sync"
	"sync/atomic"
)

// Ticket is the number of the round that must end before some data may be delivered.
type Ticket uint64

// Barrier is safe for concurrent use.
type Barrier struct {
	begun  atomic.Uint64
	passed atomic.Uint64
	lease  atomic.Pointer[lease] // nil if there is none; changed under mu
	wanted chan struct{}         // has an element while a ticket waits for a round to begin; never closed

	started   chan struct{} // closed by Start
	startOnce sync.Once

	mu       sync.Mutex    // guards below
	advanced chan struct{} // closed and replaced by Pass
	onPass   func()
	unleased Ticket // rounds up to this one get no lease
}

// New returns a barrier that no ticket has passed.
func New() *Barrier {
	return &Barrier{wanted: make(chan struct{}, 1), started: make(chan struct{}), advanced: make(chan struct{}), onPass: func() {}}
}

// Start says that decisions about clients may be made: every later command will be applied, or
// else be known as missed. Further calls do nothing.
func (b *Barrier) Start() { b.startOnce.Do(func() { close(b.started) }) }

// Started returns a channel that is closed by [Barrier.Start].
func (b *Barrier) Started() <-chan struct{} { return b.started }

// OnPass sets a function that is called after each round. It must not block.
func (b *Barrier) OnPass(f func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.onPass = f
}

// Take returns a ticket for data that already exists. Unless there is a lease, it requests the
// ticket's round. It does not block.
func (b *Barrier) Take() Ticket {
	if b == nil {
		return 0
	}
	if ticket, ok := b.takeLeased(); ok {
		return ticket
	}
	return b.Request()
}

// Request requests a round that begins after the call, also during a lease, and returns its ticket.
// It does not block.
func (b *Barrier) Request() Ticket {
	ticket := Ticket(b.begun.Load() + 1)
	select {
	case b.wanted <- struct{}{}:
	default:
	}
	return ticket
}

// Passed returns the newest ticket whose data may be delivered.
func (b *Barrier) Passed() Ticket {
	if b == nil {
		return 0
	}
	return Ticket(b.passed.Load())
}

// Wait returns when a ticket has passed, or with the error of ctx.
func (b *Barrier) Wait(ctx context.Context, ticket Ticket) error {
	for ticket > b.Passed() {
		b.mu.Lock()
		advanced := b.advanced
		b.mu.Unlock()
		if ticket <= b.Passed() {
			break
		}
		select {
		case <-advanced:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// Wanted delivers a value when a ticket needs a round.
func (b *Barrier) Wanted() <-chan struct{} { return b.wanted }

// Begin begins a round, and returns the ticket to pass if it succeeds. A round that fails needs no
// further call, because a later one covers its tickets.
func (b *Barrier) Begin() Ticket {
	select {
	case <-b.wanted: // This round serves the request.
	default:
	}
	return Ticket(b.begun.Add(1))
}

// Pass ends a round.
func (b *Barrier) Pass(round Ticket) {
	b.mu.Lock()
	b.passed.Store(uint64(round))
	close(b.advanced)
	b.advanced = make(chan struct{})
	onPass := b.onPass
	b.mu.Unlock()
	onPass()
}
