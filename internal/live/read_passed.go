package live

import (
	"context"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
)

// feedHasPassed reports whether the feed is known to have passed a snapshot, so that its read needs
// no probe. During an outage nothing is known.
func (e *Engine) feedHasPassed(fence feed.Fence) bool {
	known, ok := fence.(sqlinfo.DeliveredFence)
	return ok && !e.outage.active.Load() && known.Delivered()
}

// awaitFeedPast is [Engine.catchUpOrOutage] for a read, which only needs the feed to have passed
// its snapshot.
func (e *Engine) awaitFeedPast(ctx context.Context, fence feed.Fence) error {
	if e.feedHasPassed(fence) {
		return nil
	}
	return e.catchUpOrOutage(ctx)
}
