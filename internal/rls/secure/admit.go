package secure

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/rls/rlsplan"
)

// maxRoleClaims bounds the values of the claim role that a watcher remembers.
const maxRoleClaims = 256

// Admit returns the plans that apply to an actor, or a [*sqlrole.RefusedRole].
//
// It remembers the actor's claim role. If a change of the catalog gives that another meaning, all
// results are replaced, so that their actors are admitted again. The roles that no token names can
// come and go without that.
func (w *Watcher) Admit(ctx context.Context, actor json.RawMessage) (*rlsplan.Set, error) {
	isNew := false
	if claim := sqlrole.RoleClaim(actor); claim != "" {
		w.mu.Lock()
		if w.roleClaims == nil {
			w.roleClaims = map[string]bool{}
		}
		if !w.roleClaims[claim] && len(w.roleClaims) < maxRoleClaims {
			w.roleClaims[claim] = true
			isNew = true
		}
		w.mu.Unlock()
	}
	set, err := w.Plans(ctx)
	if err != nil {
		return nil, err
	}
	set, err = set.For(actor)
	if refused, ok := errors.AsType[*sqlrole.RefusedRole](err); ok && isNew {
		w.opts.Logger.Warn("tokens with this role are refused by row-level security", "role", refused.Role, "reason", refused.Reason,
			"fix", refused.Fix())
	}
	return set, err
}

// roleClaimsLocked returns the values that [Watcher.Admit] has seen, or nil if they are too many.
func (w *Watcher) roleClaimsLocked() []string {
	if len(w.roleClaims) == maxRoleClaims {
		return nil
	}
	seen := []string{}
	for claim := range w.roleClaims {
		seen = append(seen, claim)
	}
	return seen
}

// Require makes the watcher follow the catalog even without entities, for statements that run
// under the role of their actor.
func (w *Watcher) Require() {
	w.mu.Lock()
	successor := w.successor
	if successor == nil && !w.required {
		w.required = true
		w.setEntitiesLocked(w.entities)
	}
	w.mu.Unlock()
	if successor != nil {
		successor.Require()
	}
}
