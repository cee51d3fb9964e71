package node

import (
	"time"

	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/node/durable"
)

// DurableStreamOptions declares durable streams. The public tidewire.DurableStreamOptions documents
// its fields.
type DurableStreamOptions struct {
	Guard    Guard
	Write    bool
	Row      *RowGuard
	TTL      time.Duration
	Idle     time.Duration
	MaxBytes int64
	Lease    time.Duration
	Webhooks []WebhookType
}

// DurableStream declares the streams whose names match a pattern, as [Node.Channel] does channels.
// They are served under /v1/durable-streams/ by the Durable Streams protocol.
func (n *Node) DurableStream(pattern string, opts DurableStreamOptions) error {
	g := declared.GuardedPattern{Pattern: pattern}
	return n.declarePattern(g, opts.Guard, opts.Row, func() error { return n.durable.Declare(pattern, durable.Options(opts)) })
}

func (n *Node) initDurableStreams() {
	o := &n.opts
	store := o.DurableStreams
	if store == nil && o.Cluster != nil {
		store = o.Cluster.Durable
	}
	if store == nil {
		store = o.Streams
	}
	n.durable = durable.New(durable.Config{
		Store: store, Hub: n.hub, Gate: n.gate, Webhooks: n.webhooks, Origin: n.door.Origin, Problems: n.problems, Logger: n.log,
		StoreTimeout: o.CommandTimeout, WriteTimeout: o.WriteTimeout, Heartbeat: min(o.HeartbeatInterval, maxStreamHeartbeat),
		PerConnection: o.Limits.ObjectWaitsPerClient,
	})
}

// maxStreamHeartbeat lets clients tell a dead connection from a silent stream without being told
// the interval.
const maxStreamHeartbeat = 15 * time.Second

var durableStreamMetrics = []metric[durable.Stats]{
	{"tidewire_durable_streams_created_total", "Durable streams created.", func(s durable.Stats) float64 { return float64(s.Created) }},
	{"tidewire_durable_streams_idle_total", "Durable streams closed because their writer was silent.", func(s durable.Stats) float64 { return float64(s.Idled) }},
	{"tidewire_durable_stream_appends_total", "Appends to durable streams.", func(s durable.Stats) float64 { return float64(s.Appended) }},
	{"tidewire_durable_stream_bytes_total", "Data appended to durable streams.", func(s durable.Stats) float64 { return float64(s.Bytes) }},
	{"tidewire_durable_stream_write_failures_total", "Appends to durable streams that the store failed.", func(s durable.Stats) float64 { return float64(s.FailedWrites) }},
	{"tidewire_durable_stream_read_failures_total", "Reads of durable streams that the store failed, including those before a write.", func(s durable.Stats) float64 { return float64(s.FailedReads) }},
	{"tidewire_durable_stream_readers", "Live reads of durable streams.", func(s durable.Stats) float64 { return float64(s.Readers) }},
}
