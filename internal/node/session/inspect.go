package session

import (
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/node/protocol/dialect"
	"github.com/tidewire/tidewire/internal/node/source"
	"github.com/tidewire/tidewire/wire"
)

// Observer is notified of what happens to sessions. Its methods are called concurrently, also on
// event loops, and must not block.
type Observer interface {
	Received(s *Session, c wire.Command)
	// Sent gets what goes to this session alone, which excludes publications.
	Sent(s *Session, said dialect.Said)
	// Rejected gets failed commands, and subscriptions that the server ends.
	Rejected(s *Session, c wire.Command, err error)
	Slow(s *Session)
	// Closed is called while the session still lists its subscriptions.
	Closed(s *Session, reason hub.Reason)
}

type unobserved struct{}

func (unobserved) Received(*Session, wire.Command)        {}
func (unobserved) Sent(*Session, dialect.Said)            {}
func (unobserved) Rejected(*Session, wire.Command, error) {}
func (unobserved) Slow(*Session)                          {}
func (unobserved) Closed(*Session, hub.Reason)            {}

// Observe sets the observer. Call it before the first session begins.
func (sv *Server) Observe(o Observer) { sv.observer = o }

// Slow implements [hub.SlowHandler].
func (s *Session) Slow(*hub.Conn) { s.server.observer.Slow(s) }

// Since returns when the connection was opened, to the second.
func (s *Session) Since() time.Time { return time.Unix(int64(s.since), 0).UTC() }

// Disconnect is [Server.Disconnect] for one connection.
func (s *Session) Disconnect() { s.banish("disconnected") }

// interrupt closes the connection with a code after which the client returns with the same token.
func (s *Session) interrupt() { s.close(1012, "closed by an operator") }

// subscriptionStats describes a subscription to a channel or a live query.
type subscriptionStats struct {
	Channel string `json:"channel,omitempty"`
	Query   string `json:"query,omitempty"`
	Input   string `json:"input,omitempty"` // of the query, as the client sent it
	Queued  int    `json:"queued"`
	Missed  uint64 `json:"missed"`
	Behind  bool   `json:"behind"` // it is catching up from a log
	// Rejected says that it is in standby.
	Rejected bool `json:"rejected,omitempty"`
}

// Subscriptions describes up to limit subscriptions, and returns how many there are.
func (s *Session) Subscriptions(limit int) (list []subscriptionStats, total int) {
	places := s.all()
	for _, p := range places[:min(limit, len(places))] {
		c, channel := p.command(), p.sub.Channel()
		queued, missed := s.conn.Backlog(channel)
		position, _ := s.conn.Position(channel)
		stats := subscriptionStats{Channel: c.Channel, Query: c.Query, Queued: queued, Missed: missed, Behind: position.Behind}
		s.mu.Lock()
		stats.Rejected = p.standby
		s.mu.Unlock()
		if labelled, ok := p.sub.(source.Labelled); ok {
			stats.Input = labelled.Label()
		} else if !p.channel {
			_, stats.Input, _ = strings.Cut(p.key, "\x00")
		}
		list = append(list, stats)
	}
	return list, len(places)
}

// command identifies the subscription. The key of a live query is its name, a NUL and its input.
func (p *place) command() wire.Command {
	c := wire.Command{Type: wire.TypeSubscribe, SID: p.sid, Channel: p.name()}
	if !p.channel {
		c.Query, _, _ = strings.Cut(p.key, "\x00")
	}
	return c
}

// QueryName returns the live query that is subscribed under a sid, if any.
func (s *Session) QueryName(sid string) string {
	if p := s.find(func(p *place) bool { return p.sid == sid }); p != nil {
		return p.command().Query
	}
	return ""
}
