package checks

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/tidewire/tidewire/internal/server/config"
	"github.com/tidewire/tidewire/storage/postgres"
)

// connections compares what the nodes may take of a server with what it has left. key is the
// setting that names the server.
func (x *examination) connections(ctx context.Context, pg *postgres.Database, key string, each int) {
	nodes := 1
	if x.cfg.Cluster.Engine != "" {
		nodes = x.probing.Nodes + 1 // A rollout adds one.
	}
	found := pg.CheckConnections(ctx, nodes, each)
	for _, f := range found {
		x.found(ofPostgres(f, key))
	}
	if len(found) == 0 && nodes > 1 {
		x.passed("%s: %d nodes (--nodes) and one more in a rollout use up to %d × %d connections", key, nodes-1, nodes, each)
	}
}

// engineConnections checks an engine that has a PostgreSQL server of its own.
func (x *examination) engineConnections(ctx context.Context, cfg config.Config, log *slog.Logger) {
	shares := cfg.Connections()
	if shares.Engine == 0 || shares.OneServer {
		return
	}
	pg, err := postgres.Open(ctx, postgres.Options{URL: cfg.ClusterURL(), Inspect: true, Logger: log})
	if err != nil {
		x.fail("ENGINE_UNREACHABLE", "cluster.engine",
			fmt.Sprintf("cluster.engine: %v", err),
			fixAway(err, "cluster.engine"))
		return
	}
	defer pg.Close()
	x.connections(ctx, pg, "cluster.engine", shares.Engine)
}
