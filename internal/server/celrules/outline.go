package celrules

import (
	"fmt"
	"slices"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"

	"github.com/tidewire/tidewire/internal/base/claims"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// Outline returns the structure of a policy in the tokens of an SQL condition, for the linter. It
// keeps AND, OR, names and constants, and writes any other operation as "?" before its operands.
// It returns nil for an expression that is empty or invalid.
func Outline(text string) []string {
	env, err := parserEnv()
	if err != nil {
		return nil
	}
	parsed, issues := env.Parse(text)
	if issues.Err() != nil {
		return nil
	}
	return outline(ast.NavigateAST(parsed.NativeRep()))
}

func outline(e ast.NavigableExpr) []string {
	if path := constantPath(e); len(path) > 1 && path[0] == "actor" {
		return []string{"$actor." + claims.FormatPath(path[1:])}
	}
	children := e.Children()
	tokens := []string{"?"}
	switch e.Kind() {
	case ast.IdentKind:
		return []string{e.AsIdent()}
	case ast.LiteralKind:
		if text, ok := e.AsLiteral().Value().(string); ok {
			return []string{sqltext.Quote(text)} // it may name a column, as in row["org"]
		}
		return []string{fmt.Sprint(e.AsLiteral().Value())}
	case ast.SelectKind:
		tokens = append(tokens, e.AsSelect().FieldName())
	case ast.CallKind:
		keyword := map[string]string{operators.LogicalAnd: "AND", operators.LogicalOr: "OR"}[e.AsCall().FunctionName()]
		if keyword != "" {
			return slices.Concat([]string{"("}, outline(children[0]), []string{keyword}, outline(children[1]), []string{")"})
		}
	}
	for _, child := range children {
		tokens = append(tokens, outline(child)...)
	}
	return tokens
}
