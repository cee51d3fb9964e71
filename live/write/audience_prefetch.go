package write

import (
	"cmp"
	"context"
	"slices"

	"github.com/tidewire/tidewire/internal/db/exposure"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
)

// prefetch describes the tables of some views together, once the first of their admissions has to
// be compiled. Each would otherwise read the catalog table by table. It is for one goroutine.
type prefetch struct {
	views     []*exposure.View
	described context.Context // nil until it is needed
}

type prefetchKey struct{}

func withPrefetch(ctx context.Context, views []*exposure.View) context.Context {
	return context.WithValue(ctx, prefetchKey{}, &prefetch{views: views})
}

// prefetched returns the context in which to compile.
func prefetched(ctx context.Context, db feed.Database) context.Context {
	p, found := ctx.Value(prefetchKey{}).(*prefetch)
	if !found {
		return ctx
	}
	if p.described == nil {
		p.described = feed.Prefetch(ctx, db, p.tables(db.Engine()))
	}
	return p.described
}

// prefetchedEarlier is [prefetched] without a new read.
func prefetchedEarlier(ctx context.Context) context.Context {
	if p, found := ctx.Value(prefetchKey{}).(*prefetch); found && p.described != nil {
		return p.described
	}
	return ctx
}

// tables returns those of the views.
func (p *prefetch) tables(engine row.Engine) (names []row.Name) {
	add := func(name row.Name) {
		if name.Table != "" && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	for _, v := range p.views {
		if v.Query == nil {
			continue
		}
		for _, entity := range []string{v.Query.Definition.Entity, v.Entity} {
			e, _ := v.Query.Entity(entity)
			add(row.ParseName(engine, cmp.Or(e.From, v.Query.Definition.From)))
		}
	}
	return names
}
