// Package session serves connections, in any protocol: who a connection is, what it has subscribed
// to, and what it may cost. It knows neither protocols (package dialect) nor the things that are
// subscribed (package source).
//
// # Order
//
// Messages of a client are read on the event loop of its connection, which never waits. What they
// ask for is done in lanes: commands about one thing one after another, about different things side
// by side.
//
// # Limits
//
// The place of a subscription is taken when the command is read, under one lock, before anything is
// waited for. So many commands at once cannot pass a limit.
//
// # Rights
//
// Guards are asked before a subscription begins, and again for each one that stands when the grant
// of its connection is renewed or [Server.Reauthorize] is called. A subscription that is just
// beginning is asked about again when it has begun. A guard that says no ends the subscription; one
// that cannot decide ends it only after five to ten minutes, and the client may then retry.
// If a connection has no grant that expires, its guards are asked again each hour.
//
// # Bounds
//
// A client has at most [hub.Options].MaxTasksPerConn commands in progress; more are refused. What
// the server itself has to do about a connection is bounded by the number of its subscriptions:
// questions to one guard that have not begun are asked once.
package session

import (
	"context"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
	"unique"

	"github.com/tidewire/tidewire/internal/base/budget"
	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/clients"
	"github.com/tidewire/tidewire/internal/node/protocol/dialect"
	"github.com/tidewire/tidewire/internal/node/source"
	"github.com/tidewire/tidewire/internal/node/spare"
	"github.com/tidewire/tidewire/internal/node/webhooks"
	"github.com/tidewire/tidewire/wire"
)

// Config is what a [Server] needs. All of it is required but Reauthenticate, Writes, Build and
// Webhooks.
type Config struct {
	Hub      *hub.Hub
	Dialects dialect.Table
	// Sources are what can be subscribed. The first that knows a command takes it.
	Sources []source.Source
	Tenants *access.Tenants
	// Writes answers what clients ask about mutations. Nil means that there are none.
	Writes Writes
	// Reauthenticate checks a token that a client sends on an open connection. Nil refuses all.
	Reauthenticate func(ctx context.Context, token string) (*access.Grant, error)
	// Waits bounds the clients that wait for Reauthenticate, or for a lookup of their writes.
	Waits *budget.Waits

	// Limits are announced to clients, and FramesPerSecond and FrameBurst are held here.
	Limits              wire.Announced
	HeartbeatInterval   time.Duration // what clients are told to beat at
	HelloTimeout        time.Duration
	IdleTimeout         time.Duration
	CommandTimeout      time.Duration
	ReauthorizeInterval time.Duration

	// Moves says that there are other nodes: a client that is sent away goes on there, so rosters
	// keep it for the grace.
	Moves bool

	Name, Build string // of the node, and of the application
	Logger      *slog.Logger
	// Refused counts a refusal, Closed the end of a connection, by their codes.
	Refused func(wire.Code)
	Closed  func(code uint16)
	// Fingerprint returns the identity that clients bind their writes to. Nil announces none.
	Fingerprint func(access.Actor) string
	// Cookies is announced as [wire.Welcome.Cookies].
	Cookies bool
	// Webhooks learns which actors are connected.
	Webhooks *webhooks.Service
	// Standby is announced as [wire.Welcome.Standby].
	Standby bool
	// Streams is announced as [wire.Welcome.Streams].
	Streams bool
	// Spread returns [wire.Welcome.SpreadMs]. It is nil unless the server honours tickets.
	Spread func() time.Duration
}

// Server holds the sessions of a node. Its methods may be called from any goroutine.
type Server struct {
	Config
	observer        Observer
	started         time.Time
	sessions        registry
	progress        progress
	spares          spare.Queues // each under its session, and under the name of its tenant
	renewals        budget.Line  // clients that wait for Reauthenticate
	lookups         budget.Line  // clients that wait for a lookup
	live            atomic.Int64 // sessions begun and not yet ended
	refreshFailures atomic.Uint64
	over            atomic.Bool // after Drain: commands that still wait, for a store that hangs, are not done
}

// New makes a server. It starts nothing: see [Server.Run].
func New(c Config) *Server {
	return &Server{Config: c, observer: unobserved{}, started: time.Now()}
}

// RefreshFailures counts the grants that could not be decided again.
func (sv *Server) RefreshFailures() uint64 { return sv.refreshFailures.Load() }

// clock is milliseconds since the server was made, on a monotonic clock. It wraps after 49 days;
// only differences are used, and they stay right.
func (sv *Server) clock() uint32 { return uint32(time.Since(sv.started).Milliseconds()) }

// Open answers a request to connect in the protocol of a form, for a client that may, and serves
// the connection. An error is that of [hub.Hub.Upgrade].
func (sv *Server) Open(w http.ResponseWriter, r *http.Request, f hub.Form, g *access.Grant) (*Session, error) {
	c, err := sv.upgrade(w, r, f)
	if err != nil {
		return nil, err
	}
	return sv.Serve(c, sv.Dialects[f].Open(r), g, access.Address(r.RemoteAddr)), nil
}

func (sv *Server) upgrade(w http.ResponseWriter, r *http.Request, f hub.Form) (*hub.Conn, error) {
	o := hub.UpgradeOptions{Form: f}
	if p := sv.Dialects[f].Traits().Subprotocol; p != "" {
		o.Protocol = func(offered string) bool { return offered == p }
	}
	return sv.Hub.Upgrade(w, r, o)
}

// Refuse answers a request to connect with a connection that says why there is none, and ends. That
// is for browsers, which tell a page nothing of any other answer.
func (sv *Server) Refuse(w http.ResponseWriter, r *http.Request, f hub.Form, why error) error {
	c, err := sv.upgrade(w, r, f)
	if err != nil {
		return err
	}
	e := wire.AsError(why)
	sv.Refused(e.Code)
	c.Start(refused{})
	for _, message := range sv.Dialects[f].Open(r).Say(wire.Refused(wire.Command{Type: wire.TypeHello}, e)) {
		_ = c.Send(message)
	}
	c.Close(1008, string(e.Code))
	return nil
}

// refused is the handler of a connection that only hears why it is none.
type refused struct{}

func (refused) Message(*hub.Conn, bool, []byte) {}
func (refused) Closed(*hub.Conn, hub.Reason)    {}

// Serve begins the session of a connection that was made from an address.
func (sv *Server) Serve(c *hub.Conn, talk dialect.Conversation, g *access.Grant, address string) *Session {
	s := &Session{
		server: sv, conn: c, talk: talk, granted: g,
		budget: budget.NewFrames(sv.clock(), sv.Limits.FrameBurst),
		since:  uint32(time.Now().Unix()),
	}
	if s.Actor().ID == "" {
		s.address = unique.Make(address)
	}
	if s.Traits().Greets {
		c.CloseAfter(sv.HelloTimeout, wire.CloseNoHello, "no hello")
	} else {
		s.identify("")
	}
	sv.sessions.add(s)
	sv.live.Add(1)
	c.Start(s)
	s.trackWebhooks()
	s.closeIfRevoked() // DisconnectRevoked may have run since the grant was made
	return s
}

// Each calls f for every session, in no order.
func (sv *Server) Each(f func(*Session)) {
	sv.Hub.Each(func(c *hub.Conn) {
		if s, ok := c.Handler().(*Session); ok {
			f(s)
		}
	})
}

// ReadLog is for [hub.Options].
func (sv *Server) ReadLog(c *hub.Conn, channel string, after hub.Position, limit int) ([]hub.Replayed, bool, error) {
	if s, ok := c.Handler().(*Session); ok {
		if p := s.find(func(p *place) bool { return p.sub.Channel() == channel }); p != nil {
			return p.sub.Read(after, limit)
		}
	}
	return nil, true, nil // it ends
}

// renewals is how many grants are decided again at the same time.
const renewals = 64

// Run looks for expired grants and decides them again until ctx ends. A look waits for no decision.
func (sv *Server) Run(ctx context.Context) {
	tick := time.NewTicker(sv.ReauthorizeInterval)
	defer tick.Stop()
	slots := make(chan struct{}, renewals)
	var all sync.WaitGroup
	defer all.Wait()
	all.Go(func() { sv.recheckUnexpiring(ctx) })
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		due := sv.expired()
		all.Go(func() {
			for _, s := range due {
				slots <- struct{}{}
				all.Go(func() {
					defer func() { <-slots }()
					s.renew(ctx)
					s.flags.And(^renewing)
				})
			}
		})
	}
}

// expired ends the sessions whose grant has expired and cannot be renewed here, and returns those
// whose grant is to be decided again and was not found before.
func (sv *Server) expired() (due []*Session) {
	now := time.Now()
	sv.Each(func(s *Session) {
		switch g := s.grant(); {
		case !s.isDue(g, now):
		case g.Refresh == nil:
			s.expel("grant expired")
		case s.flags.Or(renewing)&renewing == 0:
			due = append(due, s)
		}
	})
	return due
}

// Reauthorize asks the guards again for every subscription of an actor. When it returns, nothing
// more reaches a connection whose guard denied it. Connections whose guards have not answered when
// ctx ends, or after twice Config.CommandTimeout, are closed.
//
// A guard may call it with its own context. Then it only begins to ask: the guards that it would
// wait for may be waiting for the one that calls.
func (sv *Server) Reauthorize(ctx context.Context, actor string) {
	if !access.Asking(ctx) {
		sv.refreshSessions(ctx, actor)
	}
	sv.recheck(ctx, func(s *Session) bool { return s.Actor().ID == actor })
}

// RecheckAll asks the guards of all subscriptions again, as [Server.Reauthorize] does.
func (sv *Server) RecheckAll(ctx context.Context) {
	sv.Each((*Session).trackWebhooks) // The declarations may have changed.
	sv.recheck(ctx, func(*Session) bool { return true })
}

func (sv *Server) recheck(ctx context.Context, chosen func(*Session) bool) {
	asked := map[*Session][]<-chan struct{}{}
	sv.Each(func(s *Session) {
		if chosen(s) {
			asked[s] = s.recheckAll()
		}
	})
	if access.Asking(ctx) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 2*sv.CommandTimeout)
	defer cancel()
	for s, answers := range asked {
		for _, answered := range answers {
			select {
			case <-answered:
				continue
			case <-ctx.Done():
			}
			select {
			case <-answered: // both were true
			default:
				s.banish("could not be authorized again")
			}
		}
	}
}

// refreshSessions refreshes the grants of an actor that stand for server-side sessions.
func (sv *Server) refreshSessions(ctx context.Context, actor string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), sv.CommandTimeout)
	defer cancel()
	slots := make(chan struct{}, renewals)
	var all sync.WaitGroup
	defer all.Wait()
	for _, s := range sv.sessions.of(actor) {
		slots <- struct{}{}
		all.Go(func() {
			defer func() { <-slots }()
			for ctx.Err() == nil {
				if g := s.grant(); !clients.IsSession(g) || s.redecide(ctx, g) {
					return
				}
			}
		})
	}
}

// Disconnect closes the connections of an actor with 1008 and returns how many there were. Nothing
// reaches them after it returns, and what the actor has sent and still waits is not done.
func (sv *Server) Disconnect(actor string) int {
	closed := 0
	for _, s := range sv.sessions.of(actor) {
		if s.conn.Open() {
			closed++
		}
		s.banish("disconnected")
	}
	return closed
}

// DisconnectRevoked closes the connections whose grant is revoked with 1008.
func (sv *Server) DisconnectRevoked() { sv.Each((*Session).closeIfRevoked) }

// Unsubscribe ends the subscriptions of an actor to a channel, and returns how many there were.
func (sv *Server) Unsubscribe(actor, channel string) (ended int) {
	why := wire.Errorf(wire.CodeTopicForbidden, "the application has ended the subscription")
	for _, s := range sv.sessions.of(actor) {
		// A subscription ends in its lane, which may be busy. Nothing new is delivered meanwhile.
		release := s.conn.Hold()
		for _, p := range s.all() {
			if p.name() == channel && s.Later(p.sub, func() { s.End(p.sub, why) }) {
				ended++
			}
		}
		s.conn.Must(s.lane(channel), release) // A connection that is closing needs no release.
	}
	return ended
}

// sourceOf returns what a command is about: the place of the source, and the key there.
func (sv *Server) sourceOf(c wire.Command) (of uint8, key string, err error) {
	for i, of := range sv.Sources {
		if key, ok := of.Key(c); ok {
			return uint8(i), key, nil
		}
	}
	if c.Query != "" {
		return 0, "", wire.Errorf(wire.CodeQueryUnknown, "this server has no live queries")
	}
	return 0, "", wire.Errorf(wire.CodeTopicForbidden, "no declaration allows this channel")
}
