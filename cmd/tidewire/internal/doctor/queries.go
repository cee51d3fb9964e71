package doctor

import (
	"context"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/advise"
	"github.com/tidewire/tidewire/internal/db/rls"
	"github.com/tidewire/tidewire/live/query"
)

// plan prints how a query is kept up to date, what it reads, and what would make that cheaper.
func (d *doctor) plan(ctx context.Context, advisor *advise.Advisor, q *query.Query) {
	name := q.Definition.Name
	switch {
	case q.Definition.Derived(), q.Role != "":
		d.say("ok", "query %q: %s, %s", name, q.Class, q.Reason)
	case q.Class == query.Rerun:
		d.say("warn", "query %q is re-read on changes, not updated in memory: %s", name, q.Reason)
	default:
		d.say("ok", "query %q: %s, table %s", name, q.Class, q.Table.Name)
	}
	for _, line := range advise.Plan(q) {
		d.say("", "%s", line)
	}
	for _, n := range q.AllNested() {
		if n.Ambiguous {
			d.say("warn", "query %q: include %s: both tables have the column that by names, and no foreign key says which refers to the other; the parent's is used", name, n.Name)
			d.say("", "fix: write by: {related_column: parent_column}, or declare the foreign key")
		}
	}
	if strings.EqualFold(q.Definition.EntityVisible, rls.Closed) { // it reads no rows, so no index would help
		return
	}
	found, err := advisor.Check(ctx, q)
	if err != nil {
		d.say("?", "query %q: cannot check indexes: %v", name, err)
	}
	for _, f := range found {
		if slices.Contains(d.advised, f.Fix) {
			continue
		}
		d.advised = append(d.advised, f.Fix)
		d.say(map[bool]string{true: "warn", false: "hint"}[f.Urgent], "query %q: %s", name, f.Problem)
		d.say("", "fix: %s", f.Fix)
	}
}
