package live

import (
	"context"
	"encoding/json"
	"maps"
	"slices"

	"github.com/tidewire/tidewire/internal/base/claims"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/rls/rlsplan"
)

// standing is how row-level security applies to an actor. The zero value is that of a signed-in
// user with the client role.
type standing struct {
	// anonymous means that the actor has no id, and so a role with grants of its own.
	anonymous bool
	// role is the allowed role that the actor's claim has chosen, or empty.
	role string
	// evaluated means that the translated policies do not hold for the actor's claims.
	evaluated bool
}

// standingOf returns the standing of an actor towards the entities of a plan. The error may be a
// [*sqlrole.RefusedRole].
func (d *declarations) standingOf(ctx context.Context, p *plan, input, actor json.RawMessage) (standing, error) {
	s := p.catalog.secured
	if s == nil {
		return standing{}, nil
	}
	st := standing{anonymous: sqlrole.Anonymous(actor)}
	if !s.view.Set.Governs(s.entities) {
		return st, nil
	}
	set, err := d.policies.Admit(ctx, actor)
	if err != nil || set == nil { // without a set, a reload has removed all row-level security
		return st, err
	}
	st.role = set.Chosen
	if !set.Translates(s.entities, actor) {
		// A claim that does not fit its column is reported as an invalid input, which names it.
		_, err := p.q.Input(declaredPart(p.q, input), actor)
		st.evaluated = err == nil || st.role != "" || st.anonymous
	}
	return st, nil
}

// declaredPart returns an input without the members that choose a window, or stem from one.
func declaredPart(q *query.Query, input json.RawMessage) json.RawMessage {
	given, _ := query.Object(input) // An invalid input is rejected later.
	declared := q.Params()
	maps.DeleteFunc(given, func(name string, _ json.RawMessage) bool { return !slices.Contains(declared, name) })
	part, _ := json.Marshal(given) // Its members are valid JSON.
	return part
}

// shownTo returns the attributes of an actor with as much of its token as a plan's policies can
// read when PostgreSQL evaluates them.
func (d *declarations) shownTo(p *plan, actor json.RawMessage) json.RawMessage {
	if p.delegation == nil {
		return claims.WithoutToken(actor)
	}
	s := p.catalog.secured
	// The plan may be older than a role that the claim names.
	present := d.policies.Last()
	if present == nil {
		present = s.view.Set
	}
	return present.Shown(actor, s.tokenUse())
}

func (s *secured) tokenUse() rlsplan.TokenUse { return s.view.Set.TokenUse(s.entities) }

func (en *Entry) secured() *secured {
	en.mu.Lock()
	defer en.mu.Unlock()
	if en.plan.catalog == nil {
		return nil
	}
	return en.plan.catalog.secured
}

// TokenClaims returns the claims of [claims.OfToken] that the result's policies can read.
func (en *Entry) TokenClaims() []string {
	if s := en.secured(); s != nil {
		return s.tokenUse().Claims
	}
	return nil
}

// SameStanding reports whether two actors get the same role and the same kind of plan.
func (en *Entry) SameStanding(a, b json.RawMessage) bool {
	s := en.secured()
	if s == nil {
		return true
	}
	sameRole := sqlrole.Anonymous(a) == sqlrole.Anonymous(b) && sqlrole.RoleClaim(a) == sqlrole.RoleClaim(b)
	return sameRole && s.view.Set.Translates(s.entities, a) == s.view.Set.Translates(s.entities, b)
}
