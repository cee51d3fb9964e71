package checks

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/tidewire/tidewire/cmd/tidewire/internal/accesslint"
	"github.com/tidewire/tidewire/cmd/tidewire/internal/config"
	"github.com/tidewire/tidewire/internal/db/exposure"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/internal/db/syntax"
	"github.com/tidewire/tidewire/live/query"
	"github.com/tidewire/tidewire/live/row"
)

// responses warns where the server cannot tell what the user of a mutation can query.
func (x *examination) responses(ctx context.Context) {
	var updated []string
	for _, m := range x.declared.Mutations {
		if m.Write == nil {
			continue
		}
		untraced, err := exposure.ResponderOf(m.Write).Untraced(ctx, x.declared.Exposure)
		if err != nil && !slices.Contains(x.failing, m.Name) {
			x.unknown(accesslint.CodeReturning, m.Name, fmt.Sprintf("mutation %q: cannot check what it returns: %v", m.Name, err),
				"check that the database is available and its schema matches the mutation")
		}
		x.untracedReturning(ctx, m.Mutation, untraced)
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

func (x *examination) untracedReturning(ctx context.Context, m config.Mutation, untraced exposure.Untraced) {
	if names := x.restricted(ctx, m, untraced.Omitted); names != "" {
		x.warn(accesslint.CodeReturning, m.Name,
			fmt.Sprintf("mutation %q: it returns %s without the row's key, so only users who can query all rows get that", m.Name, names),
			"select the primary key beside it in each subquery")
	}
	assumed := map[string][]sqltx.Column{}
	for _, c := range untraced.Assumed {
		assumed[c.Name] = append(assumed[c.Name], c)
	}
	for _, value := range slices.Sorted(maps.Keys(assumed)) {
		if names := x.restricted(ctx, m, assumed[value]); names != "" {
			x.warn(accesslint.CodeReturning, m.Name,
				fmt.Sprintf("mutation %q: the origin of %q is unknown, so only users who can query %s of all rows get it", m.Name, value, names),
				"name the columns of subqueries with AS, and read tables instead of deeply nested views")
		}
	}
	if names := x.restricted(ctx, m, untraced.Sent); names != "" {
		x.warn(accesslint.CodeReturning, m.Name,
			fmt.Sprintf("mutation %q: every caller gets its expression or view over %s, whatever the queries show them", m.Name, names),
			"unless that is intended, return plain columns of the table, which the server filters, or make the view that they come from select the table's key")
	}
}

// restricted lists the columns that some callers of a mutation cannot query of some rows.
func (x *examination) restricted(ctx context.Context, m config.Mutation, columns []sqltx.Column) string {
	var names []string
	for _, c := range columns {
		table, _ := x.db.Table(ctx, c.Table) // Without it, rows with NULL do not count.
		if !c.Key && !accesslint.AlwaysReturnedBySQL(x.cfg, m, c.Table.Table, c.Origin, table) {
			names = append(names, c.Table.Table+"."+c.Origin)
		}
	}
	slices.Sort(names)
	return strings.Join(slices.Compact(names), ", ")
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
		return !slices.Contains(q.Table.Key, c) && !accesslint.AlwaysReturned(others, config.Mutation{}, def.Entity, q.Table.Columns[c].Name, nil)
	})
	if !addsColumns {
		return
	}
	entity := x.cfg.Entities[slices.IndexFunc(x.cfg.Entities, func(e config.Entity) bool { return e.Name == def.Entity })]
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
