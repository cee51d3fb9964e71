package session

import (
	"errors"
	"slices"

	"github.com/tidewire/tidewire/internal/node/spare"
	"github.com/tidewire/tidewire/wire"
)

// crowdedError is a refusal that the end of a spare subscription may avoid.
type crowdedError struct {
	refusal error
	// group is where such a subscription is found: under its session, or the name of its tenant.
	group any
}

func (e *crowdedError) Error() string { return e.refusal.Error() }

// reserveOverSpares is reserve, for which spare subscriptions give way.
func (s *Session) reserveOverSpares(c wire.Command) (*place, bool, error) {
	for {
		p, repeated, err := s.reserve(c)
		full, crowded := errors.AsType[*crowdedError](err)
		if !crowded {
			return p, repeated, err
		}
		if c.Spare {
			return nil, false, full.refusal
		}
		end := s.server.spares.TakeOldest(full.group)
		if end == nil {
			return nil, false, full.refusal
		}
		end()
	}
}

// markSpare ignores an unknown sid, because the server may just have ended that subscription.
func (s *Session) markSpare(sid string, isSpare bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := slices.IndexFunc(s.places, func(p *place) bool { return p.sid == sid }); i >= 0 {
		s.setSpareLocked(s.places[i], isSpare)
	}
}

func (s *Session) setSpareLocked(p *place, isSpare bool) {
	sub, canBeSpare := p.sub.(spare.Subscription)
	if !canBeSpare || p.spare == isSpare {
		return
	}
	p.spare = isSpare
	var end spare.End
	if isSpare {
		end = func() <-chan struct{} { return s.endSpare(p) }
	}
	sub.SetSpare(end)
	s.server.spares.Set(s, p, end)
	if p.tenant != nil {
		s.server.spares.Set(*p.tenant, p, end)
	}
}

// endSpare implements [spare.End]. Any goroutine may call it, so the task is queued under the lock:
// either it runs before the connection has closed, or Closed finds the place.
func (s *Session) endSpare(p *place) <-chan struct{} {
	ended, taken := make(chan struct{}), make(chan func(), 1)
	task := func() {
		defer close(ended)
		left := <-taken
		defer left()
		p.sub.End(nil)
		s.say(wire.Reply{Type: wire.TypeUnsubscribed, SID: p.sid, Code: wire.CodeSubscriptionLimit, Spare: true})
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	queued := p.spare && s.Later(p.sub, task)
	if !queued {
		close(ended)
		return ended
	}
	left, _ := s.takeLocked(p) // A spare place is in its session.
	p.seat.Free()
	taken <- left
	return ended
}
