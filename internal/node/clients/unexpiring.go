package clients

import (
	"time"

	"github.com/tidewire/tidewire/internal/node/access"
)

// GuardLifetime is how long the answer of a guard lasts for a client whose grant has no expiry,
// which includes anonymous clients. Other clients are asked about with each new grant.
const GuardLifetime = time.Hour

// IsUnexpiring reports whether a grant, which may be nil, names an actor and is never decided again
// unless a revoking call arrives.
func IsUnexpiring(g *access.Grant) bool { return g != nil && g.Actor.ID != "" && g.ExpiresAt.IsZero() }
