package tidewire

import (
	"context"
	"log/slog"
	"net/http"
	"net/netip"
	"time"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/object"
	"github.com/tidewire/tidewire/stream"
)

// Options configures a [Node]. The zero value serves anonymous clients, allows them nothing, and
// says so in the log.
type Options struct {
	// Authenticate decides who a connection is, before the upgrade. A nil grant means no (401), an
	// error that it could not decide (503). A [wire.Error] with SOCKET_UNAUTHENTICATED is a no that
	// tells the client why. Nil accepts everyone as anonymous.
	Authenticate func(r *http.Request) (*Grant, error)
	// Reauthenticate checks a token that a client sends on an open connection to renew its grant. A
	// nil grant means no. Nil refuses all.
	Reauthenticate func(ctx context.Context, token string) (*Grant, error)
	// Backend checks the API keys of backends that use the HTTP interface. Nil refuses all.
	Backend auth.Verifier
	// AllowedOrigins are the origins of pages that may connect beside those of the same host, such
	// as "https://app.example.com", "https://*.example.com", "http://localhost:*", or "*" for all.
	AllowedOrigins []string
	// Cookies says that Authenticate reads cookies. AllowedOrigins may then send them with
	// mutations, so it must not contain "*" or "null". Writes are bound to the claim "sub", which
	// Authenticate should set: a cookie can change under an open page.
	Cookies bool
	// Invalidate is called on every node before an actor is reauthorized, disconnected or
	// unsubscribed, to drop cached decisions. An empty actor means all. It must not block, and may
	// be nil.
	Invalidate func(actor string)
	// TrustedProxies are the peers whose X-Forwarded-For header gives the client's address.
	TrustedProxies []netip.Prefix
	// Tenant names the tenant of an actor, for Limits.SubscriptionsPerTenant. Nil means that there
	// are no tenants.
	Tenant func(Actor) string
	// OptionalClaims lists the claims that some actors rightly lack, by name or by a path such as
	// o.id. Findings and the log do not report them as missing. Rules decide as they do without it.
	OptionalClaims []string

	// Webhook receives the events that Webhooks and ChannelOptions.Webhooks declare, once for the
	// whole cluster and within CommandTimeout. After an error the events are delivered again, with
	// the same Seq. Calls for different partitions are concurrent. Events wait in Streams. It also
	// receives those of Mutation.Webhooks, which wait in Database.
	Webhook func(ctx context.Context, b WebhookBatch) error
	// Webhooks declares events about actors: [WebhookConnected] and [WebhookDisconnected].
	Webhooks []WebhookType

	// Streams keeps the histories of channels. Nil means the store of Cluster, or without one
	// memory: then they are lost with the process. Its owner closes it, after Run has returned.
	Streams stream.Store

	// Cluster makes the node one of several. Nil means that it is alone.
	Cluster *Cluster

	// Database is what live queries read and follow: see [Node.Query]. Nil means that there are
	// none. Its owner closes it, after Run has returned.
	Database Database
	// SubquerySchema is the schema of unqualified tables in subqueries. Empty means public.
	SubquerySchema string
	// RowSecurity says how actors appear to PostgreSQL, for entities and writes with RowSecurity.
	RowSecurity RowSecurity
	// RepeatableWrites lists tables that the refresh of a live HTML page may write again, such as
	// one of thumbnails. Sessions and times of activity need no entry.
	RepeatableWrites []string

	// KeepAnswers is how long the answers of mutations are kept, so that a client that got none can
	// repeat its write. Zero means 7 days.
	KeepAnswers time.Duration

	// Limits bound what clients may cost. Zero fields have defaults.
	Limits Limits

	// PresenceGrace keeps a member whose connection was lost. Zero means 10 s, negative none.
	PresenceGrace time.Duration
	// PresenceTTL takes out a session that did not beat for so long. Zero means 60 s.
	PresenceTTL time.Duration
	// HeartbeatInterval is what clients are told to beat at. Zero means 15 s.
	HeartbeatInterval time.Duration
	// PingInterval and PongTimeout are the WebSocket pings and the silence after which a peer is
	// dead. Zero means 25 s and 60 s: below the 30 s at which many proxies cut.
	PingInterval time.Duration
	PongTimeout  time.Duration
	// WriteTimeout closes a connection whose socket takes nothing. Zero means 10 s.
	WriteTimeout time.Duration
	// HelloTimeout closes a connection that does not say hello, IdleTimeout one that sends no
	// message. Zero means 10 s and 120 s.
	HelloTimeout time.Duration
	IdleTimeout  time.Duration
	// AckTimeout is how long a client that acknowledges messages may take before it counts as slow.
	// Zero means 5 s.
	AckTimeout time.Duration
	// CommandTimeout bounds guards and authenticators. Zero means 30 s.
	CommandTimeout time.Duration
	// ReauthorizeInterval is how often expired grants are decided again, and how long a
	// subscription with a row guard lasts without the database. Zero means 30 s.
	ReauthorizeInterval time.Duration
	// DrainWindow is the time over which clients are sent away at the end. Zero means 5 s, negative
	// none.
	DrainWindow time.Duration

	// Objects hosts the durable objects of the HTTP interface. Nil makes one whose logs are in
	// Streams.
	Objects *object.Host
	// DurableStreams keeps the streams of [Node.DurableStream]. Nil means the durable store of
	// Cluster, or else Streams. All nodes of a cluster must share it. Its owner closes it, after
	// Run has returned.
	DurableStreams stream.Store

	// Reload serves POST /v1/config/reload: it applies the application's configuration again,
	// usually with [Node.Redeclare]. If it returns an error, it must have
	// changed nothing. Calls can overlap. Nil rejects such requests. In a cluster it is also
	// called for a request that another node received, at the latest before this one is ready.
	Reload func(ctx context.Context) error
	// Profiling serves CPU and memory profiles of the whole process under /v1/profiles/, to keys
	// with the role admin.
	Profiling bool

	// Name is this node's name in welcome and logs. Zero makes one.
	Name string
	// Build is the application's build: a client of another build is told.
	Build string
	// Compression offers permessage-deflate to clients.
	Compression bool
	// DisableHTTPFallback rejects clients that connect by HTTP streaming or long polling, as they
	// do where WebSocket is blocked.
	DisableHTTPFallback bool
	// Portable serves every connection without the optimizations for one operating system.
	Portable bool
	// Logger receives diagnostics. Nil means [slog.Default].
	Logger *slog.Logger
}

func (o Options) toNode() node.Options {
	converted := node.Options{
		Backend:             o.Backend,
		AllowedOrigins:      o.AllowedOrigins,
		Cookies:             o.Cookies,
		Invalidate:          o.Invalidate,
		TrustedProxies:      o.TrustedProxies,
		OptionalClaims:      o.OptionalClaims,
		Webhook:             o.Webhook,
		Webhooks:            o.Webhooks,
		Streams:             o.Streams,
		Cluster:             (*node.Cluster)(o.Cluster),
		Database:            o.Database,
		SubquerySchema:      o.SubquerySchema,
		RepeatableWrites:    o.RepeatableWrites,
		RowSecurity:         node.RowSecurity(o.RowSecurity),
		KeepAnswers:         o.KeepAnswers,
		Limits:              node.Limits(o.Limits),
		PresenceGrace:       o.PresenceGrace,
		PresenceTTL:         o.PresenceTTL,
		HeartbeatInterval:   o.HeartbeatInterval,
		PingInterval:        o.PingInterval,
		PongTimeout:         o.PongTimeout,
		WriteTimeout:        o.WriteTimeout,
		HelloTimeout:        o.HelloTimeout,
		IdleTimeout:         o.IdleTimeout,
		AckTimeout:          o.AckTimeout,
		CommandTimeout:      o.CommandTimeout,
		ReauthorizeInterval: o.ReauthorizeInterval,
		DrainWindow:         o.DrainWindow,
		Objects:             o.Objects,
		DurableStreams:      o.DurableStreams,
		Reload:              o.Reload,
		Profiling:           o.Profiling,
		Name:                o.Name,
		Build:               o.Build,
		Compression:         o.Compression,
		DisableHTTPFallback: o.DisableHTTPFallback,
		Portable:            o.Portable,
		Logger:              o.Logger,
	}
	if o.Authenticate != nil {
		converted.Authenticate = func(r *http.Request) (*node.Grant, error) {
			grant, err := o.Authenticate(r)
			return grant.toNode(), err
		}
	}
	if o.Reauthenticate != nil {
		converted.Reauthenticate = func(ctx context.Context, token string) (*node.Grant, error) {
			grant, err := o.Reauthenticate(ctx, token)
			return grant.toNode(), err
		}
	}
	if o.Tenant != nil {
		converted.Tenant = func(a node.Actor) string { return o.Tenant(Actor(a)) }
	}
	return converted
}

// A Database is the result of postgres.Open, mysql.Open or sqlite.OpenDatabase, which are under
// storage/. Only the node calls the methods of this interface.
type Database = feed.Database

// Limits bound what clients may cost. No client can raise one.
type Limits struct {
	Connections           int // on this node; zero means 250,000
	AcceptsPerSecond      int // zero means 1,000
	AcceptBurst           int // one address gets half at once; zero means twice AcceptsPerSecond
	FrameBytes            int // of one frame from a client; zero means 256 KiB
	FramesPerSecond       int // of one connection; every 16 KiB count as another; zero means 64
	FrameBurst            int // zero means 256
	ChannelsPerConnection int // zero means 64
	// needs Options.Tenant, and does not count actors whose tenant is ""; zero means no limit
	SubscriptionsPerTenant   int
	Channels                 int // on this node; zero means 1,000,000
	LiveQueriesPerConnection int // zero means 128
	// pairs of a query and its input on this node; zero means one for each 16 KiB of LiveBytes, and
	// at least 10,000
	LiveQueries int
	// waiting for one connection; zero means 1,024: a burst of FrameBurst publications is answered
	// and echoed within it
	QueueMessages int
	QueueBytes    int // zero means 1 MiB
	DroppedFrames int // under PolicyDropNewest, before a connection is closed with 1013; zero means 32
	PresenceBytes int // of a member's data; zero means 1,024
	StateBytes    int // of a session's state; zero means 1,024
	PublishBatch  int // messages in one HTTP request; zero means 1,000
	// streams, waits, pages and held subscriptions of objects over HTTP, on this node, a quarter
	// for backends alone; zero means 10,000
	ObjectWaits int
	// of them, of one actor, or of the anonymous clients of one IP address (IPv6: /64); not of
	// backends; zero means 256
	ObjectWaitsPerClient int
	// ResultBytes bounds a live query's result as JSON, for clients that accept it in parts. Zero
	// means 32 MiB. A result that fits into QueueBytes is always sent.
	ResultBytes int
	// TotalResultBytes bounds the results that this node sends in parts at one time; further
	// ones wait. Results over 16 MiB may together take three times as much memory. Zero means
	// 256 MiB.
	TotalResultBytes int
	// LiveBytes is the budget for the results of the live queries on this node, with their related
	// rows. At the budget, subscriptions that need a new result get a retryable error, and open
	// ones continue. Zero means a third of the container's memory, or else of the machine's. If Go
	// has a soft memory limit within that memory, zero means half of the soft limit.
	LiveBytes int
	// RelatedBytes is the budget for the includes, totals and inner rows of the live queries on
	// this node. At the budget, subscriptions that need a new result with any of these get a
	// retryable error, and open ones continue. Zero means LiveBytes.
	RelatedBytes int
	// RowGuards bounds the pairs of a row and an actor that row guards follow on this node. They do
	// not count toward LiveQueries, and one client may hold half of them. Zero means 50,000.
	RowGuards int
	// DocumentBytes bounds the memory of the documents that are open on this node. Above three
	// quarters of it no further one is opened. Zero means 512 MiB.
	DocumentBytes int
	// MutationBytes bounds the rows that the lists of one mutation return. Beyond it the mutation
	// is rejected. Zero means 32 MiB.
	MutationBytes int
	// SignalsPerSecond paces the refetches that this node causes through live endpoints. Zero means
	// that the node spends a share of the backend's time, which follows the backend's queue.
	// Another value is a fixed rate, with an equal burst.
	SignalsPerSecond int
}

// Cluster makes a node one of several. Whatever the nodes have in common is in two stores, which
// may be one; docs/operations/cluster.md says what. Their owner closes them, after Run has
// returned.
type Cluster struct {
	// Store is shared by all nodes. It has what they say to each other, and the messages of
	// channels without history.
	Store stream.Store
	// Durable is shared too, and survives a crash of its engine. It has the orders to all nodes.
	// Nil means Store.
	Durable stream.Store
	// Address is where other nodes reach this one over HTTP, such as http://10.0.0.7:8080.
	Address string
	// Slots is the most replication slots that the nodes use together. All but one go to the oldest
	// nodes, as far as the server can spare them, and the other nodes share one. Zero means 5.
	Slots int
}

// These types describe what [Options.Webhook] receives. docs/guides/webhooks.md has the details.
type (
	// A WebhookBatch has 1 to 100 Events of one Partition, in order. Its Epoch changes when the
	// store has lost the partition.
	WebhookBatch = node.WebhookBatch
	// A WebhookEvent has a Seq, a Type and a Time. Depending on its type it has Channel, Actor and
	// Data; Document, Params and Actors; Stream and ClosedBy; or ID, Mutation, Input, Records,
	// Result and Truncated.
	WebhookEvent = node.WebhookEvent
	// A WebhookRecord is a row that a committed mutation has written: the entity that it is Of, its
	// ID, and its Old and its new Row.
	WebhookRecord = node.WebhookRecord
	// WebhookProgress is an error that acknowledges the events of a batch up to Seq. Its Err is why
	// the next one failed, or nil if time ran out. Return a pointer to it.
	WebhookProgress = node.WebhookProgress
	// WebhookType is the type of a [WebhookEvent].
	WebhookType = node.WebhookType
)

// These are the types of webhook events. The second of each pair comes after
// [Options.PresenceGrace].
const (
	// WebhookConnected and WebhookDisconnected are an actor's first and last connection.
	WebhookConnected    WebhookType = node.WebhookConnected
	WebhookDisconnected WebhookType = node.WebhookDisconnected
	// WebhookJoined and WebhookLeft are a member's first and last session in a channel's presence.
	WebhookJoined WebhookType = node.WebhookJoined
	WebhookLeft   WebhookType = node.WebhookLeft
	// WebhookOccupied and WebhookVacated are a channel's first and last subscriber.
	WebhookOccupied WebhookType = node.WebhookOccupied
	WebhookVacated  WebhookType = node.WebhookVacated
	// WebhookClosed is the end of a durable stream.
	WebhookClosed WebhookType = node.WebhookClosed
	// WebhookChanged follows the edits of a document, at least once and in no order.
	WebhookChanged WebhookType = node.WebhookChanged
	// WebhookCommitted follows a mutation that has it in its Webhooks.
	WebhookCommitted WebhookType = node.WebhookCommitted
	// WebhookReset voids all earlier events of its partition. Events for all that is there follow.
	// It is not declared: any partition can have it.
	WebhookReset WebhookType = node.WebhookReset
)
