package node

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"log/slog"
	"net/http"
	"net/netip"
	"time"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/node/mutations"
	"github.com/tidewire/tidewire/object"
	"github.com/tidewire/tidewire/stream"
	"github.com/tidewire/tidewire/wire"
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
	// AllowedOrigins are the origins of pages that may connect beside those of the same host; see
	// [hub.OriginAllowed].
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
	Database feed.Database
	// SubquerySchema is the schema of unqualified tables in subqueries. Empty means public.
	SubquerySchema string
	// RowSecurity says how actors appear to PostgreSQL, for entities and writes with RowSecurity.
	RowSecurity RowSecurity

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
	// usually with [Node.Redeclare] and [Node.ReportReload]. If it returns an error, it must have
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
	// Compression offers permessage-deflate: see [hub.Options].
	Compression bool
	// DisableHTTPFallback rejects clients that connect by HTTP streaming or long polling, as they
	// do where WebSocket is blocked.
	DisableHTTPFallback bool
	// Portable makes every connection take the hub's portable path.
	Portable bool
	// Logger receives diagnostics. Nil means [slog.Default].
	Logger *slog.Logger
}

// Limits bound what clients may cost. Each is a default that the embedder may change and no client
// can raise.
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
	LiveQueries              int // pairs of a query and its input on this node; zero means 10,000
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
	// RelatedBytes is the budget for the includes, totals and inner rows of the live queries on
	// this node. At the budget, subscriptions that need a new result with any of these get a
	// retryable error, and open ones continue. Zero means no bound.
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
}

func (o Options) withDefaults() Options {
	for _, d := range []struct {
		p *int
		v int
	}{
		{&o.Limits.Connections, 250_000},
		{&o.Limits.AcceptsPerSecond, 1000},
		{&o.Limits.FrameBytes, 256 << 10},
		{&o.Limits.FramesPerSecond, 64},
		{&o.Limits.FrameBurst, 256},
		{&o.Limits.ChannelsPerConnection, 64},
		{&o.Limits.Channels, 1_000_000},
		{&o.Limits.LiveQueriesPerConnection, 128},
		{&o.Limits.LiveQueries, 10_000},
		{&o.Limits.QueueMessages, 1024},
		{&o.Limits.QueueBytes, 1 << 20},
		{&o.Limits.DroppedFrames, 32},
		{&o.Limits.PresenceBytes, 1024},
		{&o.Limits.StateBytes, 1024},
		{&o.Limits.PublishBatch, 1000},
		{&o.Limits.ObjectWaits, 10_000},
		{&o.Limits.ObjectWaitsPerClient, 256},
		{&o.Limits.RowGuards, 50_000},
		{&o.Limits.DocumentBytes, 512 << 20},
		{&o.Limits.ResultBytes, 32 << 20},
		{&o.Limits.TotalResultBytes, 256 << 20},
		{&o.Limits.MutationBytes, 32 << 20},
	} {
		if *d.p <= 0 {
			*d.p = d.v
		}
	}
	if o.Limits.AcceptBurst <= 0 {
		o.Limits.AcceptBurst = 2 * o.Limits.AcceptsPerSecond
	}
	for _, d := range []struct {
		p *time.Duration
		v time.Duration
	}{
		{&o.PresenceGrace, 10 * time.Second},
		{&o.PresenceTTL, time.Minute},
		{&o.HeartbeatInterval, 15 * time.Second},
		{&o.PingInterval, 25 * time.Second},
		{&o.PongTimeout, time.Minute},
		{&o.WriteTimeout, 10 * time.Second},
		{&o.HelloTimeout, 10 * time.Second},
		{&o.IdleTimeout, 2 * time.Minute},
		{&o.CommandTimeout, 30 * time.Second},
		{&o.ReauthorizeInterval, 30 * time.Second},
		{&o.DrainWindow, 5 * time.Second},
		{&o.KeepAnswers, mutations.DefaultKeep},
	} {
		if *d.p == 0 {
			*d.p = d.v
		}
	}
	if o.Name == "" {
		b := make([]byte, 4)
		_, _ = rand.Read(b) // never fails
		o.Name = "n-" + hex.EncodeToString(b)
	}
	if o.Streams == nil && o.Cluster != nil {
		o.Streams = o.Cluster.Store
	}
	if o.Streams == nil {
		o.Streams = stream.NewMemory(stream.MemoryOptions{})
	}
	if o.Invalidate == nil {
		o.Invalidate = func(string) {}
	}
	if o.Logger == nil {
		o.Logger = slog.Default()
	}
	return o
}

// largestMessage is the largest native message that every connection can take.
func (l Limits) largestMessage() int { return l.QueueBytes - wire.AroundData }

// check refuses options that cannot work together.
func (o *Options) check() error {
	l := o.Limits
	refuse := func(format string, args ...any) error { return wire.Errorf(wire.CodeConfigInvalid, format, args...) }
	for name, d := range map[string]time.Duration{
		"PresenceTTL": o.PresenceTTL, "HeartbeatInterval": o.HeartbeatInterval, "PingInterval": o.PingInterval,
		"PongTimeout": o.PongTimeout, "WriteTimeout": o.WriteTimeout, "HelloTimeout": o.HelloTimeout,
		"IdleTimeout": o.IdleTimeout, "CommandTimeout": o.CommandTimeout, "ReauthorizeInterval": o.ReauthorizeInterval,
		"KeepAnswers": o.KeepAnswers,
	} {
		if d < 0 {
			return refuse("Options.%s (%s) must not be negative", name, d)
		}
	}
	if err := hub.CheckOrigins(o.AllowedOrigins); err != nil {
		return refuse("%v", err)
	}
	switch {
	case o.Cluster != nil && o.Cluster.Store == nil:
		return refuse("Options.Cluster needs a Store")
	case o.Cluster != nil && o.Cluster.Slots < 0:
		return refuse("Options.Cluster.Slots must not be negative")
	case o.Cluster != nil && o.Streams != o.Cluster.Store:
		return refuse("Options.Streams must be absent with Options.Cluster: the nodes share one store")
	case l.SubscriptionsPerTenant > 0 && o.Tenant == nil:
		return refuse("Limits.SubscriptionsPerTenant needs Options.Tenant")
	case l.QueueMessages < 16:
		return refuse("Limits.QueueMessages (%d) must be at least 16: the replies to one command must fit", l.QueueMessages)
	case l.QueueBytes > 1<<30:
		return refuse("Limits.QueueBytes (%d) must be at most %d", l.QueueBytes, 1<<30)
	case l.FrameBytes+wire.AroundData > l.largestMessage():
		return refuse("Limits.FrameBytes (%d) must be at least %d below Limits.QueueBytes (%d)", l.FrameBytes, 2*wire.AroundData, l.QueueBytes)
	case wire.RosterLimit*(l.PresenceBytes+512) > l.QueueBytes:
		return refuse("Limits.PresenceBytes (%d): a presence list of %d members could not be queued in Limits.QueueBytes (%d)", l.PresenceBytes, wire.RosterLimit, l.QueueBytes)
	}
	return nil
}
