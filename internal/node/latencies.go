package node

import (
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/tidewire/tidewire/internal/base/latency"
	"github.com/tidewire/tidewire/internal/node/admin"
	"github.com/tidewire/tidewire/internal/node/queries"
)

// initLatencies gives the node's parts their histograms.
func (n *Node) initLatencies() {
	histogram := func(name, help, label string) *latency.Histogram {
		h := latency.New(name, help, label)
		n.registry.MustRegister(h)
		return h
	}
	n.channels.Latency = histogram("tidewire_publish_seconds", "Time until a publication is stored and queued for this node's subscribers.", "pattern")
	n.gate.Latency = histogram("tidewire_guard_seconds", "Time that guards take.", "kind")
	n.writes.Latency = histogram("tidewire_mutation_seconds", "Time that mutations take, after their guard.", "mutation")
	n.stats.connects = histogram("tidewire_connect_seconds", "Time to admit and authenticate a connection.", "outcome")
	n.stats.deliveries = histogram("tidewire_delivery_seconds", "Time from the start of a fan-out to the socket, sampled.", "kind")
	if n.queries != nil {
		n.queries.Latency = histogram("tidewire_live_read_seconds", "Time to read a batch of results.", "query")
		register(n.registry, n.queries.Lag, []metric[time.Duration]{
			{"tidewire_live_lag_seconds", "How far the change feed is behind the database.", time.Duration.Seconds},
		})
	}
}

func (n *Node) observeDelivery(channel string, waited time.Duration) {
	kind := "channel"
	if strings.HasPrefix(channel, queries.Prefix) {
		kind = "query"
	}
	n.stats.deliveries.Observe(kind, waited)
}

// RegisterMetrics adds collectors to [Node.Metrics] and /metrics.
func (n *Node) RegisterMetrics(c prometheus.Collector) error {
	if err := n.registry.Register(c); err != nil {
		return err
	}
	// The binary's collectors also explain in the console what their metrics say.
	if source, ok := c.(admin.FindingSource); ok {
		n.admin.AddSource(source)
	}
	return nil
}
