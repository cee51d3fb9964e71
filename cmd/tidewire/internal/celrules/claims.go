package celrules

import (
	"slices"
	"strings"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
)

// ClaimsRead returns the top-level claims that expressions read, or nil if they may read any.
func ClaimsRead(expressions ...string) []string {
	names := []string{}
	for _, text := range expressions {
		if text == "" {
			continue
		}
		env, err := actorEnv()
		if err != nil {
			return nil
		}
		parsed, issues := env.Parse(text)
		if issues.Err() != nil {
			return nil
		}
		for _, e := range ast.MatchDescendants(ast.NavigateAST(parsed.NativeRep()), ast.KindMatcher(ast.IdentKind)) {
			if strings.TrimPrefix(e.AsIdent(), ".") != "actor" {
				continue
			}
			parent, name := memberOf(e)
			if name == "claims" {
				_, name = memberOf(parent)
			}
			if name == "" {
				return nil
			}
			names = append(names, name)
		}
	}
	return names
}

// memberOf returns the expression that reads a constant member of e, and that member's name. The
// name is empty if e is used in another way.
func memberOf(e ast.NavigableExpr) (parent ast.NavigableExpr, name string) {
	parent, ok := e.Parent()
	switch {
	case !ok:
	case parent.Kind() == ast.SelectKind:
		name = parent.AsSelect().FieldName()
	case slices.Contains([]string{operators.Index, operators.OptIndex, operators.OptSelect}, parent.AsCall().FunctionName()):
		if key := parent.AsCall().Args()[1]; key.Kind() == ast.LiteralKind {
			name, _ = key.AsLiteral().Value().(string)
		}
	}
	return parent, name
}
