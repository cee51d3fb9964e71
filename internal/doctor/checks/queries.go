package checks

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/db/dbschema"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/query/advise"
	"github.com/tidewire/tidewire/internal/rls"
)

const codeReread = "QUERY_REREAD"

func (x *examination) queries(ctx context.Context) {
	advisor := advise.New(x.db)
	unique := sync.OnceValue(func() uniqueKeys { return readUniqueKeys(ctx, x.db) })
	for _, q := range x.declared.Queries {
		x.attempt(fmt.Sprintf("query %q", q.Definition.Name), func() {
			x.plan(ctx, advisor, q, unique)
		})
	}
	x.responseNeeds(ctx, advisor)
}

// plan says how a query is kept up to date, what it reads, and what would make that cheaper.
func (x *examination) plan(ctx context.Context, advisor *advise.Advisor, q *query.Query, unique func() uniqueKeys) {
	name := q.Definition.Name
	if q.Definition.Derived() || q.Role != "" || q.Class == query.Rerun {
		x.planned("query %q: %s, %s", name, q.Class, q.Reason)
	} else {
		x.planned("query %q: %s, table %s", name, q.Class, q.Table.Name)
	}
	if x.probing.Verbose {
		for _, line := range advise.Plan(q) {
			x.detail("%s", line)
		}
		if choices := q.RereadChoices(); choices != nil {
			x.detail("re-run if it uses %s", strings.Join(choices, "; "))
		}
	}
	if strings.EqualFold(q.Definition.EntityVisible, rls.Closed) { // it reads no rows, so it costs nothing
		return
	}
	if q.Class == query.Rerun && !q.Definition.Derived() && q.Role == "" {
		x.hint(codeReread, name,
			fmt.Sprintf("query %q is re-read on changes, not updated in memory: %s", name, q.Reason),
			"if its table changes often, rewrite that part; see docs/reference/query-language.md")
	}
	found, err := advisor.Check(ctx, q)
	if err != nil {
		x.unknown(codeQueryUnchecked, name,
			fmt.Sprintf("query %q: cannot check indexes: %v", name, err),
			"check that the database is available and its schema matches the query")
	}
	isBounded := func(g query.Growth) bool { return unique().identify(g.Table, g.Pinned) || x.refersToParent(ctx, g) }
	x.found(advisor.Growth(q, isBounded)...)
	x.advise(name, found)
}

// refersToParent reports whether the link of a table holds keys of the table that leads to it. Its
// value then names one row and not a tenant, as with ancestors.page = pages.parent.
func (x *examination) refersToParent(ctx context.Context, g query.Growth) bool {
	if g.Parent == nil {
		return false
	}
	keys, _ := dbschema.In(ctx, x.db).ForeignKeys(ctx, g.Table.Identity()) // Without them, the hint stays.
	isUnlinked := func(column string) bool { return !slices.Contains(g.Linked, g.Table.Column(column)) }
	return slices.ContainsFunc(keys, func(fk sqlinfo.ForeignKey) bool {
		return fk.Target == g.Parent.Identity() && !slices.ContainsFunc(fk.Columns, isUnlinked)
	})
}

// advise reports the findings of a query whose fixes no earlier query has needed.
func (x *examination) advise(name string, found []finding.Finding) {
	for _, f := range found {
		if slices.Contains(x.advised, f.Fix) {
			continue
		}
		x.advised = append(x.advised, f.Fix)
		f.Subject = name
		f.Message = fmt.Sprintf("query %q: %s", name, f.Message)
		x.found(f)
	}
}
