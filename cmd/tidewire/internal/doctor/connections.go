package doctor

import (
	"context"
	"log/slog"

	"github.com/tidewire/tidewire/cmd/tidewire/internal/config"
	"github.com/tidewire/tidewire/storage/postgres"
)

// connections compares what the nodes may take of a server with what it has left. key is the
// setting that names the server.
func (d *doctor) connections(ctx context.Context, pg *postgres.Database, key string, each int) {
	found := pg.CheckConnections(ctx, d.nodes, each)
	for _, f := range found {
		d.say("warn", "%s: %s", f.Code, f.Cause)
		d.say("", "fix: %s", f.Fix)
	}
	if len(found) == 0 && d.nodes > 1 {
		d.say("ok", "%s: %d nodes (--nodes) and one more in a rollout use up to %d × %d connections", key, d.nodes-1, d.nodes, each)
	}
}

// engineConnections checks an engine that has a PostgreSQL server of its own.
func (d *doctor) engineConnections(ctx context.Context, cfg config.Config, log *slog.Logger) {
	shares := cfg.Connections()
	if shares.Engine == 0 || shares.OneServer {
		return
	}
	pg, err := postgres.Open(ctx, postgres.Options{URL: cfg.ClusterURL(), Inspect: true, Logger: log})
	if err != nil {
		d.fail(fixAway(err, "cluster.engine"), "cluster.engine: %v", err)
		return
	}
	defer pg.Close()
	d.connections(ctx, pg, "cluster.engine", shares.Engine)
}
