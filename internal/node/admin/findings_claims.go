package admin

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/base/claims"
	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/clients"
)

// claimFindings reports the claims that the queries of connected actors read as NULL. Such an actor
// usually gets an empty result and no error. It examines up to maxLimit connections.
func (a *API) claimFindings(ctx context.Context) (found []finding.Finding) {
	if a.Queries == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second/4)
	defer cancel()
	reported := map[string]bool{}
	for _, c := range a.Sessions.List(clients.Filter{Last: math.MaxUint64, Limit: maxLimit, Subscriptions: maxSubscriptions}) {
		actor := c.Actor
		if actor.ID == "" || c.Backend || ctx.Err() != nil { // these have no claims
			continue
		}
		for _, sub := range c.Subscriptions {
			if sub.Query == "" {
				continue
			}
			for _, claim := range a.Queries.MissingClaims(ctx, sub.Query, actor) {
				if reported[claim] {
					continue
				}
				reported[claim] = true
				found = append(found, finding.Finding{
					Code: "CLAIM_MISSING", Severity: finding.Warning, Subject: claim, Actor: actor.ID, Connection: a.id(sessionHolder, c.Serial),
					Message: fmt.Sprintf("Query %s reads the claim %s, which is missing or null for %s, so it may return no rows.", sub.Query, claim, actor.ID),
					Fix:     fixMissingClaim,
				})
			}
		}
	}
	return found
}

const fixMissingClaim = "Give the claim a value in the token or session, or correct its name in the rule. " +
	"If some users rightly lack it, list it in auth.optional_claims."

// claimOperand begins the names of the operands that are claims.
const claimOperand = "actor.claims."

// claimPaths returns the paths of the claims among operands.
func claimPaths(operands []access.Operand) (paths []string) {
	for _, o := range operands {
		if path, isClaim := strings.CutPrefix(o.Name, claimOperand); isClaim {
			paths = append(paths, path)
		}
	}
	return paths
}

// missingClaims returns the claims that may have caused a rejection: the failed condition reads
// them, and they are missing or null without being optional.
func (e *Event) missingClaims(optional claims.Optional) []string {
	absent := slices.DeleteFunc(slices.Clone(e.Operands), func(o access.Operand) bool { return !o.Missing && o.Value != "null" })
	return slices.DeleteFunc(claimPaths(absent), func(claim string) bool {
		path, _, _ := claims.ScanPath(claim) // An invalid path is nil, and so not optional.
		return !slices.Contains(e.blamed, claim) || optional.Covers(path)
	})
}
