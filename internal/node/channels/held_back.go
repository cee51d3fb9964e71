package channels

import (
	"github.com/tidewire/tidewire/internal/node/rowguard"
)

// A subscriber whose row guard is undecided must get nothing, and must not delay the others. So the
// channel goes on, and a valve in the hub keeps this subscriber's messages and presence updates.
// A goroutine waits for the answer. After a yes it releases what the valve had when it asked. The
// valve may have received later messages meanwhile, so only the channel's next barrier opens it.

// flowState says how publications reach a subscriber:
//
//	flowing → heldBack → returning → flowing or heldBack
//	heldBack → flowing, on a channel without a barrier
type flowState uint8

const (
	flowing   flowState = iota // there is no valve
	heldBack                   // the channel's barrier does not wait for this subscriber
	returning                  // the valve is still closed, but the barrier asks this subscriber again
)

// isFlowing may be called on a nil pass.
func (p *pass) isFlowing() bool {
	if p == nil {
		return true
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.flow == flowing
}

func (p *pass) isHeldBack() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.flow == heldBack
}

// apply acts on the answer that the channel's barrier has got, before the barrier lets anything
// pass.
func (p *pass) apply(answer error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case rowguard.Undecided(answer):
		p.holdBackLocked()
	case answer != nil && p.state == admitted:
		p.cutLocked(answer)
	case p.flow == returning:
		p.openValveLocked()
	}
}

func (p *pass) holdBackLocked() {
	if p.flow == heldBack || p.state != checking && p.state != admitted {
		return
	}
	s := p.sub
	if p.valve == nil {
		p.valve = s.client.Conn().CloseValve(s.name)
	}
	p.flow = heldBack
	count := p.valve.Count()
	s.channels.held.spawn(func() { p.awaitAnswer(count) })
}

// awaitAnswer ends the state heldBack. count is that of the valve before the question.
func (p *pass) awaitAnswer(count uint64) {
	cs := p.sub.channels
	ctx, cancel := cs.rowGuards().Deadline(cs.held.ctx)
	defer cancel()
	answer := p.read.Confirm(ctx)
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.valve == nil: // The subscription has ended.
	case answer != nil && p.state == admitted:
		p.cutLocked(answer)
	case p.hasBarrier:
		p.valve.Release(count)
		p.flow = returning
		// An empty delivery makes the barrier ask, even if no further message comes.
		cs.held.of(p.sub.name).put(delivery{send: func() {}, guarded: true})
	default:
		p.openValveLocked()
	}
}

// openValveLocked looks at the answer again, because [pass.AccessChanged] may have found the pass
// held back already.
func (p *pass) openValveLocked() {
	p.flow = returning
	switch answer := p.read.Answer(); {
	case rowguard.Undecided(answer):
		p.holdBackLocked()
	case answer != nil && p.state == admitted:
		p.cutLocked(answer)
	default:
		p.valve.Open()
		p.valve = nil
		p.flow = flowing
	}
}

// dropValve discards what is held for a subscription that leaves its channel.
func (p *pass) dropValve() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.valve == nil {
		return
	}
	p.sub.client.Conn().Leave(p.sub.name) // Nothing may reach it once the valve is gone.
	p.valve.Discard()
	p.valve = nil
	p.flow = flowing
}
