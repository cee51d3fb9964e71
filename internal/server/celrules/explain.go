package celrules

import (
	"context"
	"slices"
	"strings"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/base/claims"
	"github.com/tidewire/tidewire/internal/base/rejection"
	"github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/wire"
)

// explained adds the rule and the values at paths to a guard's errors.
func explained(guard node.Guard, rule string, paths ...[]string) node.Guard {
	return func(ctx context.Context, a node.Access) error {
		if err := guard(ctx, a); err != nil {
			return &access.Decision{Err: err, Rule: strings.TrimSpace(rule), Operands: operands(a, paths)}
		}
		return nil
	}
}

func operands(a node.Access, paths [][]string) (all []access.Operand) {
	params := map[string]any{}
	for name, value := range a.Params {
		params[name] = value
	}
	variables := map[string]any{
		"actor":  map[string]any{"id": a.Actor.ID, "claims": a.Actor.Claims},
		"action": a.Action, "channel": a.Channel, "params": params,
	}
	for _, path := range paths {
		if path[0] == "input" && variables["input"] == nil {
			variables["input"], _ = auth.ParseClaims(a.Input) // malformed input has no members
		}
		value, found := claims.Lookup(variables, path)
		o := access.Operand{Name: claims.FormatPath(path), Missing: !found}
		if text, err := wire.Marshal(value); found && err == nil {
			o = rejection.NewOperand(o.Name, text)
		}
		all = append(all, o)
	}
	return all
}

// operandPaths appends the longest constant paths into variables that an expression reads.
func operandPaths(paths [][]string, e ast.NavigableExpr) [][]string {
	path := constantPath(e)
	if path == nil {
		for _, child := range e.Children() {
			paths = operandPaths(paths, child)
		}
	} else if !slices.ContainsFunc(paths, func(p []string) bool { return slices.Equal(p, path) }) {
		paths = append(paths, path)
	}
	return paths
}

// constantPath returns the path of a.b, a.?b or a["b"], and nil for other expressions.
func constantPath(e ast.Expr) []string {
	var parent []string
	var field string
	switch e.Kind() {
	case ast.IdentKind:
		if slices.Contains([]string{"actor", "action", "channel", "params", "input"}, e.AsIdent()) {
			return []string{e.AsIdent()}
		}
	case ast.SelectKind:
		parent, field = constantPath(e.AsSelect().Operand()), e.AsSelect().FieldName()
	case ast.CallKind:
		switch call := e.AsCall(); call.FunctionName() {
		case operators.Index, operators.OptIndex, operators.OptSelect:
			if keys := literals(call.Args()[1]); len(keys) == 1 {
				parent, field = constantPath(call.Args()[0]), keys[0]
			}
		}
	}
	if parent == nil {
		return nil
	}
	return append(parent, field)
}
