package rlsplan

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/db/survey"
)

// PostgREST runs a request as the role that its token names. Tidewire does that only for the roles
// that the configuration allows. Running any other token as the client role is safe unless the
// token's role has less access, so each role of the database is compared with the client roles.

// standing is how a database role compares with the client roles. The zero value is that of a name
// that is no role.
type standing struct {
	// These two say why it may have less access than each client role, or are empty.
	signedIn, anonymous string
	bypasses            bool // no policy applies to it
}

func (s standing) refusal(role survey.Roles) string {
	if role == survey.Anonymous {
		return s.anonymous
	}
	return s.signedIn
}

// compareRoles notes the standing of each role, and whether any policy reads the claim role.
func (pl *planner) compareRoles() {
	all := newReach(pl.db)
	for _, t := range pl.db.Tables {
		all.allPolicies(t)
	}
	scan := scanToken(all, pl.set.Config)
	pl.set.readsRole = pl.tokenUse(all).Role
	seesRole := pl.set.readsRole || scan.testsRole || all.user != "" ||
		slices.ContainsFunc(all.settings, func(s settingRead) bool { return s.name == "role" })
	pl.set.standings = map[string]standing{}
	for _, role := range pl.db.AllRoles {
		s := standing{bypasses: role.Bypasses}
		// A token with the client role but without an id is anonymous, whatever else it says.
		if !pl.Config.IgnoreRoleClaim && role.Name != pl.set.Config.Role {
			s.signedIn, s.anonymous = pl.shortfall(role, survey.SignedIn, seesRole), pl.shortfall(role, survey.Anonymous, seesRole)
		}
		pl.set.standings[role.Name] = s
	}
}

// RefusedRoles returns the roles that the token of a signed-in actor must not name, in order. It
// leaves out those that PostgreSQL predefines.
func RefusedRoles(ctx context.Context, req Request) (names []string, err error) {
	pl, err := newPlanner(ctx, req)
	if err != nil {
		return nil, err
	}
	for name, s := range pl.set.standings {
		if s.signedIn != "" && !slices.Contains(req.Config.AllowedRoles, name) && !strings.HasPrefix(name, "pg_") {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names, nil
}

// shortfall returns why a role may have less access than a client role, or "". seesRole means that
// a policy can tell roles apart by their names.
func (pl *planner) shortfall(role survey.Role, client survey.Roles, seesRole bool) string {
	name := pl.set.RoleName(client)
	switch {
	case role.Name == name, pl.db.Roles&client == 0:
		return ""
	case role.Bypasses:
		for _, lack := range role.Lacks {
			isServed := len(pl.Entities) == 0 || slices.ContainsFunc(pl.Entities, func(e Entity) bool { return e.Table == lack.Name })
			if lack.Roles&client != 0 && isServed {
				return fmt.Sprintf("it lacks a privilege that %s has on %s", name, lack.Name)
			}
		}
		return ""
	case role.Inherits&client == 0:
		return "it does not have the privileges and policies of " + name
	case role.Restricted&client != 0:
		return "a restrictive policy applies to it and not to " + name
	case seesRole:
		return "a policy tests the name of the role"
	}
	return ""
}

// planAllowedRoles plans all entities once more for each allowed role. That role stands for actors
// with and without an id.
func (pl *planner) planAllowedRoles() error {
	for _, name := range pl.set.Config.AllowedRoles {
		req := pl.Request
		req.Config.Role, req.Config.AnonymousRole = name, name
		req.chosen = name
		other, err := newPlanner(pl.ctx, req)
		if err != nil {
			return err
		}
		if err := other.tryTogether(); err != nil {
			return err
		}
		for _, e := range pl.Entities {
			usual := pl.set.Plans[e.Name]
			if usual.ignoresRole() {
				other.set.Plans[e.Name] = usual
				continue
			}
			e.Imported = "" // the rules were copied for the client roles
			p, err := other.plan(e)
			if err != nil {
				return err
			}
			other.set.Plans[e.Name] = p
			usual.reportFor(name, p.Findings)
		}
		other.set.planner = other
		if err := other.planNeeds(pl.Needs); err != nil {
			return err
		}
		pl.set.reportNeedsOf(other.set, pl.Needs)
		if pl.set.Allowed == nil {
			pl.set.Allowed = map[string]*Set{}
		}
		pl.set.Allowed[name] = other.set
	}
	return nil
}

// reportNeedsOf adds the findings of an allowed role to the new plans of some needs.
func (s *Set) reportNeedsOf(allowed *Set, needs []Need) {
	for _, need := range needs {
		s.Plans[need.Name].reportFor(allowed.Chosen, allowed.Plans[need.Name].Findings)
	}
}

// reportFor adds the findings that only an allowed role has.
func (p *Plan) reportFor(role string, findings []finding.Finding) {
	for _, f := range findings {
		own := finding.Finding{Code: CodeAllowedRole, Message: "for tokens with the role " + role + ": " + f.Message, Fix: f.Fix}
		if !slices.Contains(p.Findings, f) && !slices.Contains(p.Findings, own) {
			p.Findings = append(p.Findings, own)
		}
	}
}
