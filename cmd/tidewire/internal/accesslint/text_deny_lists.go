package accesslint

import (
	"fmt"
	"slices"

	"github.com/tidewire/tidewire/cmd/tidewire/internal/config"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/syntax"
	"github.com/tidewire/tidewire/internal/finding"
	"github.com/tidewire/tidewire/live/row"
)

// TextDenyLists names each text column in which an access rule looks for a reason to deny, as in
// $actor.email NOT IN (SELECT email FROM bans). It is meant for a database whose own comparisons
// ignore case. Those of Tidewire do not, so a ban of Bob@example.com lets bob@example.com in.
// table returns nil if there is no table of that name.
func TextDenyLists(cfg config.Config, table func(name string) *row.Table) (found []finding.Finding) {
	w := &keyWalk{cfg: cfg, schema: Schema{Table: table, ForeignKeys: func(row.Name) []sqlinfo.ForeignKey { return nil }}}
	reported := map[tableColumn]bool{{}: true}
	w.onDenial = func(c tableColumn) {
		if reported[c] || !slices.Contains(accessRules(cfg), w.place.SQL) {
			return
		}
		reported[c] = true
		if t := w.tables[c.table]; t.Columns[t.Column(c.name)].Type.Kind == row.Text {
			found = append(found, declaration{w.place.Kind, w.place.Name}.warn(CodeTextDenyList,
				fmt.Sprintf("its %s denies access by the text of %s, which Tidewire compares exactly, so a value that differs in case is not denied", w.place.Key, c),
				"if people type these values, apply lower() to both sides of the comparison"))
		}
	}
	w.walkConditions()
	return found
}

// noteDenial passes the columns of an equality within a negated subquery to onDenial. A comparison
// with a literal only narrows the list.
func (w *keyWalk) noteDenial(t syntax.Test, in keyScope) {
	if w.onDenial == nil || !in.negated || in.depth == 0 || t.Op != "=" || t.Not {
		return
	}
	if t.Left.Kind != syntax.IsString && t.Args[0].Kind != syntax.IsString {
		w.onDenial(in.resolve(t.Left))
		w.onDenial(in.resolve(t.Args[0]))
	}
}
