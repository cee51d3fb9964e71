package checks

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/tidewire/tidewire/internal/db/advise"
	"github.com/tidewire/tidewire/internal/db/offered"
	"github.com/tidewire/tidewire/internal/db/rls"
	"github.com/tidewire/tidewire/internal/finding"
	"github.com/tidewire/tidewire/live/query"
	"github.com/tidewire/tidewire/live/row"
)

const codeReread = "QUERY_REREAD"

func (x *examination) queries(ctx context.Context) {
	advisor := advise.New(x.db)
	unique := sync.OnceValue(func() uniqueKeys { return readUniqueKeys(ctx, x.db) })
	for _, q := range x.declared.Plans {
		x.attempt(fmt.Sprintf("query %q", q.Definition.Name), func() {
			x.timeInputs(q)
			x.assumedInterval(x.cfg, q)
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
		if choices := offered.By(q).Rereads(); choices != nil {
			x.detail("re-run if it uses %s", strings.Join(choices, "; "))
		}
	}
	for _, n := range q.AllNested() {
		if n.Ambiguous {
			x.warn("INCLUDE_WITHOUT_FOREIGN_KEY", name,
				fmt.Sprintf("query %q: include %s: both tables have the column that by names, and no foreign key says which refers to the other; the parent's is used", name, n.Name),
				"write by: {related_column: parent_column}, or declare the foreign key")
		}
	}
	if strings.EqualFold(q.Definition.EntityVisible, rls.Closed) { // it reads no rows, so it costs nothing
		return
	}
	if q.Class == query.Rerun && !q.Definition.Derived() && q.Role == "" {
		x.warn(codeReread, name,
			fmt.Sprintf("query %q is re-read on changes, not updated in memory: %s", name, q.Reason),
			"if its table changes often, rewrite that part; see docs/reference/query-language.md")
	}
	found, err := advisor.Check(ctx, q)
	if err != nil {
		x.unknown(codeQueryUnchecked, name,
			fmt.Sprintf("query %q: cannot check indexes: %v", name, err),
			"check that the database is available and its schema matches the query")
	}
	x.found(advisor.Growth(q, func(t *row.Table, columns []int) bool { return unique().identify(t, columns) })...)
	x.advise(name, found)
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
