package rlsplan

import (
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/rls"
	"github.com/tidewire/tidewire/internal/db/survey"
)

// planImported plans an entity whose rules were copied from policies. It keeps these rules. Its
// writes run under the role, and once the policies have changed, they apply to reads as well.
func (pl *planner) planImported(e Entity, t *survey.Table) (*Plan, error) {
	now := rls.Fingerprint(pl.db, t)
	changed := now != e.Imported
	p := &Plan{Reads: Reads{Kind: Copied}, Writes: AsTidewire}
	const hasChanged = "the row-level security of %q has changed since the import"
	update := fmt.Sprintf("replace its copied rules by row_security: true, or compare them with the policies and set imported_policies: %q", now)
	if misfit := pl.misfit(t, changed); misfit != "" {
		p.report(CodeImported, "only its copied rules apply, and its writes run as "+pl.db.User+", because "+misfit,
			"set postgres.row_security to the role and the settings that the rules were imported with")
		if changed {
			p.report(CodeImported, fmt.Sprintf(hasChanged, t.Name.String()), update)
		}
		return p, nil
	}
	if changed {
		p, err := pl.planPolicies(e, t)
		if err == nil {
			p.report(CodeImported, fmt.Sprintf(hasChanged+", so the present policies apply as well", t.Name.String()), update)
		}
		return p, err
	}
	if f, found := pl.unassumable[survey.SignedIn]; found {
		if reader := pl.readsCaller(t); reader != "" {
			p.Writes = Rejected
			f.Message = "its writes are rejected, because " + reader + " may read the caller, and " + f.Message
		} else {
			f.Message = "it will be closed when its policies change, because " + f.Message
		}
		p.Findings = append(p.Findings, f)
		return p, nil
	}
	p.Writes = AsActor
	pl.noteAnonymousRole(p, t)
	p.AnonymousAsTidewire = pl.set.Assumable&survey.Anonymous == 0 && pl.readsCaller(t) == ""
	pl.describeReads(p, e, t, keyReaders(t)&pl.set.Assumable)
	return p, nil
}

// misfit returns why the default role and settings cannot be those that a table's rules were
// imported with, which the configuration does not record. It returns "" if they may be, or if
// others are configured.
func (pl *planner) misfit(t *survey.Table, changed bool) string {
	role := pl.set.Config.Role
	forClients := func(p survey.Policy) bool { return p.Roles != 0 }
	switch {
	case !pl.Config.IsDefault():
		return ""
	case pl.db.Roles&survey.SignedIn == 0:
		return "there is no role " + role
	case !hasGrant(t) && pl.grantedToOthers(t):
		return t.Name.String() + " is granted to other roles than " + role
	case !changed && len(t.Policies) > 0 && !slices.ContainsFunc(t.Policies, forClients):
		return "no policy is for the role " + role
	}
	if name := pl.unconfiguredSetting(pl.reachOfAllPolicies(t)); name != "" {
		return "its policies read the setting " + name
	}
	return ""
}

func hasGrant(t *survey.Table) bool {
	roles := t.Delete
	for _, c := range t.Columns {
		roles |= c.Select | c.Insert | c.Update
	}
	return roles != 0
}

// grantedToOthers reports whether a role to which the policies apply, other than Tidewire's, has a
// privilege on a table.
func (pl *planner) grantedToOthers(t *survey.Table) bool {
	other := func(grant string) bool { return grant != "" && !strings.HasPrefix(grant, pl.db.User+" ") }
	return slices.ContainsFunc(strings.Split(t.Grants, ","), other)
}

// readsCaller names a trigger or a default of a table that may depend on who writes, or returns "".
func (pl *planner) readsCaller(t *survey.Table) string {
	depends := func(sql string) bool {
		r := newReach(pl.db)
		r.follow(sql, scope{})
		return len(r.settings)+len(r.policed) > 0 || r.user+r.dynamic != ""
	}
	for _, function := range t.Triggers {
		if depends(function + "()") {
			return "the trigger function " + function
		}
	}
	for _, c := range t.Def.Columns {
		if depends(c.Default) {
			return "the default of " + c.Name
		}
	}
	return ""
}
