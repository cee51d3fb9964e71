package tidewire

import (
	"context"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/node/cluster"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/object"
	"github.com/tidewire/tidewire/wire"
)

// A Node is a Tidewire server, and an [http.Handler] for all its paths. Its methods may be called
// from any goroutine.
type Node struct{ inner *node.Node }

// New makes a node. It starts nothing: see [Node.Run].
func New(opts Options) (*Node, error) {
	inner, err := node.New(opts.toNode())
	if err != nil {
		return nil, err
	}
	return &Node{inner}, nil
}

// Run serves until ctx ends, then drains (see [Options.DrainWindow]) and returns when everything
// has stopped. It must be called once.
//
// Run refuses the same declarations as the tidewire binary: those that lack a rule, and those whose
// rule is known to leak. Its error names the words to write, with the keys of tidewire.yaml for the
// fields. Other findings are logged. Clients are rejected until the database has answered these
// checks. A declaration that is made later is checked at once, and returns that error itself.
func (n *Node) Run(ctx context.Context) error { return n.inner.Run(ctx) }

// ServeHTTP serves all paths of the node. Others answer NOT_FOUND.
func (n *Node) ServeHTTP(w http.ResponseWriter, r *http.Request) { n.inner.ServeHTTP(w, r) }

// Rule declares a named condition, before the queries and mutations that use it.
func (n *Node) Rule(r Rule) error { return n.inner.Rule(node.Rule(r)) }

// Set declares a named set, before the queries and mutations that use it.
func (n *Node) Set(s Set) error { return n.inner.Set(node.Set(s)) }

// Entity declares an entity over [Options.Database], before the queries over it.
func (n *Node) Entity(e Entity) error { return n.inner.Entity(e.toNode()) }

// Query declares a live query over [Options.Database]. Unless its guard is [Public], each table
// that it shows must have a rule.
func (n *Node) Query(q Query) error { return n.inner.Query(q.toNode()) }

// Mutation declares a write that clients may ask for. To update or delete rows of an entity, it
// needs a write rule there: see [Entity.Write].
func (n *Node) Mutation(m Mutation) error { return n.inner.Mutation(m.toNode()) }

// Channel declares the channels that match a pattern: segments joined by dots, where {name} or *
// stands for a segment, or for the rest of one ("process:{id}"), and a last ** for one or more
// segments. The first declaration that matches a channel counts.
func (n *Node) Channel(pattern string, opts ChannelOptions) error {
	return n.inner.Channel(pattern, opts.toNode())
}

// DurableStream declares the streams whose names match a pattern, as [Node.Channel] does channels.
// They are served under /v1/durable-streams/ by the Durable Streams protocol.
func (n *Node) DurableStream(pattern string, opts DurableStreamOptions) error {
	return n.inner.DurableStream(pattern, opts.toNode())
}

// Document declares the Yjs documents whose names match a pattern, as [Node.Channel] does channels.
// They are served at /v1/hocuspocus for @hocuspocus/provider, and under /v1/yjs/ for y-websocket.
// [Node.Run] fails if the tables do not fit.
//
// Each pattern needs a table of its own, and each placeholder must be in the row's key or in
// Columns. Otherwise different names would lead to one document, and the node does not run.
func (n *Node) Document(pattern string, opts DocumentOptions) error {
	return n.inner.Document(pattern, opts.toNode())
}

// Object declares the objects whose ids match a pattern, as [Node.Channel] does channels.
func (n *Node) Object(pattern string, opts ObjectOptions) error {
	return n.inner.Object(pattern, opts.toNode())
}

// Redeclare replaces the node's channels, durable streams, documents, rules, entities, queries,
// mutations and Options.Webhooks by those of another node, which has the same database, has never
// run and must not be used afterwards. Declare nothing more on this node either: call Redeclare
// again. Declarations that [Node.Run] would refuse return its error, and change nothing.
//
// Connections stay open. Every subscription is authorized again, as by [Node.Reauthorize]. The
// results of a query are read again, unless unchanged, which may be nil, reports that its
// definition and all that it uses are the same. Other nodes of a cluster are not affected.
func (n *Node) Redeclare(ctx context.Context, from *Node, unchanged func(query string) bool) error {
	return n.inner.Redeclare(ctx, from.inner, unchanged)
}

// Publish sends a message to a declared channel, on behalf of the application: no guard is asked.
// data is encoded as JSON; a [json.RawMessage] is taken as it is. It returns when the message is in
// the queue of every subscriber on this node or, on a channel with history, in the log.
func (n *Node) Publish(
	ctx context.Context, channel string, data any, opts PublishOptions,
) (Published, error) {
	return n.inner.Publish(ctx, channel, data, node.PublishOptions(opts))
}

// History reads the history of a channel, on behalf of the application. The error is HISTORY_GAP if
// it does not continue the position: the page then has the position of the newest message.
func (n *Node) History(
	ctx context.Context, channel string, since HistorySince, limit int,
) (HistoryPage, error) {
	return n.inner.History(ctx, channel, since, limit)
}

// Roster returns the members of a channel on this node: the listed part and the total.
func (n *Node) Roster(channel string) wire.Roster { return n.inner.Roster(channel) }

// Acks returns how far the subscribers of a channel have come that asked to acknowledge.
func (n *Node) Acks(ctx context.Context, channel string) (Acks, error) {
	return n.inner.Acks(ctx, channel)
}

// Subscribers returns the number of connections subscribed to a channel on this node.
func (n *Node) Subscribers(channel string) int { return n.inner.Subscribers(channel) }

// Objects returns the host of the node's objects, for the application's own events.
func (n *Node) Objects() *object.Host { return n.inner.Objects() }

// Mutate runs a declared mutation as a user, under its guard and its rules. input is anything that
// encodes to a JSON object.
//
// The error wraps a [*mutation.Refusal] if the write was rejected, and is a [*wire.Error] if the
// guard denies it. After any other error the write may have been applied: call Mutate again with
// the same key.
func (n *Node) Mutate(
	ctx context.Context, actor Actor, name string, input any, o MutateOptions,
) (mutation.Answer, error) {
	return n.inner.Mutate(ctx, node.Actor(actor), name, input, node.MutateOptions(o))
}

// Can reports whether a user may read, update or delete a record, by its entity's rules and policy
// and by PostgreSQL's policies. id is the primary key: a value, or a slice for several columns. A
// missing record gives false, like a hidden one.
//
// An update counts as allowed if one that changes no value would be. Can does not ask the guards of
// queries and mutations, and the answer may be outdated when it arrives. Without a write rule, only
// the user whom Visible demands by COLUMN = $actor.id may update or delete.
func (n *Node) Can(
	ctx context.Context, actor Actor, operation Operation, entity string, id any,
) (bool, error) {
	return n.inner.Can(ctx, node.Actor(actor), operation, entity, id)
}

// Reauthorize refreshes an actor's sessions, and asks the guards again for all its subscriptions,
// documents and waiting requests: call it after a logout, or when the actor's rights have changed.
// When it returns, nothing more reaches a connection on this node that has lost access. Connections
// whose guards have not answered when ctx ends, or after twice [Options.CommandTimeout], are
// closed. With [Options.Cookies], it all happens again after 2 s and 10 s.
//
// In a cluster the other nodes do the same. An error means that they could not be told, and this
// node has done its part: call it again.
//
// A guard may call it with its own context. Then it only begins to ask.
func (n *Node) Reauthorize(ctx context.Context, actor string) error {
	return n.inner.Reauthorize(ctx, actor)
}

// Unsubscribe ends the subscriptions of an actor to a channel, and returns how many there were on
// this node. The client is told TOPIC_FORBIDDEN; if it asks again, the channel's guard decides. In
// a cluster the other nodes do the same, as with [Node.Reauthorize].
func (n *Node) Unsubscribe(ctx context.Context, actor, channel string) (ended int, err error) {
	return n.inner.Unsubscribe(ctx, actor, channel)
}

// Disconnect closes the connections of an actor with 1008, those that are being made included, and
// returns how many there were on this node. Requests that wait for a stream or an object end and
// count too. Nothing reaches the actor from this node after it returns, nothing that the actor has
// sent and that still waits is done, and rosters list the actor no longer.
//
// In a cluster the other nodes do the same, as with [Node.Reauthorize].
func (n *Node) Disconnect(ctx context.Context, actor string) (closed int, err error) {
	return n.inner.Disconnect(ctx, actor)
}

// DisconnectRevoked closes the connections, event streams and waiting requests on this node whose
// [Grant.Revoked] reports true, or whose backend key is no longer accepted. Call it after
// withdrawing a key or a secret. Clients may reconnect with another credential.
func (n *Node) DisconnectRevoked() { n.inner.DisconnectRevoked() }

// RefreshRowSecurity applies the database's present policies and grants at once, which a running
// node otherwise does within a few seconds.
func (n *Node) RefreshRowSecurity(ctx context.Context) error {
	return n.inner.RefreshRowSecurity(ctx)
}

// Stats returns the node's numbers.
func (n *Node) Stats() Stats { return n.inner.Stats() }

// Metrics are the node's Prometheus metrics, without those of the process.
func (n *Node) Metrics() prometheus.Gatherer { return n.inner.Metrics() }

// RegisterMetrics adds collectors to [Node.Metrics] and /metrics.
func (n *Node) RegisterMetrics(c prometheus.Collector) error { return n.inner.RegisterMetrics(c) }

// Nodes returns the nodes of the cluster that are there, or nil if the node is alone.
func (n *Node) Nodes() []ClusterNode { return n.inner.Nodes() }

// Stats is a view of a node at one moment. It has the present number of Connections, Channels and
// Rooms, and totals that only rise, such as Accepted, Shed, Published, Dropped and GuardFailures.
type Stats = node.Stats

// A ClusterNode is one node of a cluster. It has a Name, an Address, a Build and a Version. Since
// and Seen are when it was first and last heard of.
type ClusterNode = cluster.Node

// These types describe the errors of the HTTP API.
type (
	// Problem is the body of an error response, with the media type application/problem+json.
	Problem = node.Problem
	// ProblemPosition is the position of a log, as a [Problem] reports it.
	ProblemPosition = node.ProblemPosition
)
