package doctor

import (
	"context"
	"slices"

	"github.com/tidewire/tidewire"
	"github.com/tidewire/tidewire/cmd/tidewire/internal/config"
	"github.com/tidewire/tidewire/cmd/tidewire/internal/server"
	"github.com/tidewire/tidewire/internal/db/rls"
	"github.com/tidewire/tidewire/internal/db/rlsplan"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/db/survey"
	"github.com/tidewire/tidewire/live/row"
	"github.com/tidewire/tidewire/storage/postgres"
)

// rowSecurity prints the plan of each entity with row-level security, and its problems.
func (d *doctor) rowSecurity(ctx context.Context, node *tidewire.Node) {
	if err := node.RefreshRowSecurity(ctx); err != nil {
		d.failDatabase(err)
		return
	}
	for _, p := range node.RowSecurityPlans() {
		switch rlsplan.Kind(p.Plan) {
		case rlsplan.Translated:
			d.say("ok", "entity %q: its policies are translated", p.Entity)
		case rlsplan.Evaluated:
			d.say("ok", "entity %q: PostgreSQL evaluates its policies: %s", p.Entity, p.Reason)
		case rlsplan.Closed:
			if len(p.Findings) == 0 {
				d.say("ok", "entity %q: %s", p.Entity, p.Reason)
			}
		}
		for _, f := range p.Findings {
			// Where the entity is still served, only the mutations that need the role fail.
			if f.Code == rlsplan.CodeRole && rlsplan.Kind(p.Plan) == rlsplan.Closed && p.Reason == f.Message {
				d.fail(f.Fix, "entity %q: %s", p.Entity, f.Message)
				continue
			}
			d.say("warn", "entity %q: %s", p.Entity, f.Message)
			d.say("", "fix: %s", f.Fix)
		}
	}
	for _, w := range node.RowSecurityWarnings() {
		d.say("warn", "%s %q: %s", w.Kind, w.Name, w.Message)
		d.say("", "fix: %s", w.Fix)
	}
}

// closedRowGuards warns of the row guards that the present policies or grants rule out.
func (d *doctor) closedRowGuards(ctx context.Context, node *tidewire.Node, cfg config.Config) {
	for _, g := range cfg.RowGuards() {
		if why := server.WhyRowGuardIsClosed(ctx, node, g.Pattern, g.Row); why != nil {
			d.say("warn", "%s[%d] %q: %v", g.List, g.Index, g.Pattern, why)
			d.say("", "fix: remove that cause, or guard the pattern by another entity")
		}
	}
}

// sqlRole checks that sql mutations with row_security can switch to the role.
func (d *doctor) sqlRole(ctx context.Context, db *postgres.Database, cfg config.Config) {
	if !slices.ContainsFunc(cfg.Mutations, func(m config.Mutation) bool { return m.RowSecurity }) {
		return
	}
	f, err := rlsplan.CheckRole(ctx, db.PolicyCatalog(), sqlrole.Config(cfg.Postgres.RowSecurity))
	if err != nil {
		d.failDatabase(err)
	} else if f != nil {
		d.fail(f.Fix, "sql mutations with row_security cannot run: %s", f.Message)
	}
}

// imports says whether the row-level security that `tidewire init` imported is unchanged. The plans
// report the changes of imported entities, and this reports tables that have policies but no
// import.
func (d *doctor) imports(ctx context.Context, db survey.Surveyor, cfg config.Config) {
	if !slices.ContainsFunc(cfg.Entities, func(e config.Entity) bool { return e.ImportedPolicies != "" }) {
		return
	}
	found, err := db.Survey(ctx, survey.DefaultRole, func(int, int) {})
	if err != nil {
		d.failDatabase(err)
		return
	}
	unchanged := true
	for _, e := range cfg.Entities {
		t := found.Find(row.ParseName(found.Engine, e.From))
		if t == nil || e.RowSecurity || !t.RowSecurity && e.ImportedPolicies == "" {
			continue
		}
		now := rls.Fingerprint(found, t)
		unchanged = unchanged && now == e.ImportedPolicies
		if e.ImportedPolicies == "" {
			d.say("warn", "entity %q: the row-level security of %q has changed since the import", e.Name, e.From)
			d.say("", "fix: set row_security: true, or compare its rules with the policies and set imported_policies: %q", now)
		}
	}
	if unchanged {
		d.say("ok", "row-level security: unchanged since the import")
	}
}
