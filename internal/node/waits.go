package node

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/tidewire/tidewire/internal/base/activity"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/lanes"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
)

// initWaitMetrics adds the metrics of slow operations, and of the database's connections by use.
func (n *Node) initWaitMetrics() {
	register(n.registry, n.activity.Total, []metric[uint64]{
		{"tidewire_slow_operations_total", "Operations that took over a second.", func(v uint64) float64 { return float64(v) }},
	})
	gate := sqlinfo.GateOf(n.opts.Database)
	if gate == nil {
		return
	}
	for use := range gate.Stats() {
		labeled := prometheus.WrapRegistererWith(prometheus.Labels{"use": lanes.Use(use).String()}, n.registry)
		register(labeled, func() lanes.Stats { return gate.Stats()[use] }, poolMetrics)
	}
}

// watchActivity looks for stuck operations, and for what blocks them, until ctx ends.
func (n *Node) watchActivity(ctx context.Context) {
	var ask activity.LockWaits
	if db, ok := feed.As[sqlinfo.LockReporter](n.opts.Database); ok {
		ask = db.LockWaits
	}
	n.activity.Watch(ctx, ask)
}

var poolMetrics = []metric[lanes.Stats]{
	{"tidewire_database_connections_in_use", "Connections that work holds.", func(s lanes.Stats) float64 { return float64(s.InUse) }},
	{"tidewire_database_waiters", "Work that waits for a connection.", func(s lanes.Stats) float64 { return float64(s.Waiting) }},
	{"tidewire_database_wait_seconds_total", "Time that work has waited for a connection.", func(s lanes.Stats) float64 { return s.Waited.Seconds() }},
	{"tidewire_database_repeats_total", "Attempts that were repeated after a lock or a slow statement.", func(s lanes.Stats) float64 { return float64(s.Repeated) }},
}
