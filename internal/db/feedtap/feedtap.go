// Package feedtap is what documents need of the live query engine, which owns the change feed.
// Package live implements it on the value that it offers to row guards.
package feedtap

import (
	"context"

	"github.com/tidewire/tidewire/internal/db/rowcheck"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
)

// Engine shares its change feed. Its methods may be called from any goroutine.
type Engine interface {
	// Tap passes each later transaction and reset to a sink, after it has reached the row checks.
	// The sink must accept [feed.Invalidate], and must not block. There is at most one.
	Tap(sink feed.Sink)
	// KeyValues returns the values of a key, in the order of the entity's primary key.
	KeyValues(ctx context.Context, entity string, key rowcheck.Key) ([]row.Value, error)
}
