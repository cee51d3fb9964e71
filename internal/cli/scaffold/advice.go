package scaffold

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/db/survey"
	"github.com/tidewire/tidewire/internal/rls/rlsplan"
)

// flagAdvice is the flags of init that the policies of a database seem to need.
type flagAdvice struct {
	// otherRole means that no role was chosen, and that the policies are not for the default one.
	// Creating or granting it would not help.
	otherRole bool
	roles     []string // that the policies or their tables' grants name
	settings  []string // that the policies read, and no flag maps
}

// adviseFlags compares the role and the settings with the policies of some tables.
func adviseFlags(db *survey.Database, tables []*survey.Table, config sqlrole.Config) flagAdvice {
	a := flagAdvice{settings: rlsplan.UnmappedSettings(db, tables, config)}
	granted := false
	for _, t := range tables {
		a.roles = append(a.roles, namedRoles(t)...)
		granted = granted || selectors(t)&survey.SignedIn != 0
	}
	// A role with a policy that is only for Tidewire is no client role either.
	notClients := []string{db.User, config.WithDefaults().AnonymousRole, "public"}
	a.roles = slices.DeleteFunc(a.roles, func(role string) bool { return slices.Contains(notClients, role) })
	a.roles = slices.Compact(slices.Sorted(slices.Values(a.roles)))
	fits := slices.Contains(a.roles, sqlrole.DefaultRole) || granted && a.settings == nil
	a.otherRole = len(tables) > 0 && config.Role == "" && !fits
	return a
}

// namedRoles returns the roles that have a policy on a table, or were granted SELECT on it.
func namedRoles(t *survey.Table) (roles []string) {
	for _, p := range t.Policies {
		roles = append(roles, strings.Split(p.To, ", ")...)
	}
	for grant := range strings.SplitSeq(t.Grants, ",") {
		if role, _, found := strings.Cut(grant, " SELECT"); found {
			roles = append(roles, role)
		}
	}
	return roles
}

// selectors returns the client roles that may read any column of a table.
func selectors(t *survey.Table) (roles survey.Roles) {
	for _, c := range t.Columns {
		roles |= c.Select
	}
	return roles
}

// String returns the advice as an instruction, or "" if there is none.
func (a flagAdvice) String() string {
	var flags, placeholders []string
	switch {
	case !a.otherRole:
	case len(a.roles) == 1:
		flags = append(flags, "--role "+a.roles[0])
	default:
		flags = append(flags, "--role ROLE")
		meaning := "ROLE is the role under which your application reads for a user"
		if len(a.roles) > 0 {
			meaning += ", such as " + strings.Join(a.roles, " or ")
		}
		placeholders = append(placeholders, meaning)
	}
	for _, name := range a.settings {
		if name == "request.headers" {
			name += ":HEADER"
		}
		flags = append(flags, "--setting "+name+"=CLAIM")
	}
	if len(a.settings) > 0 {
		placeholders = append(placeholders, "CLAIM is the claim of the token that has the value (sub for the user's id)")
	}
	if flags == nil {
		return ""
	}
	text := "run init with " + strings.Join(flags, " ")
	if placeholders != nil {
		text += ", where " + strings.Join(placeholders, ", and ")
	}
	return text
}
