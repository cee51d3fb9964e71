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
	"github.com/tidewire/tidewire/internal/base/memory"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/node/endpoints"
	"github.com/tidewire/tidewire/internal/node/mutations"
	"github.com/tidewire/tidewire/object"
	"github.com/tidewire/tidewire/stream"
	"github.com/tidewire/tidewire/wire"
)

// Options configures a [Node]. The zero value serves anonymous clients, allows them nothing, and
// says so in the log. The public tidewire.Options documents its fields.
type Options struct {
	Authenticate   func(r *http.Request) (*Grant, error)
	Reauthenticate func(ctx context.Context, token string) (*Grant, error)
	Backend        auth.Verifier
	AllowedOrigins []string
	Cookies        bool
	Invalidate     func(actor string)
	TrustedProxies []netip.Prefix
	Tenant         func(Actor) string
	OptionalClaims []string

	Webhook  func(ctx context.Context, b WebhookBatch) error
	Webhooks []WebhookType

	Streams stream.Store

	Cluster *Cluster

	Database       feed.Database
	SubquerySchema string
	RowSecurity    RowSecurity

	RepeatableWrites []string

	KeepAnswers time.Duration

	Limits Limits

	PresenceGrace       time.Duration
	PresenceTTL         time.Duration
	HeartbeatInterval   time.Duration
	PingInterval        time.Duration
	PongTimeout         time.Duration
	WriteTimeout        time.Duration
	HelloTimeout        time.Duration
	IdleTimeout         time.Duration
	AckTimeout          time.Duration
	CommandTimeout      time.Duration
	ReauthorizeInterval time.Duration
	DrainWindow         time.Duration

	Objects        *object.Host
	DurableStreams stream.Store

	Reload    func(ctx context.Context) error
	Profiling bool
	// EndpointRecord and TellsCauses are those of [endpoints.Config]. A development server sets
	// them, so that the routes outlast a reload, and pages learn why they refetch.
	EndpointRecord *endpoints.Record
	TellsCauses    bool
	// Judged means that the caller asks package verdict itself, so the node does not. A server
	// does, because only its file shows what a guard in CEL tests, and has the lines for the
	// errors. Tests of what odd rules do set it too.
	Judged bool

	Name                string
	Build               string
	Compression         bool
	DisableHTTPFallback bool
	Portable            bool
	Logger              *slog.Logger
}

// Limits bound what clients may cost. Each is a default that the embedder may change and no client
// can raise. The public tidewire.Limits documents its fields.
type Limits struct {
	Connections              int
	AcceptsPerSecond         int
	AcceptBurst              int
	FrameBytes               int
	FramesPerSecond          int
	FrameBurst               int
	ChannelsPerConnection    int
	SubscriptionsPerTenant   int
	Channels                 int
	LiveQueriesPerConnection int
	LiveQueries              int
	QueueMessages            int
	QueueBytes               int
	DroppedFrames            int
	PresenceBytes            int
	StateBytes               int
	PublishBatch             int
	ObjectWaits              int
	ObjectWaitsPerClient     int
	ResultBytes              int
	TotalResultBytes         int
	LiveBytes                int
	RelatedBytes             int
	RowGuards                int
	DocumentBytes            int
	MutationBytes            int
	SignalsPerSecond         int
}

// bytesPerResult relates the default number of results to their budget. Most results are larger,
// so the budget is reached first.
const bytesPerResult = 16 << 10

func (o Options) withDefaults() Options {
	if o.Limits.LiveBytes <= 0 {
		o.Limits.LiveBytes = memory.ForLiveQueries()
	}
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
		{&o.Limits.LiveQueries, max(10_000, o.Limits.LiveBytes/bytesPerResult)},
		{&o.Limits.RelatedBytes, o.Limits.LiveBytes},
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
