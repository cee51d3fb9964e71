package live

import (
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/live/oldrows"
)

// This file lets live endpoints share the engine's change feed.

// Follow passes all later transactions and resets to a sink, which replaces any earlier one. Unlike
// a tap, it gets the old rows that [Engine.OldRows] knows. It is called under the engine's locks,
// so it must only queue what it gets.
func (e *Engine) Follow(sink feed.Sink) { e.follower.Store(&sink) }

// OldRows returns the store that restores the old versions of changed rows.
func (e *Engine) OldRows() *oldrows.Store { return e.dependents.router.OldRows }

// IsStale reports whether the change feed is down or behind.
func (e *Engine) IsStale() bool { return e.outage.active.Load() }
