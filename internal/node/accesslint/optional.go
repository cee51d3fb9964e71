package accesslint

import (
	"fmt"
	"slices"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// OptionalEquals finds the queries that are empty without an optional input, because their where
// demands a test such as parent_id = $parent. An ORM would select the rows with NULL instead.
func OptionalEquals(cfg declared.All) (found []finding.Finding) {
	for _, q := range cfg.Queries {
		where, _ := syntax.ParseCondition(q.Where) // The compiler reports an error.
		for _, input := range q.Input {
			if !input.Optional || input.List || isTestedForNull(where, input.Name) {
				continue
			}
			if columns := equatedColumns(where, input.Name); len(columns) > 0 {
				found = append(found, declaration{"query", q.Name}.warn(CodeSuspect,
					fmt.Sprintf("its where compares the optional input $%s by =, so the result is empty if that input is null or missing", input.Name),
					fmt.Sprintf("write %s IS NOT DISTINCT FROM $%s to select the rows with NULL, or ($%[2]s IS NULL OR %[1]s = $%[2]s) to select all rows", columns[0], input.Name)))
			}
		}
	}
	return found
}

func isTestedForNull(where syntax.Expr, input string) bool {
	return slices.ContainsFunc(syntax.All[syntax.Test](where), func(t syntax.Test) bool { return t.Op == "null" && isParam(t.Left, input) })
}

// equatedColumns returns the columns that every row must have equal to a parameter.
func equatedColumns(e syntax.Expr, param string) (columns []string) {
	switch e := syntax.Normalize(e, false).(type) {
	case syntax.Logical:
		if e.Op != "and" {
			return nil
		}
		for _, arg := range e.Args {
			columns = append(columns, equatedColumns(arg, param)...)
		}
	case syntax.Test:
		if e.Op != "=" || e.Not || e.List {
			return nil
		}
		left, right := withoutCast(e.Left), withoutCast(e.Args[0])
		if isColumn(left) && isParam(right, param) {
			return []string{left.Text}
		}
		if isColumn(right) && isParam(left, param) {
			return []string{right.Text}
		}
	}
	return columns
}

func withoutCast(o syntax.Operand) syntax.Operand {
	if o.Calls("::") {
		return o.Call.Args[0]
	}
	return o
}

func isParam(o syntax.Operand, name string) bool { return o.Kind == syntax.IsParam && o.Text == name }
