package session

import (
	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/node/protocol/dialect"
	"github.com/tidewire/tidewire/wire"
)

// Hold withholds new data from the connections of an actor until release is called, as
// [hub.Conn.Hold] does. Data of subscriptions that have ended by then is never delivered.
func (sv *Server) Hold(actor string) (release func()) {
	var releases []func()
	for _, s := range sv.sessions.of(actor) {
		releases = append(releases, s.conn.Hold())
	}
	return func() {
		for _, release := range releases {
			release()
		}
	}
}

// HoldAll is [Server.Hold] for all present connections.
func (sv *Server) HoldAll() (release func()) {
	var releases []func()
	sv.Each(func(s *Session) { releases = append(releases, s.conn.Hold()) })
	return func() {
		for _, release := range releases {
			release()
		}
	}
}

// stallable is a subscription whose client shows whether it is current.
type stallable interface {
	// StallStatus returns the messages that say that the subscription is stale, and that restore
	// its present status. There are none if the client has nothing of it yet. It runs in the lane.
	StallStatus() (stale, restored []dialect.Said)
}

// Stalled implements [hub.StallHandler]. The client learns at once that its live queries are stale.
// The message that takes this back waits in the queue, behind the data that is withheld.
func (s *Session) Stalled(*hub.Conn) {
	for _, p := range s.all() {
		sub, ok := p.sub.(stallable)
		if !ok {
			continue
		}
		s.Later(p.sub, func() {
			stale, restored := sub.StallStatus()
			for _, said := range stale {
				s.sayWith(s.conn.SendUrgent, said)
			}
			for _, said := range restored {
				s.say(said)
			}
		})
	}
}

// isUrgent reports whether a message is about the connection itself or rejects a command. A client
// needs those also while its data is withheld.
func isUrgent(said dialect.Said) bool {
	switch said := said.(type) {
	case wire.Welcome:
		return true
	case wire.Reply:
		switch said.Type {
		case wire.TypeRefused, wire.TypeReconnect, wire.TypeAuthenticated, dialect.TypePong:
			return true
		}
	}
	return false
}
