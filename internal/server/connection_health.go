package server

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/storage/postgres"
)

const (
	connectionCheckEvery = time.Minute
	// nodeCounts is over how many checks the least number of nodes counts, so that the extra node
	// of a rollout is not counted twice.
	nodeCounts = 5
)

// connectionHealth reports that the nodes could take more connections than PostgreSQL has left, as
// a metric and as a finding.
type connectionHealth struct {
	prometheus.GaugeFunc
	short atomic.Pointer[postgres.Finding] // nil while there is room
}

func newConnectionHealth() *connectionHealth {
	h := &connectionHealth{}
	opts := prometheus.GaugeOpts{
		Name: "tidewire_database_connections_short",
		Help: "1 while the nodes' budgets exceed the connections that PostgreSQL has left.",
	}
	h.GaugeFunc = prometheus.NewGaugeFunc(opts, func() float64 {
		if h.short.Load() != nil {
			return 1
		}
		return 0
	})
	return h
}

// Findings implements [admin.FindingSource].
func (h *connectionHealth) Findings() []finding.Finding {
	f := h.short.Load()
	if f == nil {
		return nil
	}
	return []finding.Finding{{
		Code: string(f.Code), Severity: finding.Warning, Subject: "postgres.connections",
		Message: "Under load, the application may get no connection to its database: " + f.Cause + ".",
		Fix:     "To prevent that, " + f.Fix + ".",
	}}
}

// watchConnections compares the need of the cluster with the server's room until ctx ends.
func (s *Server) watchConnections(ctx context.Context) {
	pg, ok := s.database.(*postgres.Database)
	if !ok {
		return
	}
	var counts []int
	// The first check comes once the node has heard of the others.
	for pause := 5 * time.Second; ; pause = connectionCheckEvery {
		if !backoff.Sleep(ctx, pause) {
			return
		}
		counts = append(counts, len(s.Node.Nodes()))
		counts = counts[max(0, len(counts)-nodeCounts):]
		found := pg.CheckConnections(ctx, nodesToPlanFor(counts), s.cfg.Connections().OnDatabaseServer())
		switch {
		case len(found) == 0:
			s.connections.short.Store(nil)
		case found[0].Code == postgres.CodeConnections:
			if before := s.connections.short.Swap(&found[0]); before == nil {
				s.Log.Warn("the database may run out of connections", "code", found[0].Code, "reason", found[0].Cause, "fix", found[0].Fix)
			}
		}
	}
}

// nodesToPlanFor returns the size of the cluster with one more node for a rollout. counts are the
// latest numbers of nodes, which are zero without a cluster. A node that has just started may
// itself be that additional one.
func nodesToPlanFor(counts []int) int {
	if len(counts) < nodeCounts {
		return max(1, slices.Min(counts))
	}
	return slices.Min(counts) + 1
}
