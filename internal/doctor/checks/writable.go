package checks

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/db/survey"
	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/query/syntax"
	"github.com/tidewire/tidewire/internal/rls/rlsplan"
	"github.com/tidewire/tidewire/internal/server/config"
)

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
func entityOf(cfg config.Config, name string) declared.Entity {
	if i := slices.IndexFunc(cfg.Entities, func(e declared.Entity) bool { return e.Name == name }); i >= 0 {
		return cfg.Entities[i]
	}
	return declared.Entity{}
}

// asksWritable reports whether a condition names an entity with IN WRITABLE.
func asksWritable(condition, entity string) bool {
	tree, _ := syntax.ParseCondition(condition) // the compiler reports an error
	return slices.ContainsFunc(syntax.All[syntax.FromItem](tree), func(item syntax.FromItem) bool {
		return item.Writable && item.Name.Text == entity
	})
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
	case rlsplan.UpdatesFewerRows(t) && !asksWritable(doc.Row.Write, doc.Row.Entity):
		fix = followUpdatePolicy(doc, t)
	default:
		return
	}
	x.warn("DOCUMENT_TOUCH_WITHOUT_USER", subject.name,
		fmt.Sprintf("%s: if an editor may not update %s.%s, touch runs as Tidewire, and %s sees no user", subject, t.Name, doc.Touch, triggers),
		fix)
}
