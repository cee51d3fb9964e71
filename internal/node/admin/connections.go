package admin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tidewire/tidewire/hub"
	"github.com/tidewire/tidewire/node/access"
	"github.com/tidewire/tidewire/node/session"
	"github.com/tidewire/tidewire/wire"
)

// maxSubscriptions is how many subscriptions of a connection are described.
const maxSubscriptions = 200

// Connection describes a client connection. Lists omit its claims and subscriptions.
type Connection struct {
	ID                string         `json:"id"`
	Session           string         `json:"session"`
	Actor             string         `json:"actor"`
	Node              string         `json:"node"`
	Protocol          string         `json:"protocol"`
	Since             time.Time      `json:"since"`
	QueuedBytes       int            `json:"queuedBytes"`
	SubscriptionCount int            `json:"subscriptionCount"`
	SlowAt            time.Time      `json:"slowAt,omitzero"`
	Closed            bool           `json:"closed,omitempty"`
	Backend           bool           `json:"backend,omitempty"` // opened with a backend key
	Claims            []string       `json:"claims,omitempty"`  // names only
	Subscriptions     []Subscription `json:"subscriptions,omitempty"`
}

// Subscription is a subscription of a [Connection].
type Subscription struct {
	session.SubscriptionStats
	MissingClaims []string `json:"missingClaims,omitempty"`
}

// id returns a connection's id. Those of one node sort in the order of their serial numbers.
func (a *API) id(serial uint64) string { return fmt.Sprintf("%s-%010x", a.instance, serial) }

// serial returns the serial number in an id, or zero if the id is not of this node.
func (a *API) serial(id string) uint64 {
	digits, local := strings.CutPrefix(id, a.instance+"-")
	if n, err := strconv.ParseUint(digits, 16, 64); local && err == nil {
		return n
	}
	return 0
}

func (a *API) describe(s *session.Session, subscriptions int) Connection {
	conn, actor := s.Conn(), s.Actor()
	c := Connection{
		ID: a.id(conn.ID()), Actor: actor.ID, Node: a.node(), Protocol: a.Protocols[conn.Form()], Since: s.Since(),
		SlowAt: a.slow.at(conn.ID()), Backend: access.Trusted(actor),
	}
	c.Session, _ = s.Identity()
	_, c.QueuedBytes = conn.Buffered()
	list, total := s.Subscriptions(subscriptions)
	c.SubscriptionCount = total
	for _, stats := range list {
		c.Subscriptions = append(c.Subscriptions, Subscription{SubscriptionStats: stats})
	}
	if subscriptions > 0 {
		c.Claims = slices.Sorted(maps.Keys(actor.Claims))
	}
	return c
}

// filter selects connections. Empty fields match all.
type filter struct{ id, actor, channel, after string }

func (f filter) matches(c Connection) bool {
	return c.ID > f.after && (f.id == "" || f.id == c.ID) && (f.actor == "" || f.actor == c.Actor) &&
		(f.channel == "" || slices.ContainsFunc(c.Subscriptions, func(s Subscription) bool { return s.Channel == f.channel }))
}

// sessions returns the oldest open sessions of this node that match.
func (a *API) sessions(f filter, limit int) (found []*session.Session) {
	low, high := a.serial(f.after)+1, uint64(math.MaxUint64)
	if f.id != "" {
		low, high = a.serial(f.id), a.serial(f.id)
	}
	if high == 0 || a.id(low) <= f.after {
		return nil
	}
	first := top[*hub.Conn]{limit: limit, compare: func(a, b *hub.Conn) int { return cmp.Compare(a.ID(), b.ID()) }}
	visit := func(c *hub.Conn) {
		if c.ID() < low || c.ID() > high || !first.admits(c) {
			return
		}
		if s, ok := c.Handler().(*session.Session); ok && (f.actor == "" || s.Actor().ID == f.actor) {
			first.add(c)
		}
	}
	if f.channel != "" {
		a.Sessions.Hub.EachMember(f.channel, visit)
	} else {
		a.Sessions.Hub.Each(visit)
	}
	for _, c := range first.sorted() {
		found = append(found, c.Handler().(*session.Session))
	}
	return found
}

func (a *API) connectionPage(r *http.Request, local []Connection, limit int) List[Connection] {
	l := gather(a, r, local)
	l.Items = merge(l.Items, func(c Connection) string { return c.ID }, func(*Connection, Connection) {})
	if len(l.Items) >= limit {
		l.Items, l.Next = l.Items[:limit], l.Items[limit-1].ID
	}
	return l
}

func (a *API) listConnections(r *http.Request) (any, error) {
	limit, err := limitOf(r)
	slow, errSlow := choice(r, "slow", "true", "false")
	if err = cmp.Or(err, errSlow); err != nil {
		return nil, err
	}
	q := r.URL.Query()
	f := filter{actor: q.Get("actor"), channel: q.Get("channel"), after: q.Get("after")}
	if slow == "true" {
		return a.connectionPage(r, a.slow.find(f), limit), nil
	}
	var local []Connection
	for _, s := range a.sessions(f, limit) {
		local = append(local, a.describe(s, 0))
	}
	return a.connectionPage(r, local, limit), nil
}

// showConnections describes one connection, or those of an actor, in full.
func (a *API) showConnections(r *http.Request) (any, error) {
	ctx, cancel := context.WithTimeout(r.Context(), time.Second/2)
	defer cancel()
	f := filter{id: r.PathValue("connection"), actor: r.PathValue("actor")}
	var local []Connection
	for _, s := range a.sessions(f, defaultLimit) {
		c := a.describe(s, maxSubscriptions)
		for i, sub := range c.Subscriptions {
			if sub.Query != "" {
				c.Subscriptions[i].MissingClaims = a.Queries.MissingClaims(ctx, sub.Query, s.Actor())
			}
		}
		local = append(local, c)
	}
	return a.connectionPage(r, append(local, a.slow.find(f)...), defaultLimit), nil
}

func (a *API) closeConnection(r *http.Request) (any, error) {
	var local []Connection
	for _, s := range a.sessions(filter{id: r.PathValue("connection")}, 1) {
		c := a.describe(s, 0)
		c.Closed = true
		local = append(local, c)
		s.Disconnect()
	}
	l := gather(a, r, local)
	if len(l.Items) == 0 && !l.Partial && !a.forwarded(r) {
		return nil, wire.Errorf(wire.CodeNotFound, "no open connection has this id")
	}
	return l, nil
}
