package connpool

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

const (
	reviewPeriod = 15 * time.Second
	// restBelow is the use in one period, summed over all connections, below which a pool rests.
	restBelow = reviewPeriod / 50
	// patience is how long callers wait for their turn in one period, all together, before the
	// rest ends.
	patience = 25 * time.Millisecond
)

// pace decides whether a pool rests. A pool begins busy. It rests after each period in which it was
// hardly used, and is busy again when its callers have run out of patience.
type pace struct {
	closeSpares func()

	rest    atomic.Pointer[rest] // the newest one, which may have ended; nil before the first
	used    atomic.Int64         // in this period, in nanoseconds
	holders atomic.Int32

	mu    sync.Mutex  // held during a review; guards below
	timer *time.Timer // nil after stop
}

// rest is a time in which callers take turns.
type rest struct {
	turn   chan struct{} // has an element while a caller holds the connection
	ended  chan struct{} // closed by end
	end    func()
	waited atomic.Int64 // in this period, in nanoseconds
}

func newPace(closeSpares func()) *pace {
	p := &pace{closeSpares: closeSpares}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.timer = time.AfterFunc(reviewPeriod, p.review)
	return p
}

func (p *pace) stop() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.timer != nil {
		p.timer.Stop()
		p.timer = nil
	}
}

func (p *pace) review() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.timer == nil {
		return
	}
	p.timer.Reset(reviewPeriod)
	// Work that is still going on has not been counted yet. One holder may be a heartbeat.
	quiet := time.Duration(p.used.Swap(0)) < restBelow && p.holders.Load() <= 1
	current := p.resting()
	switch {
	case quiet && current != nil:
		current.waited.Store(0)
		p.closeSpares()
	case quiet:
		r := &rest{turn: make(chan struct{}, 1), ended: make(chan struct{})}
		r.end = sync.OnceFunc(func() { close(r.ended) })
		p.rest.Store(r)
		p.closeSpares()
	case current != nil:
		current.end()
	}
}

// resting returns the present rest, or nil if the pool is busy.
func (p *pace) resting() *rest {
	r := p.rest.Load()
	if r == nil {
		return nil
	}
	select {
	case <-r.ended:
		return nil
	default:
		return r
	}
}

// use is the time for which one caller holds a connection. The zero value is no use.
type use struct {
	pace  *pace
	began time.Time
	turn  chan struct{} // nil unless the caller has the turn of a rest
}

// begin waits until the caller may take a connection. The use must be ended.
func (p *pace) begin(ctx context.Context) (use, error) {
	u := use{pace: p}
	if r := p.resting(); r != nil {
		var err error
		u.turn, err = r.await(ctx)
		if err != nil {
			return use{}, err
		}
	}
	u.began = time.Now()
	p.holders.Add(1)
	return u, nil
}

// await returns the turn once the caller has it, or nil once the rest has ended.
func (r *rest) await(ctx context.Context) (turn chan struct{}, err error) {
	select {
	case r.turn <- struct{}{}:
		return r.turn, nil
	default:
	}
	began := time.Now()
	impatient := time.NewTimer(patience - time.Duration(r.waited.Load()))
	defer impatient.Stop()
	select {
	case r.turn <- struct{}{}:
		turn = r.turn
	case <-impatient.C:
		r.end()
	case <-r.ended:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if time.Duration(r.waited.Add(int64(time.Since(began)))) >= patience {
		r.end()
	}
	return turn, nil
}

func (u use) end() {
	if u.pace == nil {
		return
	}
	u.pace.used.Add(int64(time.Since(u.began)))
	u.pace.holders.Add(-1)
	if u.turn != nil {
		<-u.turn
	}
}
