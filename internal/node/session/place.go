package session

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/base/rejection"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/clients"
	"github.com/tidewire/tidewire/internal/node/protocol/dialect"
	"github.com/tidewire/tidewire/internal/node/source"
	"github.com/tidewire/tidewire/wire"
)

// place is what a session holds for a subscription. Whoever takes it out of the session ends the
// subscription.
type place struct {
	sid     string
	key     string
	sub     source.Subscription
	seat    *access.Seat
	tenant  *string       // nil unless the seat counts
	asking  chan struct{} // closed when the pending recheck is done; guarded by Session.mu
	of      uint8         // the place of the source among those of the server
	channel bool          // the key is the name of a channel

	// Guarded by Session.mu.
	failures uint8 // rechecks in a row in which the guard did not decide
	retrying bool  // a timer will start the next one
	spare    bool  // only while the session has it
	standby  bool  // the client was rejected, and has not been admitted since

	grace clients.Grace // of its guard
}

// end gives back what the place and its subscription hold. It runs in the lane of the subscription.
func (p *place) end() {
	p.seat.Free()
	p.sub.End(nil)
}

// name returns the channel, if it is one.
func (p *place) name() string {
	if p.channel {
		return p.key
	}
	return ""
}

func (s *Session) all() []*place {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.places)
}

func (s *Session) find(is func(*place) bool) *place {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := slices.IndexFunc(s.places, is); i >= 0 {
		return s.places[i]
	}
	return nil
}

// take takes a place out of the session, and reports whether it was there. The subscription may
// still deliver until the caller has ended it and calls left.
func (s *Session) take(p *place) (left func(), ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.takeLocked(p)
}

func (s *Session) takeLocked(p *place) (left func(), ok bool) {
	i := slices.Index(s.places, p)
	if i < 0 {
		return nil, false
	}
	s.setSpareLocked(p, false)
	s.places = slices.Delete(s.places, i, i+1)
	d := &departure{make(chan struct{}), s.leaving}
	s.leaving = d
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		at := &s.leaving
		for *at != d {
			at = &(*at).before
		}
		*at = d.before
		close(d.done)
	}, true
}

// departure is a subscription that has no place any more and may still get something.
type departure struct {
	done   chan struct{}
	before *departure
}

// drop ends the subscription of a place, and reports false if somebody else does.
func (s *Session) drop(p *place) bool {
	left, ok := s.take(p)
	if ok {
		defer left()
		p.end()
	}
	return ok
}

// put takes a place back into the session.
func (s *Session) put(p *place) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.places = append(s.places, p)
}

// subscribe takes the place of a subscription at once and does the rest in its lane.
func (s *Session) subscribe(c wire.Command) error {
	p, repeated, err := s.reserveOverSpares(c)
	if err != nil {
		return err
	}
	if repeated {
		return s.queue(p.sub.Lane(), c, func(c wire.Command) error {
			s.setStandby(p, false)
			err := p.sub.Repeat(c)
			if isStandby(err) {
				s.setStandby(p, true)
			}
			return err
		})
	}
	err = s.queue(p.sub.Lane(), c, func(c wire.Command) error {
		err := p.sub.Begin(c)
		if isStandby(err) {
			s.setStandby(p, true)
		} else if err != nil {
			s.drop(p)
		}
		return err
	})
	if err != nil {
		s.drop(p)
	}
	return err
}

// reserve finds the place that a command repeats, or takes one under every limit.
func (s *Session) reserve(c wire.Command) (p *place, repeated bool, err error) {
	of, key, err := s.server.sourceOf(c)
	if err != nil {
		return nil, false, err
	}
	tenant := s.server.Tenants.Name(s.Actor()) // the application's code: not under the lock
	s.mu.Lock()
	defer s.mu.Unlock()
	same := 0
	for _, o := range s.places {
		switch {
		case o.sid == c.SID && o.of == of && o.key == key:
			return o, true, nil
		case o.sid == c.SID:
			return nil, false, wire.Errorf(wire.CodeSubscriptionIDTaken, "the sid is in use for another subscription")
		case o.of == of && o.key == key && c.Query == "":
			return nil, false, wire.Errorf(wire.CodeSubscriptionIDTaken, "this is subscribed under another sid")
		case o.of == of:
			same++
		}
	}
	if same >= s.server.Sources[of].Limit() {
		setting := "limits.channels_per_connection"
		if c.Query != "" {
			setting = "limits.live_queries_per_connection"
		} else if strings.HasPrefix(c.Channel, wire.StreamPrefix) {
			setting = "limits.object_waits_per_client"
		} else if c.Ticket != "" {
			setting = "tickets"
		}
		err = wire.Errorf(wire.CodeSubscriptionLimit, "the connection has %d subscriptions of this kind (%s)", same, setting)
		if c.Query != "" {
			err = &crowdedError{refusal: err, group: s}
		}
		return nil, false, err
	}
	seat, err := s.server.Tenants.Take(tenant, access.Holder{Session: s.id, Key: key})
	if err != nil {
		return nil, false, &crowdedError{refusal: err, group: tenant}
	}
	sub, err := s.server.Sources[of].Subscribe(s, c)
	if err != nil {
		seat.Free()
		return nil, false, err
	}
	p = &place{sid: c.SID, channel: c.Channel != "", key: key, of: of, sub: sub, seat: seat}
	if tenant != "" {
		p.tenant = new(tenant)
	}
	s.setSpareLocked(p, c.Spare)
	s.places = append(s.places, p)
	return p, false, nil
}

// unsubscribe frees the sid and the place at once, for what the client says next. What arrives for
// the subscription meanwhile is given back in its lane.
func (s *Session) unsubscribe(c wire.Command) error {
	p := s.find(func(p *place) bool { return p.sid == c.SID })
	left, ok := s.take(p)
	if !ok {
		return wire.Errorf(wire.CodeSubscriptionUnknown, "no subscription with this sid")
	}
	if !s.Later(p.sub, func() {
		defer left()
		p.sub.End(nil)
		s.say(wire.Reply{Type: wire.TypeUnsubscribed, SID: p.sid, Channel: p.name()})
	}) { // the connection is closing, which ends it
		left()
		s.put(p)
		return nil
	}
	p.seat.Free()
	return nil
}

// Later implements [source.Client].
func (s *Session) Later(sub source.Subscription, task func()) bool {
	return s.conn.Must(s.lane(sub.Lane()), task)
}

func (s *Session) placeOf(sub source.Subscription) *place {
	return s.find(func(p *place) bool { return p.sub == sub })
}

// Refuse implements [source.Client].
func (s *Session) Refuse(sub source.Subscription, err error) {
	if p := s.placeOf(sub); s.drop(p) {
		s.refuse(p.command(), err)
	}
}

// End implements [source.Client].
func (s *Session) End(sub source.Subscription, why error) {
	p, standby := s.placeOf(sub), isStandby(why)
	if p == nil || !standby && !s.drop(p) {
		return
	}
	s.setStandby(p, standby)
	e := wire.AsError(why)
	s.server.observer.Rejected(s, p.command(), e)
	s.say(wire.Reply{
		Type: wire.TypeUnsubscribed, SID: p.sid, Channel: p.name(), Standby: standby,
		Code: e.Code, Reason: e.Reason, Cause: e.Message, RetryAfterMs: e.Retry.Milliseconds(),
	})
}

// Finish implements [source.Client].
func (s *Session) Finish(sub source.Subscription, last dialect.Said) {
	if s.drop(s.placeOf(sub)) {
		s.say(last)
	}
}

// isStandby reports whether a subscription keeps its place although it was rejected.
func isStandby(err error) bool {
	_, standby := errors.AsType[*rejection.Standby](err)
	return standby
}

func (s *Session) setStandby(p *place, standby bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p.standby = standby
}

// recheckAll asks the guards of all subscriptions again, each in its lane. Each channel that it
// returns is closed when one of them has answered, or when one that the client has left gets
// nothing more.
func (s *Session) recheckAll() (answered []<-chan struct{}) {
	s.mu.Lock()
	for d := s.leaving; d != nil; d = d.before {
		answered = append(answered, d.done)
	}
	places := slices.Clone(s.places)
	s.mu.Unlock()
	for _, p := range places {
		answered = append(answered, s.recheck(p))
	}
	return answered
}

// recheck asks a guard again. All calls before the question begins share it, so that no more
// questions wait than there are subscriptions.
func (s *Session) recheck(p *place) <-chan struct{} {
	s.mu.Lock()
	done := p.asking
	first := done == nil
	if first {
		done = make(chan struct{})
		p.asking = done
	}
	s.mu.Unlock()
	if first && !s.Later(p.sub, func() {
		defer close(done)
		s.mu.Lock()
		p.asking = nil
		s.mu.Unlock()
		if s.find(func(o *place) bool { return o == p }) == nil {
			return // it has ended
		}
		err := p.sub.Recheck()
		if access.Denied(err) {
			p.grace.Reset() // It may stay in standby.
			s.End(p.sub, err)
			return
		}
		if over := p.grace.Note(err); over {
			s.End(p.sub, err)
			return
		}
		s.retryIfUndecided(p, err)
	}) {
		close(done) // the connection is closing
	}
	return done
}

// recheckBackoff spaces the questions to a guard that keeps failing.
var recheckBackoff = backoff.Backoff{Initial: 2 * time.Second, Max: 30 * time.Second, Jitter: true}

// retryIfUndecided repeats a recheck until the guard decides. The subscription stays meanwhile, and
// without a retry it would outlast a revocation that came during an outage of the guard.
func (s *Session) retryIfUndecided(p *place, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		p.failures = 0
		return
	}
	if p.retrying {
		return
	}
	p.retrying = true
	p.failures = min(p.failures+1, 8)
	time.AfterFunc(recheckBackoff.Delay(int(p.failures)), func() {
		s.mu.Lock()
		p.retrying = false
		undecided := p.failures > 0
		s.mu.Unlock()
		if undecided {
			s.recheck(p)
		}
	})
}

// Holds implements [source.Client].
func (s *Session) Holds(sub source.Subscription) bool {
	return s.placeOf(sub) != nil
}
