package accesslint

import (
	"fmt"
	"slices"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/query/syntax"
	"github.com/tidewire/tidewire/internal/server/config"
)

// OptionalEquals finds the queries that are empty without an optional input, because their where
// demands a test such as parent_id = $parent. An ORM would select the rows with NULL instead.
func OptionalEquals(cfg config.Config) (found []finding.Finding) {
	for _, q := range cfg.Queries {
		where, _ := syntax.ParseCondition(q.Where) // The compiler reports an error.
		for _, input := range q.Input {
			if !input.Optional || input.List || isTestedForNull(where, input.Name) {
				continue
			}
			if column := equatedColumn(where, input.Name); column != "" {
				found = append(found, declaration{"query", q.Name}.warn(CodeSuspect,
					fmt.Sprintf("its where compares the optional input $%s by =, so the result is empty if that input is null or missing", input.Name),
					fmt.Sprintf("write %s IS NOT DISTINCT FROM $%s to select the rows with NULL, or ($%[2]s IS NULL OR %[1]s = $%[2]s) to select all rows", column, input.Name)))
			}
		}
	}
	return found
}

func isTestedForNull(where syntax.Expr, input string) bool {
	return slices.ContainsFunc(syntax.All[syntax.Test](where), func(t syntax.Test) bool { return t.Op == "null" && isParam(t.Left, input) })
}

// equatedColumn returns a column that every row must have equal to an input, or "".
func equatedColumn(e syntax.Expr, input string) string {
	switch e := syntax.Normalize(e, false).(type) {
	case syntax.Logical:
		for _, arg := range e.Args {
			if column := equatedColumn(arg, input); column != "" && e.Op == "and" {
				return column
			}
		}
	case syntax.Test:
		switch {
		case e.Op != "=" || e.Not || e.List:
		case isColumn(e.Left) && isParam(e.Args[0], input):
			return e.Left.Text
		case isColumn(e.Args[0]) && isParam(e.Left, input):
			return e.Args[0].Text
		}
	}
	return ""
}

func isParam(o syntax.Operand, name string) bool { return o.Kind == syntax.IsParam && o.Text == name }
