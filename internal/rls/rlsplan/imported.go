package rlsplan

import (
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/survey"
	"github.com/tidewire/tidewire/internal/rls"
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
	p.callerReaders = pl.callerReaders(t)
	if f, found := pl.unassumable[survey.SignedIn]; found {
		if len(p.callerReaders) > 0 {
			f.Message = "writes that use " + namesOf(p.callerReaders) + " have to wait, since these may depend on the caller and " + f.Message
		} else {
			f.Message = "it will be closed when its policies change, because " + f.Message
		}
		p.Findings = append(p.Findings, f)
		return p, nil
	}
	p.Writes = AsActor
	pl.noteAnonymousRole(p, t)
	p.AnonymousAsTidewire = pl.set.Assumable&survey.Anonymous == 0
	if pl.Config.IsDefault() { // Whoever configures the role has asked for its grants.
		p.ungranted = ungrantedColumns(t)
	}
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

func hasGrant(t *survey.Table) bool { return grantees(t) != 0 }

// grantees returns the client roles that have any privilege on a table.
func grantees(t *survey.Table) survey.Roles {
	roles := t.Delete
	for _, c := range t.Columns {
		roles |= c.Select | c.Insert | c.Update
	}
	return roles
}

// ungrantedColumns returns the columns that signed-in users may not set, by command.
func ungrantedColumns(t *survey.Table) map[survey.Command][]string {
	columns := map[survey.Command][]string{}
	for _, c := range t.Def.Columns {
		if t.Columns[c.Name].Insert&survey.SignedIn == 0 {
			columns[survey.Insert] = append(columns[survey.Insert], c.Name)
		}
		if t.Columns[c.Name].Update&survey.SignedIn == 0 {
			columns[survey.Update] = append(columns[survey.Update], c.Name)
		}
	}
	return columns
}

// grantedToOthers reports whether a role to which the policies apply, other than Tidewire's, has a
// privilege on a table.
func (pl *planner) grantedToOthers(t *survey.Table) bool {
	other := func(grant string) bool { return grant != "" && !strings.HasPrefix(grant, pl.db.User+" ") }
	return slices.ContainsFunc(strings.Split(t.Grants, ","), other)
}

// callerReaders returns the triggers and defaults of a table that may depend on who writes.
func (pl *planner) callerReaders(t *survey.Table) []callerReader {
	var readers, indirect []callerReader
	for _, f := range t.Firings {
		trigger := callerReader{name: "the trigger function " + f.Function, commands: f.Commands, updateOf: f.Columns}
		// An update also sets the generated columns that depend on its own.
		if slices.ContainsFunc(t.Def.Columns, func(c row.Column) bool { return c.Computed && slices.Contains(f.Columns, c.Name) }) {
			trigger.updateOf = nil
		}
		r := pl.reachOf(f.Function + "()")
		if pl.dependsOnCaller(r) {
			readers = append(readers, trigger)
		} else if r.words[t.Table] {
			indirect = append(indirect, trigger)
		}
	}
	for _, c := range t.Def.Columns {
		if pl.dependsOnCaller(pl.reachOf(c.Default)) {
			readers = append(readers, callerReader{name: "the default of " + c.Name, commands: []survey.Command{survey.Insert}, defaultOf: c.Name})
		}
	}
	if len(readers) == 0 {
		return nil
	}
	// A trigger that names its own table may write to it, and so use any of the readers.
	return append(readers, indirect...)
}

func (pl *planner) reachOf(sql string) *reach {
	r := newReach(pl.db)
	r.follow(sql, scope{})
	return r
}

// dependsOnCaller reports whether some SQL may behave differently under the role and the settings.
// A setting that Tidewire does not set, such as TimeZone, is the same either way.
func (pl *planner) dependsOnCaller(r *reach) bool {
	differs := func(s settingRead) bool {
		return s.name == "" || s.name == "role" || isSingleClaim(s.name) || pl.set.Config.Source(s.name) != nil
	}
	return slices.ContainsFunc(r.settings, differs) || len(r.policed) > 0 || r.user != "" || r.dynamic != ""
}
