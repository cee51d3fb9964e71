package queries

import (
	"context"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/claims"
	"github.com/tidewire/tidewire/internal/node/access"
)

// MissingClaims returns the claims that a query's SQL reads and that are missing or null for an
// actor. They count as NULL, so the actor may get an empty result and no error. Optional
// claims are left out.
func (qs *Queries) MissingClaims(ctx context.Context, name string, actor access.Actor) (missing []string) {
	r := qs.rulesOf(name)
	if r == nil {
		return nil
	}
	paths := r.paths
	if q, err := qs.Compiled(ctx, name); err == nil { // adds those of named rules
		paths = slices.Concat(paths, claims.FindPaths("$"+strings.Join(q.ActorParams(), " $")))
	}
	for _, path := range paths {
		if qs.lacks(actor, path) {
			missing = append(missing, claims.FormatPath(path))
		}
	}
	slices.Sort(missing)
	return slices.Compact(missing)
}
