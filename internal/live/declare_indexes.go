package live

import (
	"context"
	"errors"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
)

// recordIndexes lets the compiler ask for the indexes of tables, and makes the catalog keep the
// answers. After stop it gives only those.
func (r *resolved) recordIndexes(ctx context.Context, db feed.Database, unavailable *error) (stop func()) {
	profiler, asks := feed.As[sqlinfo.Profiler](db)
	r.indexes = map[row.Name][][]row.OrderKey{}
	r.Catalog.Indexes = func(t *row.Table) [][]row.OrderKey {
		if indexes, recorded := r.indexes[t.Name]; recorded || !asks {
			return indexes
		}
		profile, err := profiler.ProfileTable(ctx, t)
		if errors.Is(err, feed.ErrNoTable) {
			return nil
		}
		if err != nil {
			*unavailable = err
			return nil
		}
		r.indexes[t.Name] = profile.WholeIndexes
		return profile.WholeIndexes
	}
	return func() {
		asks = false
		ctx = nil // The catalog outlives the context, which has a whole description.
	}
}

// reliesOnIndexes reports whether a plan may become slow once an index is dropped.
func (p *plan) reliesOnIndexes() bool { return p.catalog != nil && len(p.catalog.indexes) > 0 }
