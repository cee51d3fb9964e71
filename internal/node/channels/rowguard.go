package channels

import (
	"context"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/base/rejection"
	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/rowguard"
	"github.com/tidewire/tidewire/internal/node/source"
	"github.com/tidewire/tidewire/wire"
)

func (cs *Channels) rowGuards() *rowguard.Guards { return cs.Rows.Guards }

func (cs *Channels) declareRow(pattern string, opts Options) (*rowguard.Rule, error) {
	if opts.History == nil {
		return cs.rowGuards().DeclareTransient("channel", pattern, opts.Row)
	}
	return cs.rowGuards().DeclareExpiring("channel", pattern, opts.Row, opts.History.TTL)
}

func (cs *Channels) rowRuleOf(channel string) *rowguard.Rule {
	if o, _, ok := cs.rules.Match(channel); ok {
		return o.row
	}
	return nil
}

// passState is where a subscription stands with its row guard:
//
//	checking → admitted → cut → standby or ended
//	checking → standby or ended
//	standby, admitted → ended
type passState uint8

const (
	checking passState = iota // the first answer is awaited
	admitted                  // the connection may join the hub's channel
	cut                       // the connection has left that channel, and the lane will tell the client
	standby                   // the client was rejected, and is told when it may subscribe again
	ended
)

// pass is what a subscription keeps for its row guard. A revocation takes the connection out of
// the channel at once, from any goroutine, because the subscription's lane may be busy.
type pass struct {
	sub          *subscription
	read         *rowguard.Hold
	wantsStandby bool
	hasBarrier   bool
	// withheldUntil is that of [keyreuse.Generation]. It is set before the connection joins.
	withheldUntil time.Time

	// Owned by the lane.
	write *rowguard.Hold // nil before the first publication
	queue *heldQueue     // nil without a barrier, and in standby
	// denied is what the channel's ordinary guard has rejected. It is nil unless that guard has.
	denied []access.Action

	mu        sync.Mutex // guards below; taken after the room's mu and before the hub's locks
	state     passState
	why       error // of the cut
	reviewing bool  // a task in the lane will look at the state
	flow      flowState
	valve     *hub.Valve // nil while it is flowing
}

func rowRequest(cl source.Client, o *declared, channel string, action access.Action) rowguard.Request {
	return rowguard.Request{Rule: o.row, Name: channel, Actor: cl.Actor(), Action: action, Client: cl.Share()}
}

// askRowGuard admits a new subscription. If it returns an error, the session ends the subscription,
// unless that is in standby.
func (s *subscription) askRowGuard(c wire.Command, o *declared) error {
	if o.row == nil {
		return nil
	}
	cs, ctx := s.channels, context.Background()
	hold, err := cs.rowGuards().Open(ctx, rowRequest(s.client, o, s.name, access.Subscribe))
	if hold == nil {
		return err
	}
	p := &pass{sub: s, read: hold, wantsStandby: c.Standby, hasBarrier: o.row.HasBarrier()}
	s.pass = p
	s.declared = o
	// The pass enters the queue before its own barrier. So every message of a backend is either
	// older than that barrier, or waits for this pass too.
	if p.hasBarrier {
		p.queue = cs.held.enter(s.name, p)
	}
	hold.Watch(p)
	confirmed := hold.Sync(ctx)
	if confirmed != nil && !access.Denied(confirmed) {
		return confirmed
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	answer := hold.Answer()
	if rowguard.Undecided(answer) && confirmed == nil {
		p.holdBackLocked()
	} else if answer != nil {
		return answer
	}
	p.state = admitted
	return nil
}

// whileAdmitted runs a function that makes the connection a member of the hub's channel, unless the
// row guard has revoked the subscription.
func (s *subscription) whileAdmitted(join func() error) error {
	p := s.pass
	if p == nil {
		return join()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.state != admitted {
		return p.why
	}
	return join()
}

// AccessChanged implements [rowguard.Watcher].
func (p *pass) AccessChanged() {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch answer := p.read.Answer(); {
	case rowguard.Undecided(answer):
		p.holdBackLocked()
	case p.state == admitted && answer != nil:
		p.cutLocked(answer)
	case p.state == standby && !access.Denied(answer):
		p.reviewLocked()
	}
}

// cutLocked stops the delivery before it returns.
func (p *pass) cutLocked(why error) {
	p.state = cut
	p.why = why
	p.sub.client.Conn().Leave(p.sub.name)
	p.reviewLocked()
}

func (p *pass) reviewLocked() {
	if !p.reviewing {
		p.reviewing = p.sub.client.Later(p.sub, p.review)
	}
}

// review tells the client what has become of its access. It runs in the lane.
func (p *pass) review() {
	s := p.sub
	p.mu.Lock()
	state, why := p.state, p.why
	p.reviewing = false
	p.mu.Unlock()
	switch answer := p.read.Answer(); {
	case state == cut:
		s.client.End(s, s.rejected(why))
	case state != standby || access.Denied(answer) || rowguard.Undecided(answer):
	case answer != nil:
		s.client.End(s, answer)
	default:
		p.grant()
	}
}

// grant tells a client in standby that it may subscribe, now that the row guard allows it. If the
// ordinary guard has rejected the client, that guard must agree, or the frame would reveal the row.
func (p *pass) grant() {
	s := p.sub
	var err error
	if p.denied != nil {
		_, err = s.allow(access.Again(context.Background()), p.denied...)
	}
	switch {
	case err == nil:
		s.client.Say(wire.Reply{Type: wire.TypeGranted, SID: s.sid, Channel: s.name})
	case !access.Denied(err):
		s.client.End(s, err)
	}
}

// rejectedByGuard returns the error for a new subscription that the ordinary guard has not allowed.
// That guard often reads the same membership as the row guard, so a denied user waits in standby
// for the row. The response does not depend on the row. A guest causes no read.
func (s *subscription) rejectedByGuard(c wire.Command, o *declared, actions []access.Action, why error) error {
	if o == nil || !c.Standby || !access.Denied(why) || s.client.Actor().ID == "" {
		return why
	}
	err := s.askRowGuard(c, o)
	switch {
	case err != nil && wire.AsError(err).Retry > 0:
		return err
	case s.pass == nil, err != nil && !rowguard.Denied(err):
		return why
	}
	s.pass.denied = actions
	return s.standBy(why)
}

// revokedByGuard returns the error for a subscription that the ordinary guard denies in a recheck.
// It is nil if the subscription was in standby already, and stays there.
func (s *subscription) revokedByGuard(o *declared, actions []access.Action, why error) error {
	p := s.pass
	if p == nil || !p.wantsStandby || o != s.declared {
		return why
	}
	defer p.recheck()
	if p.denied == nil {
		p.denied = actions
	}
	if p.is(standby) {
		return nil
	}
	return s.standBy(why)
}

// rejected returns the error for the session. If it is the row guard's denial, and the client has
// asked for that, the subscription goes into standby first.
func (s *subscription) rejected(err error) error {
	p := s.pass
	if p == nil || !p.wantsStandby || !rowguard.Denied(err) {
		return err
	}
	return s.standBy(err)
}

// standBy takes a subscription out of its channel, and returns the error for the session.
func (s *subscription) standBy(err error) error {
	p := s.pass
	p.leave(standby)
	s.leave(nil)
	s.forgetMembership()
	p.AccessChanged() // access may be back already
	return &rejection.Standby{Err: err}
}

// forgetMembership prepares a subscription that has left its channel to begin again.
func (s *subscription) forgetMembership() {
	s.acks = false
	s.joined = false
	s.tabs = nil
	s.snapAt = 0
}

// beginAgain answers a client that subscribes while it is in standby, as if it were the first time.
func (s *subscription) beginAgain(c wire.Command) error {
	s.pass.end()
	s.pass = nil
	err := s.reserve()
	if err == nil {
		err = s.Begin(c)
	}
	if err != nil && !s.inStandby() {
		s.client.Refuse(s, err)
		return nil
	}
	return err
}

func (s *subscription) inStandby() bool { return s.pass != nil && s.pass.is(standby) }

func (p *pass) is(state passState) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.state == state
}

// leave gives back all that only a member of the channel needs. It runs in the lane.
func (p *pass) leave(next passState) {
	p.mu.Lock()
	p.state = next
	p.mu.Unlock()
	p.dropWrite()
	if p.queue != nil {
		// The connection leaves first, because the queue no longer waits for this pass afterwards.
		p.sub.client.Conn().Leave(p.sub.name)
		p.queue.leave(p)
		p.queue = nil
	}
	p.dropValve()
}

func (p *pass) dropWrite() {
	p.write.Release()
	p.write = nil
}

// end may be called on a nil pass.
func (p *pass) end() {
	if p != nil {
		p.leave(ended)
		p.read.Release()
	}
}

// recheck follows a change of the actor's claims. It may be called on a nil pass.
func (p *pass) recheck() {
	if p == nil || p.is(ended) {
		return
	}
	p.dropWrite()
	p.read.SetActor(context.Background(), p.sub.client.Actor())
}

// confirm returns nil if the subscriber may be sent data from a backend that was just read. It may
// be called on a nil pass.
func (p *pass) confirm(ctx context.Context) error {
	if p == nil {
		return nil
	}
	return p.read.After(ctx, p.read.Ticket())
}

// allowRowWrite asks the row guard about a client's publication. s is nil if the client is not
// subscribed.
func (cs *Channels) allowRowWrite(cl source.Client, s *subscription, o *declared, channel string) error {
	if o.row == nil {
		return nil
	}
	var p *pass
	if s != nil && s.live && s.declared == o {
		p = s.pass
	}
	// A subscriber's later messages are decided in memory, so that they do not wait for the feed.
	if p != nil && p.write != nil {
		if p.write.Answer() == nil {
			return nil
		}
		p.dropWrite()
	}
	hold, err := cs.rowGuards().Allow(context.Background(), rowRequest(cl, o, channel, access.Publish))
	if p != nil {
		p.write = hold
	} else {
		hold.Release()
	}
	return err
}
