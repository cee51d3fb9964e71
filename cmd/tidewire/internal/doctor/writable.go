package doctor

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
func (d *doctor) writeGuards(ctx context.Context, db feed.Database, cfg config.Config) {
	for _, g := range cfg.RowGuards() {
		d.writableWithoutRule(cfg, fmt.Sprintf("%s[%d] %q", g.List, g.Index, g.Pattern), g.Row.Write)
	}
	for _, m := range cfg.Mutations {
		d.writableWithoutRule(cfg, fmt.Sprintf("mutation %q", m.Name), m.Require)
	}
	secured := func(doc config.Document) bool { return entityOf(cfg, doc.Row.Entity).RowSecurity }
	policies, ok := feed.As[sqlrole.Database](db)
	if !ok || !slices.ContainsFunc(cfg.Documents, secured) {
		return
	}
	roles := sqlrole.Config(cfg.Postgres.RowSecurity).WithDefaults()
	found, err := policies.PolicyCatalog().Survey(ctx, roles.Role, roles.AnonymousRole)
	if err != nil {
		d.failDatabase(err)
		return
	}
	for i, doc := range cfg.Documents {
		t := found.Find(row.ParseName(row.PostgreSQL, entityOf(cfg, doc.Row.Entity).From))
		if !secured(doc) || doc.Row.Write == "" || t == nil || t.Def == nil {
			continue
		}
		subject := fmt.Sprintf("documents[%d] %q", i, doc.Pattern)
		d.documentPastPolicy(subject, doc, t)
		if doc.Touch != "" {
			d.touchAsTidewire(subject, doc, t, rlsplan.TriggersReadingCaller(found, roles, t, doc.Touch))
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

func (d *doctor) writableWithoutRule(cfg config.Config, subject, condition string) {
	for _, name := range writableEntities(cfg.Rules, condition) {
		if e := entityOf(cfg, name); e.Name != "" && !e.RowSecurity && e.Write+e.Update+e.UpdateCheck == "" {
			d.say("warn", "%s: entity %q has no rule for updates, so every row that a user sees is WRITABLE", subject, name)
			d.say("", `fix: give the entity a write or update condition, or write: "TRUE" if that is intended`)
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

func (d *doctor) documentPastPolicy(subject string, doc config.Document, t *survey.Table) {
	if strings.EqualFold(strings.TrimSpace(doc.Row.Write), "true") && rlsplan.UpdatesFewerRows(t) {
		d.say("warn", `%s: with write: "TRUE", everybody who reads a row of %s edits its document, also if PostgreSQL lets fewer update it`, subject, t.Name)
		d.say("", "fix: %s", followUpdatePolicy(doc, t))
	}
}

// touchAsTidewire warns of triggers that would see no user because an editor may not touch the row.
func (d *doctor) touchAsTidewire(subject string, doc config.Document, t *survey.Table, triggers string) {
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
	d.say("warn", "%s: if an editor may not update %s.%s, touch runs as Tidewire, and %s sees no user", subject, t.Name, doc.Touch, triggers)
	d.say("", "fix: %s", fix)
}
