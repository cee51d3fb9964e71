package rlsplan

import (
	"bytes"
	"encoding/json"
	"slices"

	"github.com/tidewire/tidewire/internal/base/claims"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
)

// For returns the plans that apply to the attributes of an actor: those of the allowed role that
// its claim names, or else the set itself. The error is a [*sqlrole.RefusedRole]. The set may be
// nil.
func (s *Set) For(actor json.RawMessage) (*Set, error) {
	claim := sqlrole.RoleClaim(actor)
	if s == nil || claim == "" {
		return s, nil
	}
	if allowed := s.Allowed[claim]; allowed != nil {
		return allowed, nil
	}
	role := RoleOf(sqlrole.Anonymous(actor))
	if reason := s.standings[claim].refusal(role); reason != "" {
		return nil, &sqlrole.RefusedRole{Role: claim, Client: s.RoleName(role), Reason: reason, Bypasses: s.standings[claim].bypasses}
	}
	return s, nil
}

// As returns the plans for an allowed role, or the set itself for "". If the role is no longer
// allowed, all entities are closed.
func (s *Set) As(role string) *Set {
	switch {
	case s == nil || role == "":
		return s
	case s.Allowed[role] == nil:
		return &Set{Config: s.Config, Chosen: role}
	}
	return s.Allowed[role]
}

// Governs reports whether the role of an actor matters to one of some entities. It does not to
// those to which only copied rules apply.
func (s *Set) Governs(entities []string) bool {
	return slices.ContainsFunc(entities, func(entity string) bool { return !s.Plan(entity).ignoresRole() })
}

func (p *Plan) ignoresRole() bool { return p.Kind == Copied && p.Writes == AsTidewire }

// TokenUse returns what the read policies of some entities can read of a token.
func (s *Set) TokenUse(entities []string) (use TokenUse) {
	for _, entity := range entities {
		use = use.With(s.Plan(entity).Token)
	}
	return use
}

// Shown returns the attributes of an actor with just as much of its token as policies can read, for
// [sqlrole.Config.Identity]. Two tokens that they cannot tell apart give the same attributes.
func (s *Set) Shown(actor json.RawMessage, use TokenUse) json.RawMessage {
	var all map[string]json.RawMessage
	if json.Unmarshal(actor, &all) != nil || all == nil {
		return actor
	}
	token := map[string]json.RawMessage{}
	for _, name := range use.Claims {
		if value := claims.FromToken(all, name); value != nil {
			token[name] = value
		}
	}
	if role := all["role"]; use.Role && role != nil && string(role) != "null" && s.passesOn(sqlrole.RoleClaim(actor)) {
		token["role"] = role
	}
	delete(all, claims.TokenMember)
	if len(token) > 0 {
		all[claims.TokenMember], _ = json.Marshal(token) // it was decoded from JSON
	}
	shown, _ := json.Marshal(all)
	return shown
}

// passesOn reports whether policies may see a value of the claim role. They would take the name of
// a role that bypasses them for that role, which an unlisted claim never chooses.
func (s *Set) passesOn(claim string) bool {
	return !decidesRole(s.Config, claim) && !s.standings[claim].bypasses
}

// WriteIdentity returns the identity for a write of an entity, or for statements on any table if
// entity is "". Triggers and defaults may read all claims.
func (s *Set) WriteIdentity(entity string, actor json.RawMessage) sqlrole.Identity {
	use := TokenUse{Claims: claims.OfToken, Role: s.readsRole}
	if entity != "" {
		use.Role = s.Plan(entity).readsRole
	}
	return s.Config.Identity(s.Shown(actor, use))
}

// Translates reports whether the translated policies of some entities hold for an actor. They do
// not if PostgreSQL would convert or reject a claim that they cast.
func (s *Set) Translates(entities []string, actor json.RawMessage) bool {
	var all map[string]any
	decoder := json.NewDecoder(bytes.NewReader(actor))
	decoder.UseNumber()
	_ = decoder.Decode(&all) // anything but an object has no claims
	for _, entity := range entities {
		for _, cast := range s.Plan(entity).casts {
			if value, _ := claims.Lookup(all, cast.Path); !cast.Fits(value) && (cast.Path[0] != "id" || value != "") {
				return false
			}
		}
	}
	return true
}

// TreatsAlike reports whether two sets give the same answer for some values of the claim role, or
// for all values if there are none.
func (s *Set) TreatsAlike(other *Set, roleClaims []string) bool {
	if roleClaims == nil {
		for _, set := range []*Set{s, other} {
			for name := range set.standings {
				roleClaims = append(roleClaims, name)
			}
		}
	}
	return !slices.ContainsFunc(roleClaims, func(claim string) bool { return s.standings[claim] != other.standings[claim] })
}
