package checks

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/cmd/tidewire/internal/config"
	"github.com/tidewire/tidewire/internal/db/rlsplan"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/db/survey"
	"github.com/tidewire/tidewire/internal/db/syntax"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
)

// writeGuards warns of the write conditions that let more users write than they seem to.
func (x *examination) writeGuards(context.Context) {
	for _, g := range x.cfg.RowGuards() {
		x.writableWithoutRule(x.cfg, listed(g.List, g.Index, g.Pattern), g.Row.Write)
	}
	for _, m := range x.cfg.Mutations {
		x.writableWithoutRule(x.cfg, declaration{"mutation", m.Name}, m.Require)
	}
}

// documentPolicies compares the write conditions of documents with the policies of their tables.
func (x *examination) documentPolicies(ctx context.Context) {
	secured := func(doc config.Document) bool { return entityOf(x.cfg, doc.Row.Entity).RowSecurity }
	policies, ok := feed.As[sqlrole.Database](x.db)
	if !ok || !slices.ContainsFunc(x.cfg.Documents, secured) {
		return
	}
	roles := sqlrole.Config(x.cfg.Postgres.RowSecurity).WithDefaults()
	found, err := policies.PolicyCatalog().Survey(ctx, roles.Role, roles.AnonymousRole)
	if err != nil {
		x.failDatabase(err)
		return
	}
	for i, doc := range x.cfg.Documents {
		t := found.Find(row.ParseName(row.PostgreSQL, entityOf(x.cfg, doc.Row.Entity).From))
		if !secured(doc) || doc.Row.Write == "" || t == nil || t.Def == nil {
			continue
		}
		subject := listed("documents", i, doc.Pattern)
		x.documentPastPolicy(subject, doc, t)
		if doc.Touch != "" {
			x.touchAsTidewire(subject, doc, t, rlsplan.TriggersReadingCaller(found, roles, t, doc.Touch))
		}
	}
}

// entityOf returns the zero value if there is no such entity.
func entityOf(cfg config.Config, name string) config.Entity {
	if i := slices.IndexFunc(cfg.Entities, func(e config.Entity) bool { return e.Name == name }); i >= 0 {
		return cfg.Entities[i]
	}
	return config.Entity{}
}

// writableEntities returns the entities that a condition names with IN WRITABLE, also in the rules
// that it calls.
func writableEntities(rules []config.Rule, condition string) (names []string) {
	tree, _ := syntax.ParseCondition(condition) // the compiler reports an error
	for _, item := range syntax.All[syntax.FromItem](tree) {
		if item.Writable {
			names = append(names, item.Name.Text)
		}
	}
	for _, o := range syntax.All[syntax.Operand](tree) {
		called := slices.IndexFunc(rules, func(r config.Rule) bool { return o.Calls(strings.ToLower(r.Name)) })
		if called >= 0 {
			others := slices.Delete(slices.Clone(rules), called, called+1) // a cycle ends here
			names = append(names, writableEntities(others, rules[called].Where)...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func (x *examination) writableWithoutRule(cfg config.Config, subject declaration, condition string) {
	for _, name := range writableEntities(cfg.Rules, condition) {
		if e := entityOf(cfg, name); e.Name != "" && !e.RowSecurity && e.Write+e.Update+e.UpdateCheck == "" {
			x.warn("WRITABLE_WITHOUT_RULE", subject.name,
				fmt.Sprintf("%s: entity %q has no rule for updates, so every row that a user sees is WRITABLE", subject, name),
				`give the entity a write or update condition, or write: "TRUE" if that is intended`)
		}
	}
}

// followUpdatePolicy returns the fix that makes a document follow the policies of its table.
func followUpdatePolicy(doc config.Document, t *survey.Table) string {
	if len(t.Def.Key) != 1 {
		return "repeat the UPDATE policy in row.write"
	}
	return fmt.Sprintf("set row.write to %s IN WRITABLE %s", survey.Quote(t.Def.Columns[t.Def.Key[0]].Name), survey.Quote(doc.Row.Entity))
}

func (x *examination) documentPastPolicy(subject declaration, doc config.Document, t *survey.Table) {
	if strings.EqualFold(strings.TrimSpace(doc.Row.Write), "true") && rlsplan.UpdatesFewerRows(t) {
		x.warn("DOCUMENT_PAST_POLICY", subject.name,
			fmt.Sprintf(`%s: with write: "TRUE", everybody who reads a row of %s edits its document, also if PostgreSQL lets fewer update it`, subject, t.Name),
			followUpdatePolicy(doc, t))
	}
}

// touchAsTidewire warns of triggers that would see no user because an editor may not touch the row.
func (x *examination) touchAsTidewire(subject declaration, doc config.Document, t *survey.Table, triggers string) {
	var fix string
	switch {
	case triggers == "":
		return
	case t.Columns[doc.Touch].Update&survey.SignedIn == 0:
		fix = fmt.Sprintf("grant UPDATE (%s) on %s to the role of signed-in users", survey.Quote(doc.Touch), t.SQL())
	case rlsplan.UpdatesFewerRows(t) && !slices.Contains(writableEntities(nil, doc.Row.Write), doc.Row.Entity):
		fix = followUpdatePolicy(doc, t)
	default:
		return
	}
	x.warn("DOCUMENT_TOUCH_WITHOUT_USER", subject.name,
		fmt.Sprintf("%s: if an editor may not update %s.%s, touch runs as Tidewire, and %s sees no user", subject, t.Name, doc.Touch, triggers),
		fix)
}
