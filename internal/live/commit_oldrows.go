package live

import (
	"context"

	"github.com/tidewire/tidewire/internal/live/oldrows"
)

func (e *Engine) newOldRows() *oldrows.Store {
	return oldrows.New(oldrows.Options{Database: e.opts.Database, CatchUp: e.CatchUp, Timeout: e.opts.ReadTimeout, Logger: e.log})
}

// awaitOldRows gives the indexes of an entry's inner tables a moment to load. A result that is
// opened before they have loaded is read again after any update of these tables, and a crowd of
// such results would compete with the load that ends this.
func (en *Entry) awaitOldRows(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, en.e.opts.ReadTimeout/30)
	defer cancel()
	en.e.dependents.router.OldRows.Await(ctx, en.Query().InnerTables())
}
