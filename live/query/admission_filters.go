package query

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/syntax"
	"github.com/tidewire/tidewire/live/row"
)

// A fixed filter is an operand of the outermost AND of a where that reads only the record, such as
// NOT done. It is the same for all users. A write compares a row that has left such a filter with
// what its user saw, so that an undo works, and asks an admission without the fixed filters.
//
// A test such as lane = $lane counts as one too, since it lacks the same rows for all users: those
// without a lane. That takes a shown column, and an input that no other kind of condition reads.

// recordType is that of the record which an admission is about.
type recordType struct {
	table  *row.Table
	entity string
}

// withoutFixedFilters rewrites the where of an admission.
func (c *compiler) withoutFixedFilters(where syntax.Expr) syntax.Expr {
	a := c.admission
	others := withoutOperands(where, len(a.Path), c.mayBeFixedFilter)
	isRestricted := func(input string) bool { return a.GuardReads(input) || slices.Contains(inputsIn(others), input) }
	return withoutOperands(where, len(a.Path), func(e syntax.Expr) bool {
		return c.mayBeFixedFilter(e) && !slices.ContainsFunc(inputsIn(e), isRestricted)
	})
}

// withoutOperands returns a copy of a condition with TRUE for some operands of its outermost AND.
// depth is the number of subqueries that [compiler.pathCondition] has put around the record, each
// as the last operand of an AND.
func withoutOperands(e syntax.Expr, depth int, drops func(syntax.Expr) bool) syntax.Expr {
	if and, isLogical := e.(syntax.Logical); isLogical && and.Op == "and" {
		and.Args = slices.Clone(and.Args)
		for i := range and.Args {
			if depth == 0 || i == len(and.Args)-1 {
				and.Args[i] = withoutOperands(and.Args[i], depth, drops)
			}
		}
		return and
	}
	if exists, isTest := e.(syntax.Test); isTest && depth > 0 {
		inner := *exists.Selects[0]
		inner.Where = withoutOperands(inner.Where, depth-1, drops)
		exists.Selects = []*syntax.Selection{&inner}
		return exists
	}
	if depth == 0 && drops(e) {
		return syntax.Test{Left: syntax.Operand{Kind: syntax.IsTrue}}
	}
	return e
}

func inputsIn(e syntax.Expr) (names []string) {
	for _, o := range syntax.All[syntax.Operand](e) {
		if o.Kind == syntax.IsParam && !o.IsNow() {
			names = append(names, o.Text)
		}
	}
	return names
}

func (c *compiler) mayBeFixedFilter(e syntax.Expr) bool {
	record := c.admission.record
	shown := c.catalog.Entities[record.entity].Shown(record.table)
	isHidden := func(o syntax.Operand) bool {
		i := findColumn(record.table, o)
		return isPlainColumn(o) && (i < 0 || !slices.Contains(shown, record.table.Columns[i].Name))
	}
	testsSecret := inputsIn(e) != nil && slices.ContainsFunc(syntax.All[syntax.Operand](e), isHidden)
	return !testsSecret && c.readsOnlyRecordAndInputs(e)
}

func (c *compiler) readsOnlyRecordAndInputs(e syntax.Expr) bool {
	readsTable := func(t syntax.Test) bool { return t.Selects != nil || t.Set != "" }
	readsMore := func(o syntax.Operand) bool {
		if o.Call != nil {
			_, isRule := c.catalog.Rules[o.Text]
			return isRule || o.Call.Scalar != nil
		}
		// Within an include, a qualified column may be one of the parent.
		return o.Kind == syntax.IsParam && !isClientInput(o.Text) || o.Table != "" && len(c.admission.Path) > 0
	}
	return !slices.ContainsFunc(syntax.All[syntax.Test](e), readsTable) && !slices.ContainsFunc(syntax.All[syntax.Operand](e), readsMore)
}
