package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/tidewire/tidewire/internal/base/activity"
	"github.com/tidewire/tidewire/internal/base/budget"
	"github.com/tidewire/tidewire/internal/base/ratelog"
	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/hub/barrier"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/accesslint"
	"github.com/tidewire/tidewire/internal/node/admin"
	"github.com/tidewire/tidewire/internal/node/channels"
	"github.com/tidewire/tidewire/internal/node/clients"
	"github.com/tidewire/tidewire/internal/node/cluster"
	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/node/documents"
	"github.com/tidewire/tidewire/internal/node/durable"
	"github.com/tidewire/tidewire/internal/node/endpoints"
	"github.com/tidewire/tidewire/internal/node/mutations"
	"github.com/tidewire/tidewire/internal/node/objects"
	"github.com/tidewire/tidewire/internal/node/protocol/accept"
	"github.com/tidewire/tidewire/internal/node/protocol/dialect"
	"github.com/tidewire/tidewire/internal/node/protocol/fallback"
	"github.com/tidewire/tidewire/internal/node/protocol/gows"
	"github.com/tidewire/tidewire/internal/node/protocol/native"
	"github.com/tidewire/tidewire/internal/node/protocol/sse"
	"github.com/tidewire/tidewire/internal/node/queries"
	"github.com/tidewire/tidewire/internal/node/requests"
	"github.com/tidewire/tidewire/internal/node/rest"
	"github.com/tidewire/tidewire/internal/node/rowguard"
	"github.com/tidewire/tidewire/internal/node/session"
	"github.com/tidewire/tidewire/internal/node/source"
	"github.com/tidewire/tidewire/internal/node/webhooks"
	"github.com/tidewire/tidewire/internal/node/webhooks/committed"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/rls/secure"
	"github.com/tidewire/tidewire/internal/write/exposure"
	"github.com/tidewire/tidewire/object"
	"github.com/tidewire/tidewire/wire"
)

// initProtocols lists the ways in which clients reach a session.
func (n *Node) initProtocols() {
	o, l := &n.opts, &n.opts.Limits
	own := &native.Dialect{Limits: wire.Limits{PresenceBytes: l.PresenceBytes, StateBytes: l.StateBytes}}
	n.fallback = fallback.New(fallback.Config{
		Disabled: o.DisableHTTPFallback, Dialect: own, FrameBytes: l.FrameBytes,
		PingInterval: o.PingInterval, PongTimeout: o.PongTimeout,
	})
	n.protocols = accept.Protocols{
		accept.WebSocket("websocket", "/v1/socket", own),
		accept.WebSocket("go-ws", "/ws", gows.Dialect{}),
		sse.Protocol(),
		n.fallback.Protocol(),
	}
}

// commands is how many commands run at the same time. waiting is how many of them may wait for
// guards, stores and whoever checks tokens, so that there are always some for the rest.
const (
	commands = 16_384
	waiting  = commands * 3 / 4
)

// Node is a Tidewire server. It is an [http.Handler] for all its paths. Its methods may be called
// from any goroutine.
type Node struct {
	opts     Options
	log      *slog.Logger
	failures *slog.Logger // for what fails once for each client or request
	hub      *hub.Hub
	door     *access.Door
	arriving access.Admissions
	gate     *access.Gate
	channels *channels.Channels
	queries  *queries.Queries // nil without a database
	objects  *objects.Objects
	durable  *durable.Streams
	writes   *mutations.Mutations
	sessions *session.Server
	webhooks *webhooks.Service
	cluster  *cluster.Cluster // nil if the node is alone
	barrier  *barrier.Barrier // nil if the node is alone
	orders   controlLog       // zero if the node is alone
	ordered  sync.WaitGroup   // what other nodes have ordered and takes time
	accepts  *budget.Accepts
	docket   docket

	committed *committed.Service
	documents *documents.Service
	requests  *requests.Requests // those of objects and durable streams
	rowGuards *rowguard.Guards   // nil without a database
	endpoints *endpoints.Service // likewise

	protocols accept.Protocols
	fallback  *fallback.Server
	acceptor  *accept.Acceptor
	holders   clients.Holders

	admin    *admin.API
	activity *activity.Tracker
	mux      *http.ServeMux
	routes   []rest.Route
	problems *rest.Problems
	registry *prometheus.Registry
	stats    nodeStats

	draining atomic.Bool
	running  atomic.Bool
	started  atomic.Bool // a probe of the database has succeeded
	stale    atomic.Bool // the last probe of the database failed, which was logged
}

// New makes a node. It starts nothing: see [Node.Run].
func New(opts Options) (*Node, error) {
	opts = opts.withDefaults()
	if err := opts.check(); err != nil {
		return nil, err
	}
	n := &Node{opts: opts, log: opts.Logger.With("node", opts.Name)}
	n.failures = ratelog.Failures(n.log)
	n.initDocket()
	n.initCounters()
	n.logRejections()
	n.accepts = budget.NewAccepts(float64(opts.Limits.AcceptsPerSecond), float64(opts.Limits.AcceptBurst))
	n.door = &access.Door{
		Authenticate: n.opts.Authenticate, Backend: opts.Backend, Origins: opts.AllowedOrigins,
		Requests: n.accepts.Twin(),
		Timeout:  opts.CommandTimeout, Logger: n.failures,
	}
	n.activity = activity.New(n.log, admin.OutcomeOf)
	n.gate = &access.Gate{
		Timeout: opts.CommandTimeout, Logger: n.failures, Waits: budget.NewWaits(waiting),
		Activity: n.activity,
	}
	n.problems = &rest.Problems{Refused: n.stats.refuse, Logger: n.failures}

	n.initProtocols()
	table := n.protocols.Dialects()
	if opts.Cluster != nil {
		n.barrier = barrier.New()
	}
	if err := n.initWebhooks(); err != nil {
		return nil, err
	}
	n.hub = n.newHub(table)
	n.initDurableStreams()
	sources := n.initSources(table)
	n.initWrites()
	n.initSessions(table, sources)
	if err := n.initObjects(); err != nil {
		return nil, err
	}
	n.initMetrics()
	register(n.registry, n.durable.Stats, durableStreamMetrics)
	n.initDocuments()
	n.initRowGuards()
	n.initClients()
	n.reportEndpoints()
	n.initRoutes()
	if err := n.RegisterMetrics(rowSecurityReport{n}); err != nil {
		return nil, err
	}
	return n, nil
}

func (n *Node) newHub(table dialect.Table) *hub.Hub {
	o, l := &n.opts, &n.opts.Limits
	return hub.New(hub.Options{
		QueueMessages:     l.QueueMessages,
		QueueBytes:        l.QueueBytes,
		MaxDropped:        l.DroppedFrames,
		MaxMessageBytes:   l.FrameBytes,
		HeartbeatInterval: o.PingInterval,
		PongTimeout:       o.PongTimeout,
		WriteTimeout:      o.WriteTimeout,
		MaxConns:          l.Connections,
		MaxChannels:       l.Channels,
		FreePrefix:        queries.Prefix, // the engine bounds them
		// Sessions hold the limits. What a client has left may be on its way out behind commands
		// that wait.
		MaxChannelsPerConn: l.ChannelsPerConnection + l.LiveQueriesPerConnection + l.ObjectWaitsPerClient + l.FrameBurst,
		MaxTasks:           commands,
		MaxTasksPerConn:    l.FrameBurst, // whatever the frame budget lets through may wait
		Portable:           o.Portable,
		Compression:        o.Compression,
		Framings:           n.protocols.Framings(),
		Skipped:            table.Skipped,
		ReadLog: func(c *hub.Conn, channel string, after hub.Position, limit int) ([]hub.Replayed, bool, error) {
			return n.sessions.ReadLog(c, channel, after, limit)
		},
		Barrier:    n.barrier,
		AckTimeout: o.AckTimeout,
		OnDrop:     n.stats.drop,
		OnDelivery: n.observeDelivery,
		Logger:     n.log,
	})
}

// initSources makes what can be subscribed, and returns it.
func (n *Node) initSources(table dialect.Table) []source.Source {
	o, l := &n.opts, &n.opts.Limits
	ofChannels := channels.Config{
		Hub: n.hub, Streams: o.Streams, Gate: n.gate, Dialects: table, Logger: n.log, Webhooks: n.webhooks,
		PerConnection: l.ChannelsPerConnection, QueueBytes: l.QueueBytes, CommandTimeout: o.CommandTimeout,
		PresenceGrace: o.PresenceGrace, PresenceTTL: o.PresenceTTL, PresenceBytes: l.PresenceBytes,
	}
	if o.Cluster != nil {
		n.cluster = n.newCluster()
		n.fallback.Cluster = n.cluster
		n.initHealth()
		ofChannels.Shared, ofChannels.Nodes = o.Cluster.Store, n.cluster
	}
	n.channels = channels.New(ofChannels)
	sources := []source.Source{n.durable, n.channels}
	if o.Database != nil {
		database := o.Database
		if n.cluster != nil {
			database = feedOfMany{database, n.cluster, o.Cluster}
		}
		n.queries = queries.New(queries.Config{
			Database: database, SubquerySchema: n.opts.SubquerySchema, Hub: n.hub, Gate: n.gate, Dialects: table, Logger: n.log,
			RowSecurity:   o.RowSecurity,
			PerConnection: l.LiveQueriesPerConnection, Entries: l.LiveQueries,
			QueueMessages: l.QueueMessages, MaxMessage: l.largestMessage(),
			ResultBytes: l.ResultBytes, TotalResultBytes: l.TotalResultBytes, LiveBytes: l.LiveBytes, RelatedBytes: l.RelatedBytes,
			ReachTimeout: o.CommandTimeout, OptionalClaims: o.OptionalClaims,
		})
		n.endpoints = endpoints.New(endpoints.Config{
			Record: o.EndpointRecord, TellsCauses: o.TellsCauses, RepeatableWrites: o.RepeatableWrites,
			Database: database, Engine: n.queries.Engine(), Backend: o.Backend, Problems: n.problems,
			WaitingBytes: n.queries.Engine().SideBudget(),
			Logger:       n.failures, SignalsPerSecond: l.SignalsPerSecond,
		})
		// Channels take whatever command no earlier source has claimed, unless it names a query.
		sources = []source.Source{n.endpoints, n.durable, n.channels, n.queries}
	}
	return sources
}

func (n *Node) initSessions(table dialect.Table, sources []source.Source) {
	o, l := &n.opts, &n.opts.Limits
	n.sessions = session.New(session.Config{
		Hub: n.hub, Dialects: table, Sources: sources, Reauthenticate: o.Reauthenticate, Waits: n.gate.Waits,
		Tenants: &access.Tenants{Of: o.Tenant, Limit: l.SubscriptionsPerTenant},
		Limits: wire.Announced{
			FrameBytes: l.FrameBytes, FramesPerSecond: l.FramesPerSecond, FrameBurst: l.FrameBurst,
			Channels: l.ChannelsPerConnection, PresenceBytes: l.PresenceBytes, StateBytes: l.StateBytes,
		},
		HeartbeatInterval: o.HeartbeatInterval, HelloTimeout: o.HelloTimeout, IdleTimeout: o.IdleTimeout,
		CommandTimeout: o.CommandTimeout, ReauthorizeInterval: o.ReauthorizeInterval,
		Name: o.Name, Build: o.Build, Logger: n.failures, Refused: n.stats.refuse, Closed: n.stats.closed,
		Moves:       o.Cluster != nil,
		Fingerprint: n.fingerprint,
		Cookies:     o.Cookies,
		Webhooks:    n.webhooks,
		Writes:      n.writes,
		Standby:     o.Database != nil,
		Streams:     true,
		Spread:      n.ticketSpread(),
	})
}

// ticketSpread returns [session.Config.Spread].
func (n *Node) ticketSpread() func() time.Duration {
	if n.endpoints == nil {
		return nil
	}
	return n.endpoints.Spread
}

func (n *Node) initWrites() {
	o := &n.opts
	c := mutations.Config{
		Door: n.door, Gate: n.gate, Problems: n.problems, Logger: n.log,
		Writes:  budget.NewClients(o.Limits.FramesPerSecond, o.Limits.FrameBurst),
		Timeout: o.CommandTimeout, WriteTimeout: o.WriteTimeout, Keep: o.KeepAnswers, Draining: n.draining.Load,
		MutationBytes: o.Limits.MutationBytes, Committed: n.committed,
	}
	if n.queries != nil {
		c.Database, c.Entity, c.Catalog = o.Database, n.queries.EntityOf, n.queries.Catalog
		c.MayChange = func(e Entity, o Operation) bool { return accesslint.MayChange(declared.OfEntity(e), o) }
	}
	n.writes = mutations.New(c)
}

func (n *Node) initObjects() error {
	host := n.opts.Objects
	if host == nil {
		var err error
		host, err = object.NewHost(object.Options{Log: n.opts.Streams})
		if err != nil {
			return err
		}
	}
	var nodes objects.Nodes
	if n.cluster != nil {
		nodes = n.cluster
	}
	n.objects = objects.New(objects.Config{
		Host: host, Door: n.door, Gate: n.gate, Admissions: &n.arriving, Problems: n.problems, Logger: n.failures,
		Waits: n.opts.Limits.ObjectWaits, WaitsPerClient: n.opts.Limits.ObjectWaitsPerClient,
		Writes:       budget.NewClients(n.opts.Limits.FramesPerSecond, n.opts.Limits.FrameBurst),
		Offices:      n.accepts.Twin(),
		WriteTimeout: n.opts.WriteTimeout, HeartbeatInterval: n.opts.HeartbeatInterval, Nodes: nodes,
		Barrier: n.barrier,
	})
	n.requests = n.objects.Requests
	n.durable.Requests = n.requests
	return nil
}

// initClients lists what holds connected clients, and makes what lets them in and shows them.
func (n *Node) initClients() {
	o := &n.opts
	ofSessions := &session.Holder{
		Server: n.sessions, Arrivals: clients.NewArrivals(&n.arriving),
		ProtocolOf: n.protocols.NameOf,
	}
	n.registry.MustRegister(transportCounts{n.protocols.Names(), ofSessions.CountByProtocol})
	n.holders = clients.Holders{ofSessions, n.documents, n.requests}
	n.admin = admin.New(admin.Config{
		Door: n.door, Problems: n.problems, Logger: n.log, Sessions: ofSessions, Holders: n.holders,
		Mutations: n.writes, Queries: n.queries, Cluster: n.cluster, Reload: o.Reload, Webhooks: n.webhooks, Documents: n.documents,
		Streams: n.durable, Requests: n.requests, OptionalClaims: o.OptionalClaims, Profiling: o.Profiling, Activity: n.activity,
		Committed: n.committed, Endpoints: n.endpoints,
	})
	n.acceptor = accept.New(accept.Config{
		Door: n.door, Sessions: ofSessions, Documents: n.documents, Admin: n.admin, Problems: n.problems, Logger: n.log,
		IsTicket: n.isTicket, Accepts: n.accepts, Connections: o.Limits.Connections, Connects: n.stats.connects,
		Draining: n.draining.Load, DrainWindow: o.DrainWindow, WriteTimeout: o.WriteTimeout,
	})
}

// Run serves until ctx ends, then drains (see [Options.DrainWindow]) and returns when everything
// has stopped. It must be called once. It fails at once if package verdict refuses a declaration.
func (n *Node) Run(ctx context.Context) error {
	if !n.running.CompareAndSwap(false, true) {
		return errors.New("tidewire: Run called twice")
	}
	if n.opts.Authenticate == nil {
		n.log.Warn("no authenticator: every client is anonymous")
	}
	defer n.objects.Stop()
	defer n.fallback.Stop()
	if err := n.requireVerdict(ctx); isRefusal(err) {
		return err
	}
	hubCtx, stopHub := context.WithCancel(context.Background())
	defer stopHub()
	hubDone := make(chan error, 1)
	go func() { hubDone <- n.hub.Run(hubCtx) }()

	// What works for the connections outlives them.
	workCtx, stopWork := context.WithCancel(n.activity.Context(context.Background()))
	defer stopWork()
	var work sync.WaitGroup
	work.Go(func() { n.sessions.Run(workCtx) })
	work.Go(func() { n.channels.Run(workCtx) })
	work.Go(func() { n.durable.Run(workCtx) })
	work.Go(func() { n.admin.Run(workCtx) })
	work.Go(func() { n.watchActivity(workCtx) })
	work.Go(func() { n.webhooks.Run(workCtx) })
	work.Go(func() { n.committed.Run(workCtx) })
	work.Go(func() { n.logDropped(workCtx) })
	if n.cluster != nil {
		work.Go(func() { n.cluster.Run(workCtx) })
		work.Go(func() { n.orders.watchOutages(workCtx, n.reconnectUnexpiring) })
	}
	failed := make(chan error, 5)
	run := func(f func(context.Context) error) {
		work.Go(func() {
			if err := f(workCtx); err != nil && workCtx.Err() == nil {
				failed <- err
			}
		})
	}
	run(n.awaitVerdict)
	run(n.writes.Run)
	if n.queries != nil {
		run(n.queries.Run)
		run(n.rowGuards.Run)
		run(n.documents.Run)
		work.Go(func() { n.endpoints.Run(workCtx) })
	}

	var err error
	select {
	case <-ctx.Done():
		n.drain()
		stopHub()
		err = <-hubDone
	case err = <-hubDone: // it could not start
	case err = <-failed:
		n.drain()
		stopHub()
		err = errors.Join(err, <-hubDone)
	}
	stopWork()
	work.Wait()
	n.ordered.Wait()
	n.channels.Stop()
	if err != nil {
		return fmt.Errorf("tidewire: %w", err)
	}
	return nil
}

// drain sends every client away, and returns when what they held has been given back.
func (n *Node) drain() {
	n.draining.Store(true)
	n.objects.Stop() // Nothing may wait for an object here once another node can take it.
	var telling sync.WaitGroup
	defer telling.Wait() // before the node says that it is gone
	if n.cluster != nil {
		telling.Go(n.cluster.Vacate)
	}
	n.holders.Drain(max(n.opts.DrainWindow, 0))
}

// Channel declares the channels that match a pattern: segments joined by dots, where {name} or *
// stands for a segment, or for the rest of one ("process:{id}"), and a last ** for one or more
// segments. The first declaration that matches a channel counts.
func (n *Node) Channel(pattern string, opts ChannelOptions) error {
	g := declared.GuardedPattern{Pattern: pattern, IsTransient: opts.History == nil}
	return n.declarePattern(g, opts.Guard, opts.Row, func() error { return n.channels.Declare(pattern, opts) })
}

// Rule declares a named condition, before the queries and mutations that use it.
func (n *Node) Rule(r Rule) error {
	if n.queries == nil {
		return wire.Errorf(wire.CodeConfigInvalid, "rule %q: there is no database", r.Name)
	}
	describe := func(all *declared.All) { all.Rules = append(all.Rules, declared.Rule(r)) }
	return n.declare(describe, func() error { return n.queries.Rule(r) })
}

// Set declares a named set, before the queries and mutations that use it.
func (n *Node) Set(s Set) error {
	if n.queries == nil {
		return wire.Errorf(wire.CodeConfigInvalid, "set %q: there is no database", s.Name)
	}
	describe := func(all *declared.All) { all.Sets = append(all.Sets, declared.Set(s)) }
	return n.declare(describe, func() error { return n.queries.Set(s) })
}

// CompiledQuery returns a declared query as it is compiled now, for diagnostics.
func (n *Node) CompiledQuery(ctx context.Context, name string) (*query.Query, error) {
	if n.queries == nil {
		return nil, wire.Errorf(wire.CodeQueryUnknown, "this server has no live queries")
	}
	return n.queries.Compiled(ctx, name)
}

// Entity declares an entity over Options.Database, before the queries over it.
func (n *Node) Entity(e Entity) error {
	if n.queries == nil {
		return wire.Errorf(wire.CodeConfigInvalid, "entity %q: there is no database", e.Name)
	}
	describe := func(all *declared.All) { all.Entities = append(all.Entities, declared.OfEntity(e)) }
	if err := n.declare(describe, func() error { return n.queries.Entity(e) }); err != nil {
		return err
	}
	n.writes.Exposure.AddEntity(e.Name, e.From, e.Columns)
	return nil
}

// Query declares a live query over Options.Database. Unless its guard is [Public], each table that
// it shows must have a rule.
func (n *Node) Query(q Query) error {
	if n.queries == nil {
		return wire.Errorf(wire.CodeConfigInvalid, "query %q: there is no database", q.Name)
	}
	noteGuard(&q)
	q.NeedsRules = accesslint.NeedsRules(wordFor(q.Guard))
	describe := func(all *declared.All) {
		described := declared.OfQuery(q.Definition)
		described.Entity = q.Entity
		described.Guard = wordFor(q.Guard)
		described.Accept = q.Accept
		if q.Policy != nil {
			described.Policy = declared.ByApp
		}
		all.Queries = append(all.Queries, described)
	}
	if err := n.declare(describe, func() error { return n.queries.Declare(q) }); err != nil {
		return err
	}
	n.expose(q)
	return nil
}

// Catalog returns the entities with their row-level security. It is empty without a database.
func (n *Node) Catalog(ctx context.Context) secure.Catalog {
	if n.queries == nil {
		return secure.Catalog{}
	}
	return n.queries.Catalog(ctx)
}

// Exposure returns the columns that the node's queries show.
func (n *Node) Exposure() *exposure.Columns { return &n.writes.Exposure }

// Mutation declares a write that clients may ask for. To update or delete rows of an entity, it
// needs a write rule there: see [accesslint.MissingRules].
func (n *Node) Mutation(m Mutation) error {
	describe := func(all *declared.All) {
		described := declared.OfWrite(m.Write)
		described.Name, described.Aliases = m.Name, m.Aliases
		described.Guard = wordFor(m.Guard)
		described.Require = m.Require
		described.Accept = m.Accept
		all.Mutations = append(all.Mutations, described)
	}
	m.GuardIsPublic = isOneOf(m.Guard, Public, access.Public)
	return n.declare(describe, func() error { return n.writes.Declare(m) })
}

// Queries lists the declared live queries: how each is kept up to date, and why.
func (n *Node) Queries() []live.QueryInfo {
	if n.queries == nil {
		return nil
	}
	return n.queries.Declared()
}

// Object declares the objects whose ids match a pattern, as [Node.Channel] does channels.
func (n *Node) Object(pattern string, opts ObjectOptions) error {
	g := declared.GuardedPattern{Pattern: pattern}
	return n.declarePattern(g, opts.Guard, opts.Row, func() error { return n.objects.Declare(pattern, opts) })
}

// Objects returns the host of the node's objects, for the application's own events.
func (n *Node) Objects() *object.Host { return n.objects.Host }

// Publish sends a message to a declared channel, on behalf of the application: no guard is asked.
// data is encoded as JSON; a [json.RawMessage] is taken as it is. It returns when the message is in
// the queue of every subscriber on this node or, on a channel with history, in the log.
func (n *Node) Publish(ctx context.Context, channel string, data any, opts PublishOptions) (Published, error) {
	return n.channels.Publish(ctx, channel, data, opts)
}

// History reads the history of a channel, on behalf of the application. The error is HISTORY_GAP if
// it does not continue the position: the page then has the position of the newest message.
func (n *Node) History(ctx context.Context, channel string, since HistorySince, limit int) (HistoryPage, error) {
	return n.channels.History(ctx, channel, since, limit)
}

// Acks returns how far the subscribers of a channel have come that asked to acknowledge.
func (n *Node) Acks(ctx context.Context, channel string) (Acks, error) {
	return n.channels.Acks(ctx, channel)
}

// Roster returns the members of a channel on this node: the listed part and the total.
func (n *Node) Roster(channel string) wire.Roster { return n.channels.Roster(channel) }

// Subscribers returns the number of connections subscribed to a channel on this node.
func (n *Node) Subscribers(channel string) int { return n.hub.Subscribers(channel) }
