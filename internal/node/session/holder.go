package session

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/base/top"
	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/node/clients"
	"github.com/tidewire/tidewire/wire"
)

// Holder is the [clients.Holder] of the clients of channels and live queries, in any protocol. It
// covers the sessions of a [Server], and the clients that are still being admitted.
type Holder struct {
	*Server
	Arrivals *clients.Arrivals
	// ProtocolOf names the protocol of a connection.
	ProtocolOf func(*hub.Conn) string
}

// CountByProtocol counts the open connections. It visits each, so that none pays for a counter.
func (h *Holder) CountByProtocol() map[string]int {
	counts := map[string]int{}
	h.Hub.Each(func(c *hub.Conn) { counts[h.ProtocolOf(c)]++ })
	return counts
}

// Reauthorize implements [clients.Holder].
func (h *Holder) Reauthorize(ctx context.Context, actor string) {
	h.Arrivals.Note(actor)
	h.Server.Reauthorize(ctx, actor)
}

// Hold implements [clients.Holder].
func (h *Holder) Hold(actor string) (release func()) {
	h.Arrivals.Note(actor)
	return h.Server.Hold(actor)
}

// Reconnect implements [clients.Holder].
func (h *Holder) Reconnect(window time.Duration) {
	h.Arrivals.NoteAll()
	h.spread(window)
}

// List implements [clients.Holder].
func (h *Holder) List(f clients.Filter) (found []clients.Connection) {
	oldest := top.New(f.Limit, func(a, b *hub.Conn) int { return cmp.Compare(a.ID(), b.ID()) })
	visit := func(c *hub.Conn) {
		if !f.Covers(c.ID()) || !oldest.Admits(c) {
			return
		}
		if s, ok := c.Handler().(*Session); ok && (f.Actor == "" || s.Actor().ID == f.Actor) {
			oldest.Add(c)
		}
	}
	if f.Channel != "" {
		h.Hub.EachMember(f.Channel, visit)
	} else {
		h.Hub.Each(visit)
	}
	for _, c := range oldest.Sorted() {
		found = append(found, h.Describe(c.Handler().(*Session), f.Subscriptions))
	}
	return found
}

// Describe describes a session with some of its subscriptions.
func (h *Holder) Describe(s *Session, subscriptions int) clients.Connection {
	conn, actor := s.Conn(), s.Actor()
	c := clients.Connection{
		Serial: conn.ID(), Actor: actor, Backend: s.IsBackend(), Protocol: h.ProtocolOf(conn),
		Since: s.Since(), Close: s.interrupt,
	}
	c.Session, _ = s.Identity()
	_, c.QueuedBytes = conn.Buffered()
	described, total := s.Subscriptions(subscriptions)
	c.SubscriptionCount = total
	for _, d := range described {
		one := clients.Subscription{Channel: d.Channel, Query: d.Query, Input: d.Input, Queued: d.Queued, Missed: d.Missed, Behind: d.Behind}
		one.Rejected = d.Rejected
		if name, isStream := strings.CutPrefix(d.Channel, wire.StreamPrefix); isStream {
			one.Channel = ""
			one.Stream = name
		}
		c.Subscriptions = append(c.Subscriptions, one)
	}
	return c
}
