package queries

import (
	"time"

	"github.com/tidewire/tidewire/internal/base/timing"
	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/live"
)

// A result can change while one of its frames travels in parts. The frame is usually finished, so
// that a slow subscriber makes progress. After a revocation, however, its remaining parts may have
// rows that the subscriber must no longer get, and a new snapshot takes its place.
//
// The engine only knows that a change may have revoked access, and a busy result can have such
// changes all the time. So the frame after maxRestarts abandoned ones gets [timing.Transfer] to
// finish.

const maxRestarts = 2

// abandoned counts the frames that were given up while a subscriber stayed at one offset.
type abandoned struct {
	offset uint64
	frames int
}

// superseded reports whether a new snapshot has to replace the rest of a transfer.
func (s *subscription) superseded(e *live.Entry, t *transfer, at hub.Position) bool {
	if e.Version() == t.frame.Version {
		return false
	}
	// A much shorter snapshot starves nobody, so losing the whole result ends every transfer.
	rest := len(t.frame.Payload) - t.sent(at)
	if e.SnapshotSize() < max(rest/2, s.queries.partBytes()) {
		return true
	}
	epoch, harmlessFrom, _ := e.HarmlessVersions()
	if time.Since(t.began) >= timing.Transfer.Duration() {
		// Any change counts now, since a result does not hear of a row that is revoked after it has
		// left.
		hasRules := epoch != ""
		return hasRules
	}
	mayBeRevoked := harmlessFrom > t.frame.Version
	return mayBeRevoked && t.restarts < maxRestarts
}
