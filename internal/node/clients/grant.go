package clients

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/tidewire/tidewire/internal/node/access"
)

// ErrWithdrawn means that a grant no longer stands, as after a logout.
var ErrWithdrawn = errors.New("grant withdrawn")

var errPanicked = errors.New("refresh panicked")

// IsSession reports whether [Holder.Reauthorize] must refresh a grant, which may be nil.
func IsSession(g *access.Grant) bool { return g != nil && g.Session && g.Refresh != nil }

// IsRevoked reports whether the credential of a grant, which may be nil, has been withdrawn.
func IsRevoked(g *access.Grant) bool { return g != nil && g.Revoked != nil && g.Revoked() }

// Refresh asks the application for the grant that follows g. It returns [ErrWithdrawn] if there is
// none, or if it belongs to another actor. Any other error, also that of a panic, is a failure to
// decide, and the client keeps g.
func Refresh(ctx context.Context, g *access.Grant, timeout time.Duration, logger *slog.Logger) (next *access.Grant, err error) {
	defer func() {
		if p := recover(); p != nil {
			logger.Error("credential refresh panicked", "panic", p)
			err = errPanicked
		}
	}()
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	fresh, err := g.Refresh(ctx)
	if err != nil {
		return nil, err
	}
	if fresh == nil || fresh.Actor.ID != g.Actor.ID {
		return nil, ErrWithdrawn
	}
	return fresh, nil
}

// Share names the client whose share of the node's limits a connection takes: its actor, or for an
// anonymous one its address, as [access.Address] returns it. The name is also part of the stored
// idempotency keys of objects, so its form cannot change.
func Share(actor, address string) string {
	if actor != "" {
		return "actor " + actor
	}
	return address
}
