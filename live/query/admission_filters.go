package query

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/syntax"
)

// A fixed filter is an operand of the outermost AND of a where that reads only the record, such as
// NOT done. It is the same for all users. A write compares a row that has left such a filter with
// what its user saw, so that an undo works, and asks an admission without the fixed filters.

// withoutFixedFilters rewrites the where of an admission. depth is the number of subqueries that
// [compiler.pathCondition] has put around the record, each as the last operand of an AND.
func (c *compiler) withoutFixedFilters(e syntax.Expr, depth int) syntax.Expr {
	if depth == 0 && c.readsOnlyRecord(e) {
		return syntax.Test{Left: syntax.Operand{Kind: syntax.IsTrue}}
	}
	switch e := e.(type) {
	case syntax.Logical:
		for i := range e.Args {
			if e.Op == "and" && (depth == 0 || i == len(e.Args)-1) {
				e.Args[i] = c.withoutFixedFilters(e.Args[i], depth)
			}
		}
	case syntax.Test:
		if depth > 0 {
			e.Selects[0].Where = c.withoutFixedFilters(e.Selects[0].Where, depth-1)
		}
	}
	return e
}

func (c *compiler) readsOnlyRecord(e syntax.Expr) bool {
	readsTable := func(t syntax.Test) bool { return t.Selects != nil || t.Set != "" }
	readsMore := func(o syntax.Operand) bool {
		if o.Call != nil {
			_, isRule := c.catalog.Rules[o.Text]
			return isRule || o.Call.Scalar != nil
		}
		// Within an include, a qualified column may be one of the parent.
		return o.Kind == syntax.IsParam && !o.IsNow() || o.Table != "" && len(c.admission.Path) > 0
	}
	return !slices.ContainsFunc(syntax.All[syntax.Test](e), readsTable) && !slices.ContainsFunc(syntax.All[syntax.Operand](e), readsMore)
}
