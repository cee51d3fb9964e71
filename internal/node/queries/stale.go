package queries

import (
	"time"

	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/node/source"
	"github.com/tidewire/tidewire/wire"
)

// staleAfter is [live.Options.StaleAfter]. It leaves a second of the five within which clients are
// promised to learn of an outage.
const staleAfter = 4 * time.Second

// staleChanged has the subscribers of an entry told that it has become stale or current.
func (qs *Queries) staleChanged(e *live.Entry) {
	qs.Hub.Positions(Prefix+e.ID(), func(c *hub.Conn, _ hub.Position) {
		if cl, ok := c.Handler().(source.Client); ok {
			for _, s := range qs.listsOf(cl).all() {
				if s.held() == e {
					cl.Later(s, s.tellStatus)
				}
			}
		}
	})
}

// tellStatus sends a status frame if the client's knowledge of the entry is out of date.
func (s *subscription) tellStatus() {
	e := s.held()
	if e == nil || e.Stale() == s.stale {
		return
	}
	s.stale = !s.stale
	s.client.Say(wire.Reply{Type: wire.TypeStatus, QID: e.ID(), Stale: new(s.stale)})
}
