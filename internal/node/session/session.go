package session

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
	"unique"

	"github.com/tidewire/tidewire/internal/base/budget"
	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/clients"
	"github.com/tidewire/tidewire/internal/node/protocol/dialect"
	"github.com/tidewire/tidewire/internal/node/webhooks"
	"github.com/tidewire/tidewire/wire"
)

// Session serves one connection. Its public id outlives that: a client that comes back has the
// same. It implements [hub.Handler] and [source.Client].
type Session struct {
	server *Server
	conn   *hub.Conn
	talk   dialect.Conversation

	budget budget.Frames // owned by the event loop
	flags  atomic.Uint32
	grace  clients.Grace // of its grant

	mu      sync.Mutex // guards below
	granted *access.Grant
	id      string // public id of the session; empty before hello
	places  []*place
	leaving *departure // the newest
	broken  map[publisher]brokenRun
	// What the session holds for webhooks.
	connected webhooks.Reference

	since    uint32 // Unix time
	progress progress
	address  unique.Handle[string] // only that of an anonymous client

	next, previous *Session // guarded by the registry
}

// The flags of a session. They are set once, but for renewing.
const (
	renewing uint32 = 1 << iota // its grant is being decided again, or waits for that
	expelled                    // the server has ended it: what the client still asks for is not done
	banished                    // and the client is not expected back
	shared                      // several pages use the connection, and come back
	closed                      // its connection has ended
)

func (s *Session) is(flag uint32) bool { return s.flags.Load()&flag != 0 }

func (s *Session) grant() *access.Grant {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.granted
}

// Actor implements [source.Client].
func (s *Session) Actor() access.Actor {
	if g := s.grant(); g != nil {
		return g.Actor
	}
	return access.Actor{}
}

// IsBackend reports whether the connection was opened with a backend key.
func (s *Session) IsBackend() bool { return s.grant().IsBackend() }

// Identity implements [source.Client].
func (s *Session) Identity() (id, member string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.granted != nil && s.granted.Actor.ID != "" {
		return s.id, s.granted.Actor.ID
	}
	return s.id, s.id
}

// Share implements [source.Client].
func (s *Session) Share() string {
	actor, address := s.Actor().ID, ""
	if actor == "" {
		address = s.address.Value()
	}
	return clients.Share(actor, address)
}

// Conn implements [source.Client].
func (s *Session) Conn() *hub.Conn { return s.conn }

// Traits implements [source.Client].
func (s *Session) Traits() dialect.Traits { return s.server.Dialects[s.conn.Form()].Traits() }

// Say implements [source.Client].
func (s *Session) Say(said dialect.Said) { s.say(said) }

// say reports whether the protocol has a word for it.
func (s *Session) say(said dialect.Said) bool {
	if isUrgent(said) {
		return s.sayWith(s.conn.SendUrgent, said)
	}
	return s.sayWith(s.conn.Send, said)
}

func (s *Session) sayWith(send func([]byte) error, said dialect.Said) bool {
	s.server.observer.Sent(s, said)
	payloads := s.talk.Say(said)
	for _, p := range payloads {
		_ = send(p) // a full queue closes the connection
	}
	return len(payloads) > 0
}

// Encode implements [source.Client].
func (s *Session) Encode(said dialect.Said) []byte {
	s.server.observer.Sent(s, said)
	if payloads := s.talk.Say(said); len(payloads) > 0 {
		return payloads[0]
	}
	return nil
}

func (s *Session) close(code uint16, text string) { s.conn.Close(s.talk.Close(code), text) }

// expel closes the connection of a client that may not go on like this.
func (s *Session) expel(why string) {
	s.flags.Or(expelled)
	s.close(1008, why)
}

// banish is expel for a client that is not to come back: rosters list it no longer.
func (s *Session) banish(why string) {
	s.flags.Or(banished)
	s.expel(why)
}

func (s *Session) refuse(c wire.Command, err error) {
	e := wire.AsError(err)
	if e.Code == wire.CodeInternal {
		s.server.Logger.Error("command failed", "type", c.Type, "error", e.Err)
	}
	s.breakRun(c, e, false)
	s.server.Refused(e.Code)
	s.server.observer.Rejected(s, c, e)
	reply := wire.Refused(c, e)
	reply.Standby = isStandby(err)
	s.say(reply)
}

// Message takes one message. It runs on the event loop and does not wait.
func (s *Session) Message(_ *hub.Conn, binary bool, data []byte) {
	limits := &s.server.Limits
	ok, retry, stubborn := s.budget.Take(s.server.clock(), wire.FramesOf(len(data)), limits.FramesPerSecond, limits.FrameBurst)
	if !ok {
		if stubborn {
			s.close(wire.CloseFrameRate, "frame rate")
			return
		}
		var named wire.Command // the next burst closes
		if commands, _ := s.talk.Read(data); len(commands) > 0 {
			named = commands[0].Named()
		}
		s.refuse(named, &wire.Error{Code: wire.CodeFrameRateLimit, Message: "frame rate limit exceeded (limits.frames_per_second)", Retry: retry})
		return
	}
	if binary && s.Traits().Greets {
		s.close(1003, "binary frames are reserved")
		return
	}
	commands, err := s.talk.Read(data)
	if err != nil {
		s.refuse(append(commands, wire.Command{})[0], err)
		return
	}
	for _, c := range commands {
		s.server.observer.Received(s, c)
		if err := s.command(c); err != nil {
			s.refuse(c, err)
		}
	}
}

// command begins what a command asks for.
func (s *Session) command(c wire.Command) error {
	if s.Traits().Greets && !s.known() && c.Type != wire.TypeHello {
		return wire.Errorf(wire.CodeProtocolVersion, "the first message must be hello")
	}
	if s.grant() == access.OnlyTickets && !concernsTickets(c) {
		const cause = "a connection that has presented a ticket can only subscribe to tickets"
		return wire.Errorf(wire.CodeTopicForbidden, cause)
	}
	switch c.Type {
	case wire.TypeHello:
		return s.hello(c)
	case wire.TypeAuth:
		return s.queue("", c, s.reauthenticate) // "" is the key of nothing
	case wire.TypeSubscribe:
		return s.subscribe(c)
	case wire.TypeUnsubscribe:
		return s.unsubscribe(c)
	case wire.TypeSpare:
		s.markSpare(c.SID, c.Spare)
		return nil
	case wire.TypeLookup:
		return s.queue(lookupLane, c, s.lookUp)
	case wire.TypeAck: // which waits for nothing; one that is late, or about nothing, changes nothing
		s.conn.Ack(c.Channel, c.Offset)
		return nil
	case dialect.TypePing:
		return s.queue("", c, func(wire.Command) error {
			s.say(wire.Reply{Type: dialect.TypePong})
			return nil
		})
	}
	of, key, err := s.server.sourceOf(c)
	switch {
	case err != nil && c.Type == wire.TypeReach: // there is nothing that could lag behind
		s.say(wire.Reached{ID: c.ID})
		return nil
	case err != nil:
		return err
	}
	return s.queue(key, c, func(c wire.Command) error {
		p := s.find(func(p *place) bool { return p.of == of && p.key == key })
		if p == nil {
			return s.server.Sources[of].Do(s, nil, c)
		}
		return s.server.Sources[of].Do(s, p.sub, c)
	})
}

// concernsTickets reports whether a command is one that a page needs to wait for its tickets.
func concernsTickets(c wire.Command) bool {
	if c.Type == wire.TypeSubscribe {
		return c.Ticket != "" && c.Channel == "" && c.Query == ""
	}
	return c.Type == wire.TypeHello || c.Type == wire.TypeUnsubscribe
}

// lane is the lane for what has one of its own, in protocols whose clients do not rely on a common
// order.
func (s *Session) lane(own string) string {
	if s.Traits().Ordered {
		return ""
	}
	return own
}

// queue does a command after the earlier ones of the same lane, and refuses it if it fails.
func (s *Session) queue(lane string, c wire.Command, do func(wire.Command) error) error {
	if err := s.checkRun(c, false); err != nil {
		return err
	}
	end, ok := s.begin(c)
	if ok {
		ok = s.conn.Go(s.lane(lane), func() {
			defer end()
			if s.is(expelled) || s.server.over.Load() {
				return
			}
			err := s.checkRun(c, true)
			if err == nil {
				err = do(c)
			}
			if err != nil {
				s.breakRun(c, err, true)
				s.refuse(c, err)
			}
		})
		if !ok {
			end()
		}
	}
	if !ok {
		return &wire.Error{Code: wire.CodeFrameRateLimit, Message: "too many commands are in progress (limits.frame_burst)", Retry: wire.RetryLater}
	}
	return nil
}

// known reports whether the session has begun.
func (s *Session) known() bool {
	id, _ := s.Identity()
	return id != ""
}

func (s *Session) hello(c wire.Command) error {
	sv := s.server
	again := s.known()
	if id, _ := s.Identity(); again && c.Client != "" && id != s.idOf(c.Client) {
		return wire.Errorf(wire.CodeDataInvalid, "client cannot change on one connection")
	}
	if !again {
		if c.Shared {
			s.flags.Or(shared)
		}
		s.identify(c.Client)
		s.conn.SetIdle(sv.IdleTimeout, wire.CloseIdle, "idle timeout")
	}
	s.welcome(!again)
	if !again && c.Build != "" && sv.Build != "" && c.Build != sv.Build {
		s.say(wire.Reply{Type: wire.TypeUpdateAvailable, Build: sv.Build})
	}
	return nil
}

// identify gives the session its public id. Without a client's secret it is of this connection
// alone.
func (s *Session) identify(client string) {
	if client == "" {
		client = rand.Text()
	}
	id := s.idOf(client)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.id = id
}

// idOf returns the public id that follows from the client's secret and the actor.
func (s *Session) idOf(client string) string {
	sum := sha256.Sum256([]byte(client + "\x00" + s.Actor().ID))
	return "s-" + hex.EncodeToString(sum[:8])
}

func (s *Session) welcome(first bool) {
	sv := s.server
	w := wire.Welcome{
		Connection:  "c-" + sv.Name + "-" + strconv.FormatUint(s.conn.ID(), 36),
		Node:        sv.Name,
		Build:       sv.Build,
		HeartbeatMs: sv.HeartbeatInterval.Milliseconds(),
		Limits:      sv.Limits,
	}
	if sv.Spread != nil {
		w.Tickets = true
		w.SpreadMs = sv.Spread().Milliseconds()
	}
	w.Session, _ = s.Identity()
	if s.grant() == access.OnlyTickets { // The rest would name claims and mutations.
		s.say(w)
		return
	}
	w.Identity = s.fingerprint()
	w.Cookies = sv.Cookies
	w.Claims = s.claimsDigest()
	w.Ordered = true
	w.Spare = true
	w.Standby = sv.Standby
	w.Streams = sv.Streams
	w.Lookup = sv.canLookUp()
	if first && sv.Writes != nil {
		w.Conflicts = sv.Writes.ComparedWrites(s.Actor())
	}
	if g := s.grant(); g != nil {
		w.Actor = g.Actor.ID
		w.ExpiresInMs = expiresIn(g)
		if first && json.Valid(g.Data) {
			w.Data = &g.Data
		}
	}
	s.say(w)
}

func (s *Session) fingerprint() string {
	if s.server.Fingerprint == nil {
		return ""
	}
	return s.server.Fingerprint(s.Actor())
}

// expiresIn is the time a grant has left, at least a millisecond; zero if it does not expire.
func expiresIn(g *access.Grant) int64 {
	if g.ExpiresAt.IsZero() || g.Session {
		return 0
	}
	return max(1, time.Until(g.ExpiresAt).Milliseconds())
}

// Closed ends everything that the connection held. The hub has taken it out of its channels
// already.
func (s *Session) Closed(_ *hub.Conn, reason hub.Reason) {
	s.server.observer.Closed(s, reason)
	// A client that says goodbye, or is sent away, has left. Any other may come back.
	left := reason.Remote && (reason.Code == 1000 || reason.Code == 1001 && !s.is(shared)) || reason.Code == 1012 && !s.server.Moves || s.is(banished)
	s.mu.Lock()
	places := s.places
	s.places = nil
	for _, p := range places {
		s.setSpareLocked(p, false)
	}
	s.mu.Unlock()
	for _, p := range places {
		if left {
			p.end()
		} else {
			p.seat.Keep()
			p.sub.End(p.seat.Free)
		}
	}
	s.flags.Or(closed)
	s.trackWebhooks()
	s.server.sessions.remove(s)
	s.server.live.Add(-1)
	s.server.Closed(reason.Code)
}

func (s *Session) reauthenticate(c wire.Command) error {
	sv := s.server
	if sv.Reauthenticate == nil {
		return wire.Errorf(wire.CodeAuthRefreshRefused, "this server takes no token on an open connection")
	}
	leave, ok := sv.Waits.Enter(&sv.renewals, false)
	if !ok {
		return &wire.Error{Code: wire.CodeSocketAuthUnavailable, Message: "too many clients wait for their tokens to be checked", Retry: wire.Spread(wire.RetryLater)}
	}
	defer leave()
	ctx, cancel := context.WithTimeout(context.Background(), sv.CommandTimeout)
	defer cancel()
	g, err := sv.Reauthenticate(ctx, c.Token)
	switch {
	case err != nil:
		sv.refreshFailures.Add(1)
		sv.Logger.Warn("token could not be checked", "error", err)
		return &wire.Error{Code: wire.CodeSocketAuthUnavailable, Message: "the token could not be checked", Retry: wire.RetryLater, Err: err}
	case g == nil:
		return wire.Errorf(wire.CodeAuthRefreshRefused, "the token is not valid")
	case g.Actor.ID != s.Actor().ID:
		return wire.Errorf(wire.CodeAuthRefreshRefused, "the token belongs to another actor")
	}
	s.replaceGrant(g)
	s.say(wire.Reply{Type: wire.TypeAuthenticated, ExpiresInMs: expiresIn(g), Identity: s.fingerprint(), Claims: s.claimsDigest()})
	return nil
}

// isDue reports whether the session's grant has expired, or its last refresh has failed.
func (s *Session) isDue(g *access.Grant, now time.Time) bool {
	return g.Expired(now) || s.grace.Begun() && clients.IsSession(g)
}

// renew decides a grant again that is due.
func (s *Session) renew(ctx context.Context) {
	g := s.grant()
	if !s.isDue(g, time.Now()) || g.Refresh == nil {
		return // the client has sent a fresh token since this was found due
	}
	s.redecide(ctx, g)
}

// redecide refreshes a grant. It reports false if the grant was replaced meanwhile.
func (s *Session) redecide(ctx context.Context, g *access.Grant) bool {
	sv := s.server
	next, err := clients.Refresh(ctx, g, sv.CommandTimeout, sv.Logger)
	switch {
	case s.grant() != g: // the client has sent a fresh token meanwhile
		return false
	case errors.Is(err, clients.ErrWithdrawn):
		s.banish("grant withdrawn")
	case err != nil:
		sv.refreshFailures.Add(1)
		if over := s.grace.Note(err); over {
			s.expel("could not be authorized again")
			break
		}
		sv.Logger.Warn("credential refresh failed; keeping the connection", "actor", g.Actor.ID, "error", err)
	default:
		identityBefore, claimsBefore := s.fingerprint(), s.claimsDigest()
		s.replaceGrant(next)
		identity, claims := s.fingerprint(), s.claimsDigest()
		if next.Session && (identity != identityBefore || claims != claimsBefore) && s.known() {
			s.say(wire.Reply{Type: wire.TypeAuthenticated, Identity: identity, Claims: claims})
		}
	}
	return true
}

// replaceGrant gives the connection a fresh grant of the same actor and asks every guard again.
func (s *Session) replaceGrant(g *access.Grant) {
	s.mu.Lock()
	s.granted = g
	s.mu.Unlock()
	s.grace.Reset()
	s.closeIfRevoked()
	s.recheckAll()
}

func (s *Session) closeIfRevoked() {
	if clients.IsRevoked(s.grant()) {
		s.expel("credential revoked")
	}
}
