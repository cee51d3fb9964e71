package live

import (
	"context"
	"math"

	"github.com/tidewire/tidewire/internal/live/oldrows"
)

func (e *Engine) newOldRows() *oldrows.Store {
	return oldrows.New(oldrows.Options{
		Database: e.opts.Database, CatchUp: e.CatchUp, Timeout: e.opts.ReadTimeout,
		TotalBytes: e.SideBudget(), Logger: e.log,
	})
}

// SideBudget returns the bytes for a structure that is kept beside the results, such as the indexes
// of old rows. It is a quarter of [Options.LiveBytes], and so follows the memory of the node.
func (e *Engine) SideBudget() int {
	const least = 8 << 20
	if e.opts.LiveBytes <= 0 {
		return math.MaxInt
	}
	return max(least, e.opts.LiveBytes/4)
}

// awaitOldRows gives the indexes of an entry's inner tables a moment to load. A result that is
// opened before they have loaded is read again after any update of these tables, and a crowd of
// such results would compete with the load that ends this.
func (en *Entry) awaitOldRows(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, en.e.opts.ReadTimeout/30)
	defer cancel()
	en.e.dependents.router.OldRows.Await(ctx, en.Query().InnerTables())
}
