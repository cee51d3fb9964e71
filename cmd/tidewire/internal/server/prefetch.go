package server

import (
	"context"

	"github.com/tidewire/tidewire/cmd/tidewire/internal/config"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
)

// prefetchedKey marks a context of [Prefetch].
type prefetchedKey struct{}

// Prefetch describes all declared tables at once. With the context that it returns, each fact of
// the catalog is read once and never again, so it is for one command, start or reload. db may be
// nil.
func Prefetch(ctx context.Context, db feed.Database, cfg config.Config) context.Context {
	if db == nil || ctx.Value(prefetchedKey{}) != nil {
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
	return context.WithValue(feed.Prefetch(ctx, db, names), prefetchedKey{}, true)
}

// describedDatabase takes its tables from a context of [Prefetch], whatever the caller's context
// is. A check can thereby use those descriptions without passing them on to a running node.
type describedDatabase struct {
	feed.Database
	prefetched context.Context
}

// Table implements [feed.Database].
func (d describedDatabase) Table(_ context.Context, name row.Name) (*row.Table, error) {
	return d.Database.Table(d.prefetched, name)
}

// Unwrap lets [feed.As] find the optional interfaces of the database.
func (d describedDatabase) Unwrap() feed.Database { return d.Database }
