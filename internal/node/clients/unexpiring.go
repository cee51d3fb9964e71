package clients

import (
	"time"

	"github.com/tidewire/tidewire/internal/base/attach"
	"github.com/tidewire/tidewire/internal/node/access"
)

// GuardLifetime is how long the answer of a guard lasts for a client whose grant has no expiry,
// which includes anonymous clients. Other clients are asked about with each new grant.
const GuardLifetime = time.Hour

// IsUnexpiring reports whether a grant, which may be nil, names an actor and is never decided again
// unless a revoking call arrives.
func IsUnexpiring(g *access.Grant) bool { return g != nil && g.Actor.ID != "" && g.ExpiresAt.IsZero() }

// Sessions is what a node shares with its public session server.
type Sessions struct {
	Writes Writes
	// Reconnect makes the clients with the chosen grants connect again within the window.
	Reconnect func(window time.Duration, chosen func(*access.Grant) bool)
}

// SessionsOf returns the slot in a node's session server.
func SessionsOf(holder attach.Holder[Sessions]) *Sessions { return attach.Of(holder) }
