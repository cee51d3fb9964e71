package server

import (
	"context"

	"github.com/tidewire/tidewire/internal/db/dbschema"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/server/config"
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
	return context.WithValue(dbschema.Prefetch(ctx, db, cfg.Declared().Tables()), prefetchedKey{}, true)
}

// DescribeForCompilers is [Prefetch], except that the database itself does not answer from the
// context. A running node that plans its policies with that context thus reads the present catalog.
func DescribeForCompilers(ctx context.Context, db feed.Database, cfg config.Config) context.Context {
	if ctx.Value(prefetchedKey{}) != nil {
		return ctx
	}
	names := cfg.Declared().Tables()
	prefetched := feed.Prefetch(ctx, db, names)
	ctx = dbschema.Begin(ctx, db, names)
	for _, name := range names {
		_, _ = dbschema.In(ctx, db).Table(prefetched, name) // Whoever needs the table meets the error.
	}
	return ctx
}
