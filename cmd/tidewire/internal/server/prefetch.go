package server

import (
	"context"

	"github.com/tidewire/tidewire/cmd/tidewire/internal/config"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
)

// prefetchTables describes all declared tables at once. db may be nil.
func prefetchTables(ctx context.Context, db feed.Database, cfg config.Config) context.Context {
	if db == nil {
		return ctx
	}
	var names []row.Name
	for _, e := range cfg.Entities {
		names = append(names, row.ParseName(db.Engine(), e.From))
	}
	for _, q := range cfg.Queries {
		if q.From != "" {
			names = append(names, row.ParseName(db.Engine(), q.From))
		}
	}
	return feed.Prefetch(ctx, db, names)
}
