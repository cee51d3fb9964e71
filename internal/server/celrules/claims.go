package celrules

import (
	"slices"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"

	"github.com/tidewire/tidewire/internal/base/claims"
)

// ClaimsRead returns the top-level claims that expressions read, or nil if they may read any.
func ClaimsRead(expressions ...string) []string {
	names := []string{}
	for _, text := range expressions {
		if text == "" {
			continue
		}
		env, err := parserEnv()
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

// GuardClaims returns the keys of the claims that a mutation's guard reads, with [claims.All] if it
// may read any. The result is never nil.
func GuardClaims(env *cel.Env, text string) []string {
	keys := []string{}
	if word := strings.TrimSpace(text); word == "public" || word == "authenticated" {
		return keys
	}
	checked, issues := env.Compile(text)
	if issues.Err() != nil {
		return []string{claims.All}
	}
	for _, e := range ast.MatchDescendants(ast.NavigateAST(checked.NativeRep()), ast.KindMatcher(ast.IdentKind)) {
		if strings.TrimPrefix(e.AsIdent(), ".") != "actor" {
			continue
		}
		switch path := membersOf(e); {
		case len(path) > 0 && path[0] == "id":
		case len(path) > 1 && path[0] == "claims":
			keys = append(keys, claims.Key(path[1:]))
		default:
			keys = append(keys, claims.All)
		}
	}
	return keys
}

// membersOf returns the longest constant path that is read from e.
func membersOf(e ast.NavigableExpr) (path []string) {
	for {
		parent, name := memberOf(e)
		if name == "" {
			return path
		}
		path = append(path, name)
		e = parent
	}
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
