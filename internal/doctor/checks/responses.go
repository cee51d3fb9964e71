package checks

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/node/accesslint"
	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// responses warns of inputs that look like secrets, but that responses do not treat as such.
func (x *examination) responses(ctx context.Context) {
	var updated []string
	for _, m := range x.declared.Mutations {
		if m.Write == nil {
			continue
		}
		for _, w := range m.PlainWrites() {
			if w.Update != nil {
				updated = append(updated, w.Entity)
			}
		}
	}
	unique := sync.OnceValue(func() uniqueKeys { return readUniqueKeys(ctx, x.db) })
	for _, q := range x.declared.Queries {
		if !q.Definition.Derived() && slices.Contains(updated, q.Definition.Entity) {
			x.uniqueInputs(q, unique)
		}
	}
}

// uniqueInputs warns of a query that finds rows by a value which may be meant as a secret.
func (x *examination) uniqueInputs(q *query.Query, unique func() uniqueKeys) {
	def := q.Definition
	others := x.cfg
	others.Queries = slices.Clone(others.Queries)
	for i := range others.Queries {
		if others.Queries[i].Name == def.Name {
			others.Queries[i].Where = "FALSE"
		}
	}
	addsColumns := slices.ContainsFunc(q.Columns, func(c int) bool {
		return !slices.Contains(q.Table.Key, c) && !accesslint.AlwaysReturned(others.Declared(), declared.Mutation{}, def.Entity, q.Table.Columns[c].Name, nil)
	})
	if !addsColumns {
		return
	}
	entity := x.cfg.Entities[slices.IndexFunc(x.cfg.Entities, func(e declared.Entity) bool { return e.Name == def.Entity })]
	shown, _ := entity.Shown(q.Table) // The entity has been declared.
	for _, name := range columnsEqualToInputs(def.Where) {
		i := slices.IndexFunc(q.Table.Columns, func(c row.Column) bool { return strings.EqualFold(c.Name, name) })
		if i < 0 || slices.Contains(q.Table.Key, i) {
			continue
		}
		name = q.Table.Columns[i].Name
		if (shown == nil || slices.Contains(shown, name)) && unique().has(q.Table, name) {
			x.warn(accesslint.CodeUniqueInput, def.Name,
				fmt.Sprintf("query %q: updates of entity %q return its columns also to users who do not know a row's %s", def.Name, def.Entity, name),
				fmt.Sprintf("if %s is a secret, add it to the entity's hide", name))
		}
	}
}

func columnsEqualToInputs(where string) (columns []string) {
	parsed, _ := syntax.ParseCondition(where) // An empty condition has no tests.
	for _, t := range syntax.All[syntax.Test](parsed) {
		if t.Op != "=" && t.Op != "in" || len(t.Args) != 1 {
			continue
		}
		for _, sides := range [][2]syntax.Operand{{t.Left, t.Args[0]}, {t.Args[0], t.Left}} {
			if sides[0].Kind == syntax.IsColumn && sides[1].Kind == syntax.IsParam && !strings.HasPrefix(sides[1].Text, "actor.") {
				columns = append(columns, sides[0].Text)
			}
		}
	}
	return columns
}

func comparableName(engine row.Engine, name row.Name) row.Name {
	if sqldialect.Of(engine).FoldsNames {
		return row.Name{Table: strings.ToLower(name.Table)}
	}
	return name
}
