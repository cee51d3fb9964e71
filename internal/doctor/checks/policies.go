package checks

import (
	"context"
	"fmt"
	"slices"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/db/survey"
	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/rls"
	"github.com/tidewire/tidewire/internal/rls/rlsplan"
	"github.com/tidewire/tidewire/internal/server"
)

// rowSecurity reports the plan of each entity with row-level security, and its problems.
func (x *examination) rowSecurity(ctx context.Context) {
	if err := x.node.RefreshRowSecurity(ctx); err != nil {
		x.failDatabase(err)
		return
	}
	for _, p := range x.node.RowSecurityPlans() {
		switch rlsplan.Kind(p.Plan) {
		case rlsplan.Translated:
			x.planned("entity %q: its policies are translated", p.Entity)
		case rlsplan.Evaluated:
			x.planned("entity %q: PostgreSQL evaluates its policies: %s", p.Entity, p.Reason)
		case rlsplan.Closed:
			if len(p.Findings) == 0 {
				x.planned("entity %q: %s", p.Entity, p.Reason)
			}
		}
		for _, f := range p.Findings {
			found := ofRowSecurity(declaration{"entity", p.Entity}, f)
			// Where the entity is still served, only the mutations that need the role fail.
			if f.Code == rlsplan.CodeRole && rlsplan.Kind(p.Plan) == rlsplan.Closed && p.Reason == f.Message {
				found.Severity = finding.Critical
			}
			x.found(found)
		}
	}
	for _, w := range x.node.RowSecurityWarnings() {
		x.found(ofRowSecurity(declaration{w.Kind, w.Name}, w.RowSecurityFinding))
	}
}

// closedRowGuards warns of the row guards that the present policies or grants rule out.
func (x *examination) closedRowGuards(ctx context.Context) {
	for _, g := range x.cfg.RowGuards() {
		if why := server.WhyRowGuardIsClosed(ctx, x.node, g.Pattern, g.Row); why != nil {
			x.warn("ROW_GUARD_CLOSED", g.Pattern,
				fmt.Sprintf("%s[%d] %q: %v", g.List, g.Index, g.Pattern, why),
				"remove that cause, or guard the pattern by another entity")
		}
	}
}

// sqlRole checks that sql mutations with row_security can switch to the role.
func (x *examination) sqlRole(ctx context.Context) {
	if !slices.ContainsFunc(x.cfg.Mutations, func(m declared.Mutation) bool { return m.RowSecurity }) {
		return
	}
	f, err := rlsplan.CheckRole(ctx, x.postgres.PolicyCatalog(), sqlrole.Config(x.cfg.Postgres.RowSecurity))
	if err != nil {
		x.failDatabase(err)
	} else if f != nil {
		x.fail(f.Code, "postgres.row_security",
			fmt.Sprintf("sql mutations with row_security cannot run: %s", f.Message),
			f.Fix)
	}
}

// imports says whether the row-level security that `tidewire init` imported is unchanged. The plans
// report the changes of imported entities, and this reports tables that have policies but no
// import.
func (x *examination) imports(ctx context.Context) {
	if !slices.ContainsFunc(x.cfg.Entities, func(e declared.Entity) bool { return e.ImportedPolicies != "" }) {
		return
	}
	found, err := x.postgres.Survey(ctx, survey.DefaultRole, func(int, int) {})
	if err != nil {
		x.failDatabase(err)
		return
	}
	unchanged := true
	for _, e := range x.cfg.Entities {
		t := found.Find(row.ParseName(found.Engine, e.From))
		if t == nil || e.RowSecurity || !t.RowSecurity && e.ImportedPolicies == "" {
			continue
		}
		now := rls.Fingerprint(found, t)
		unchanged = unchanged && now == e.ImportedPolicies
		if e.ImportedPolicies == "" {
			x.warn("ROW_SECURITY_NOT_IMPORTED", e.Name,
				fmt.Sprintf("entity %q: the row-level security of %q has changed since the import", e.Name, e.From),
				fmt.Sprintf("set row_security: true, or compare its rules with the policies and set imported_policies: %q", now))
		}
	}
	if unchanged {
		x.passed("row-level security: unchanged since the import")
	}
}

// refusedRoles lists the values of the claim role for which row security refuses a token.
func (x *examination) refusedRoles(ctx context.Context) {
	request := rlsplan.Request{Catalog: x.postgres.PolicyCatalog(), Config: sqlrole.Config(x.cfg.Postgres.RowSecurity)}
	for _, e := range x.cfg.Entities {
		if e.RowSecurity || e.ImportedPolicies != "" {
			request.Entities = append(request.Entities, rlsplan.Entity{Name: e.Name, Table: row.ParseName(row.PostgreSQL, e.From)})
		}
	}
	inQueries := slices.ContainsFunc(x.cfg.Queries, func(q declared.Query) bool { return q.RowSecurity })
	inMutations := slices.ContainsFunc(x.cfg.Mutations, func(m declared.Mutation) bool { return m.RowSecurity })
	if request.Entities == nil && !inQueries && !inMutations {
		return
	}
	refused, err := rlsplan.RefusedRoles(ctx, request)
	if err != nil {
		x.failDatabase(err)
	} else if len(refused) > 0 {
		x.hint("ROLE_CLAIM_REFUSED", "postgres.row_security",
			fmt.Sprintf("a token is refused if its claim role names one of the database roles %q", refused),
			"set postgres.row_security.ignore_role_claim if that claim means something else, or list the role in allowed_roles")
	}
}
