package write

import (
	"context"
	"sync"

	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/live/query"
	"github.com/tidewire/tidewire/live/row"
)

// keepingForeignKeys returns a catalog that reads the foreign keys of each table once, and keeps
// them in known. A failed read is an outage, so that clients retry their write.
func keepingForeignKeys(ctx context.Context, c query.Catalog, known *sync.Map) query.Catalog {
	read := c.ForeignKeys
	if read == nil {
		return c
	}
	c.ForeignKeys = func(name row.Name) ([]sqlinfo.ForeignKey, error) {
		if keys, found := known.Load(name); found {
			return keys.([]sqlinfo.ForeignKey), nil
		}
		keys, err := read(name)
		if err != nil {
			return nil, catalogError(ctx, err)
		}
		known.Store(name, keys)
		return keys, nil
	}
	return c
}
