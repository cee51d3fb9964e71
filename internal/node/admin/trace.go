package admin

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/base/activity"
	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/node/endpoints"
	"github.com/tidewire/tidewire/internal/node/protocol/dialect"
	"github.com/tidewire/tidewire/internal/node/session"
	"github.com/tidewire/tidewire/wire"
)

const (
	traceDuration = 5 * time.Minute
	maxTraces     = 32
)

// subject is the actor or the connection of a trace.
type subject struct{ actor, connection string }

func (s subject) matches(e *Event) bool {
	return s.actor != "" && activity.Clip(s.actor) == e.Actor || s.connection != "" && s.connection == e.Connection
}

// traces records the commands and replies of chosen subjects. While there are none, a command costs
// one atomic load.
type traces struct {
	log eventLog

	mu     sync.Mutex                            // serializes writers
	active atomic.Pointer[map[subject]time.Time] // deadlines; copied on write, nil if empty
}

// update drops expired traces, then starts or extends the given one, if any.
func (t *traces) update(start *subject) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	next := map[subject]time.Time{}
	if old := t.active.Load(); old != nil {
		maps.Copy(next, *old)
	}
	maps.DeleteFunc(next, func(_ subject, until time.Time) bool { return time.Until(until) <= 0 })
	if start != nil {
		next[*start] = time.Now().Add(traceDuration)
	}
	switch {
	case len(next) > maxTraces:
		return wire.Errorf(wire.CodeSubscriptionLimit, "%d traces are running; each ends after 5 minutes", maxTraces)
	case len(next) == 0:
		t.active.Store(nil)
	default:
		t.active.Store(&next)
	}
	return nil
}

func (t *traces) remaining(s subject) time.Duration {
	if active := t.active.Load(); active != nil {
		if until, ok := (*active)[s]; ok {
			return max(0, time.Until(until))
		}
	}
	return 0
}

// trace returns the events of a subject. POST first starts recording.
func (a *API) trace(r *http.Request) (any, error) {
	q := r.URL.Query()
	s := subject{q.Get("actor"), q.Get("connection")}
	if (s.actor == "") == (s.connection == "") {
		return nil, wire.Errorf(wire.CodeQueryInvalid, "give either actor or connection")
	}
	if r.Method == http.MethodPost {
		if err := a.traces.update(&s); err != nil {
			return nil, err
		}
	}
	return struct {
		List[Event]
		RemainingMs int64 `json:"remainingMs"`
	}{
		a.events(r, append(a.findRejections(s.matches), a.traces.log.find(s.matches)...), maxEvents),
		a.traces.remaining(s).Milliseconds(),
	}, nil
}

// observer implements [session.Observer].
type observer struct{ *API }

func (o observer) traced(s *session.Session) bool {
	return o.traces.active.Load() != nil &&
		(o.traces.remaining(subject{actor: s.Actor().ID}) > 0 || o.traces.remaining(subject{connection: o.id(sessionHolder, s.Conn().ID())}) > 0)
}

func (o observer) event(s *session.Session, typ, name string) Event {
	return Event{Type: typ, Name: name, Actor: s.Actor().ID, Connection: o.id(sessionHolder, s.Conn().ID())}
}

// nameIn returns what a command is about. It never returns a ticket, which is a permission.
func nameIn(c wire.Command) string {
	if c.Ticket != "" {
		return endpoints.Name
	}
	return cmp.Or(c.Query, c.Channel)
}

func (o observer) Received(s *session.Session, c wire.Command) {
	if o.traced(s) {
		e := o.event(s, c.Type, nameIn(c))
		e.Bytes = len(c.Data) + len(c.Input)
		o.traces.log.add(e)
	}
}

func (o observer) Sent(s *session.Session, said dialect.Said) {
	if !o.traced(s) {
		return
	}
	switch said := said.(type) {
	case wire.Welcome:
		o.traces.log.add(o.event(s, wire.TypeWelcome, ""))
	case wire.Reply:
		if said.Type == wire.TypeChanged || said.For != "" { // No sid finds its query.
			o.traces.log.add(o.event(s, said.Type, endpoints.Name))
		} else if said.Code == "" { // Rejected records the others
			o.traces.log.add(o.event(s, said.Type, cmp.Or(said.Channel, s.QueryName(said.SID))))
		}
	}
}

func (o observer) Rejected(s *session.Session, c wire.Command, err error) {
	if !s.IsBackend() { // an operator's tail is not the actor's doing
		o.rejections.add(o.event(s, c.Type, nameIn(c)).failed(err))
	}
}

func (o observer) Slow(s *session.Session) { o.noteSlow(s) }

func (o observer) Closed(s *session.Session, reason hub.Reason) {
	if reason.Code == 1013 && !reason.Remote {
		o.noteSlow(s)
	}
	o.slow.close(s.Conn().ID())
	if o.traced(s) {
		e := o.event(s, "closed", "")
		e.Message = fmt.Sprint(reason.Code, " ", reason.Text)
		o.traces.log.add(e)
	}
}
