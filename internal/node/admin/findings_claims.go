package admin

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/tidewire/tidewire/internal/node/clients"
)

// claimFindings reports the claims that the queries of connected actors read as NULL. Such an actor
// usually gets an empty result and no error. It examines up to maxLimit connections.
func (a *API) claimFindings(ctx context.Context) (found []Finding) {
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
				found = append(found, Finding{
					Code: "CLAIM_MISSING", Severity: warning, Subject: claim, Actor: actor.ID, Connection: a.id(sessionHolder, c.Serial),
					Message: fmt.Sprintf("Query %s reads the claim %s, which is missing or null for %s, so it may return no rows.", sub.Query, claim, actor.ID),
					Fix:     fixMissingClaim,
				})
			}
		}
	}
	return found
}

const fixMissingClaim = "Give the claim a value in the token or session, or correct its name in the rule."
