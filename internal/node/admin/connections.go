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

	"github.com/tidewire/tidewire/internal/node/clients"
	"github.com/tidewire/tidewire/internal/node/endpoints"
	"github.com/tidewire/tidewire/wire"
)

// maxSubscriptions is how many subscriptions of a connection are described.
const maxSubscriptions = 200

// sessionHolder is the index of the sessions in [Config].Holders.
const sessionHolder = 0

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
	clients.Subscription
	// Ticket says that it waits for the signal of a live endpoint. Route is empty if only
	// another node knows it.
	Ticket        bool     `json:"ticket,omitempty"`
	Route         string   `json:"route,omitempty"`
	MissingClaims []string `json:"missingClaims,omitempty"`
	// ShownInput and AsActor are for the roles that may read rows: see [API.asActor].
	ShownInput string `json:"input,omitempty"`
	AsActor    string `json:"asActor,omitempty"`
}

// idPrefix begins the ids of a holder's connections. Those of later holders sort after those of
// sessions, because their letter is no hexadecimal digit.
func (a *API) idPrefix(holder int) string {
	if holder == sessionHolder {
		return a.instance + "-"
	}
	return fmt.Sprintf("%s-%c", a.instance, 'f'+holder)
}

// id returns a connection's id. Those of one holder sort in the order of their serial numbers.
func (a *API) id(holder int, serial uint64) string {
	return fmt.Sprintf("%s%010x", a.idPrefix(holder), serial)
}

// serial returns the serial number in an id, or zero if the id is not of this holder.
func (a *API) serial(holder int, id string) uint64 {
	digits, local := strings.CutPrefix(id, a.idPrefix(holder))
	if n, err := strconv.ParseUint(digits, 16, 64); local && err == nil {
		return n
	}
	return 0
}

func (a *API) describe(holder int, from clients.Connection) Connection {
	c := Connection{
		ID: a.id(holder, from.Serial), Session: from.Session, Actor: from.Actor.ID, Node: a.node(), Protocol: from.Protocol,
		Since: from.Since.UTC().Truncate(time.Second), QueuedBytes: from.QueuedBytes, SubscriptionCount: from.SubscriptionCount,
		Backend: from.Backend, Claims: slices.Sorted(maps.Keys(from.Actor.Claims)),
	}
	if holder == sessionHolder {
		c.SlowAt = a.slow.at(from.Serial)
	}
	for _, s := range from.Subscriptions {
		described := Subscription{Subscription: s}
		if s.Query == endpoints.Name {
			described = Subscription{Ticket: true, Route: s.Input}
		}
		c.Subscriptions = append(c.Subscriptions, described)
	}
	return c
}

// filter selects connections. Empty fields match all.
type filter struct{ id, actor, channel, after string }

func (f filter) matches(c Connection) bool {
	return c.ID > f.after && (f.id == "" || f.id == c.ID) && (f.actor == "" || f.actor == c.Actor) &&
		(f.channel == "" || slices.ContainsFunc(c.Subscriptions, func(s Subscription) bool { return s.Channel == f.channel }))
}

// eachConnection visits the first open connections of this node that match, in the order of their
// ids. Each comes with at most the given number of subscriptions.
func (a *API) eachConnection(f filter, limit, subscriptions int, visit func(Connection, clients.Connection)) {
	for i, holder := range a.Holders {
		wanted := clients.Filter{
			Actor: f.actor, Channel: f.channel, First: a.serial(i, f.after) + 1, Last: math.MaxUint64,
			Limit: limit, Subscriptions: subscriptions,
		}
		if f.id != "" {
			wanted.First = a.serial(i, f.id)
			wanted.Last = wanted.First
		}
		if limit == 0 || wanted.Last == 0 || a.id(i, wanted.First) <= f.after {
			continue
		}
		for _, c := range holder.List(wanted) {
			visit(a.describe(i, c), c)
			limit--
		}
	}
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
	a.eachConnection(f, limit, 0, func(c Connection, _ clients.Connection) {
		c.Claims = nil
		local = append(local, c)
	})
	return a.connectionPage(r, local, limit), nil
}

// showConnections describes one connection, or those of an actor, in full.
func (a *API) showConnections(r *http.Request) (any, error) {
	ctx, cancel := context.WithTimeout(r.Context(), time.Second/2)
	defer cancel()
	f := filter{id: r.PathValue("connection"), actor: r.PathValue("actor")}
	var local []Connection
	disclosed := false
	a.eachConnection(f, defaultLimit, maxSubscriptions, func(c Connection, open clients.Connection) {
		for i := range c.Subscriptions {
			sub := &c.Subscriptions[i]
			if sub.Query == "" {
				continue
			}
			sub.MissingClaims = a.Queries.MissingClaims(ctx, sub.Query, open.Actor)
			if mayRead(r) {
				sub.ShownInput = sub.Input
				sub.AsActor = a.asActor(ctx, sub.Query, open.Actor)
				disclosed = true
			}
		}
		local = append(local, c)
	})
	if disclosed {
		a.record(r, keyOf(r))
	}
	return a.connectionPage(r, append(local, a.slow.find(f)...), defaultLimit), nil
}

func (a *API) closeConnection(r *http.Request) (any, error) {
	var local []Connection
	a.eachConnection(filter{id: r.PathValue("connection")}, 1, 0, func(c Connection, open clients.Connection) {
		c.Claims = nil
		c.Closed = true
		local = append(local, c)
		open.Close()
	})
	l := gather(a, r, local)
	if len(l.Items) == 0 && !l.Partial && !a.forwarded(r) {
		return nil, wire.Errorf(wire.CodeNotFound, "no open connection has this id")
	}
	return l, nil
}
