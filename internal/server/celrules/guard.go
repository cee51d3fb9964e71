// Package celrules compiles access rules written in CEL: guards, which authorize an action, and
// policies, which filter rows.
package celrules

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"sync"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/ext"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/node/access"
)

const (
	// guardCost bounds the evaluation of one guard or policy, in the units of CEL: about one for
	// each operation and ten characters.
	guardCost = 100_000
	// guardBytes bounds an expression.
	guardBytes = 8 << 10
	// actorType is the name of Actor in CEL.
	actorType = "tidewire.Actor"
)

// Actor is what a guard or a policy sees of the client's actor. It is exported only for CEL.
type Actor struct {
	ID     string         `cel:"id"`
	Claims map[string]any `cel:"claims"`
}

// actorEnv returns the CEL environment that guards and policies share.
func actorEnv(more ...cel.EnvOption) (*cel.Env, error) {
	return cel.NewEnv(append([]cel.EnvOption{
		ext.NativeTypes(reflect.TypeFor[Actor](), ext.ParseStructTags(true), types.NativeTypeAlias(actorType)),
		cel.Variable("actor", cel.ObjectType(actorType)),
		cel.OptionalTypes(),
		ext.Strings(),
		cel.CrossTypeNumericComparisons(true),
		cel.ParserExpressionSizeLimit(guardBytes),
	}, more...)...)
}

// parserEnv returns one environment for all expressions that are only parsed. Making one takes much
// longer than parsing a guard.
var parserEnv = sync.OnceValues(func() (*cel.Env, error) { return actorEnv() })

// GuardEnv returns the CEL environment of guards.
func GuardEnv() (*cel.Env, error) {
	return actorEnv(
		cel.Variable("action", cel.StringType),
		cel.Variable("channel", cel.StringType),
		cel.Variable("params", cel.MapType(cel.StringType, cel.StringType)),
	)
}

// NewGuard compiles the guard of a declaration, which is asked about the actions.
func NewGuard(env *cel.Env, pattern, text string, actions []node.Action) (node.Guard, error) {
	switch strings.TrimSpace(text) {
	case "public":
		return node.Public, nil
	case "false":
		return access.Closed, nil
	case "authenticated":
		return explained(node.Authenticated, text, []string{"actor", "id"}), nil
	case "readonly":
		if !slices.Contains(actions, node.ActionPublish) {
			return nil, errors.New("readonly does not apply here: want public or an expression")
		}
		return explained(node.ReadOnly, text, []string{"action"}), nil
	}
	env, compiled, err := compileGuard(env, pattern, text, actions)
	if err != nil {
		return nil, err
	}
	return guardOf(env, compiled, text)
}

// compileGuard checks an expression. It also returns the environment that evaluates it.
func compileGuard(env *cel.Env, pattern, text string, actions []node.Action) (*cel.Env, *cel.Ast, error) {
	if slices.Contains(actions, node.ActionQuery) {
		var err error
		if env, err = env.Extend(cel.Variable("input", cel.MapType(cel.StringType, cel.DynType))); err != nil {
			return nil, nil, err
		}
	}
	compiled, issues := env.Compile(text)
	if err := issues.Err(); err != nil {
		return nil, nil, errors.New(issueText(issues))
	}
	if out := compiled.OutputType(); !out.IsExactType(cel.BoolType) {
		return nil, nil, fmt.Errorf("the expression gives %s, want bool", out)
	}
	return env, compiled, checkWords(compiled, pattern, actions)
}

func guardOf(env *cel.Env, compiled *cel.Ast, text string, options ...cel.ProgramOption) (node.Guard, error) {
	program, err := env.Program(compiled, append(options, cel.CostLimit(guardCost), cel.InterruptCheckFrequency(100))...)
	if err != nil {
		return nil, err
	}
	guard := func(ctx context.Context, a node.Access) error { return decide(ctx, program, a) }
	return explained(guard, text, operandPaths(nil, ast.NavigateAST(compiled.NativeRep()))...), nil
}

// missing is how CEL's error for a missing key of a map begins.
const missing = "no such key"

// decide evaluates a guard. False is a denial. A missing claim is a denial too, so that a new token
// without the claim withdraws what the claim had allowed. Any other error means that the guard
// could not decide.
func decide(ctx context.Context, program cel.Program, a node.Access) error {
	claims, params := a.Actor.Claims, a.Params
	if claims == nil {
		claims = map[string]any{}
	}
	if params == nil {
		params = map[string]string{}
	}
	out, _, err := program.ContextEval(ctx, map[string]any{
		"actor":   Actor{ID: a.Actor.ID, Claims: claims},
		"action":  string(a.Action),
		"channel": a.Channel,
		"params":  params,
		"input": func() any {
			if len(a.Input) == 0 {
				return map[string]any{}
			}
			input, err := auth.ParseClaims(a.Input)
			if err != nil {
				return types.NewErr("%s: the input is malformed", missing)
			}
			return input
		},
	})
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err != nil && strings.Contains(err.Error(), missing):
		return fmt.Errorf("guard: %w: %w", node.ErrDenied, err)
	case err != nil:
		return fmt.Errorf("guard: %w", err)
	case out == types.True:
		return nil
	case out == types.False:
		return node.ErrDenied
	}
	return fmt.Errorf("guard: the expression gave %v, want a bool", out.Type())
}

// issueText writes the errors of an expression with their positions.
func issueText(issues *cel.Issues) string {
	var texts []string
	for _, e := range issues.Errors() {
		texts = append(texts, fmt.Sprintf("line %d, column %d: %s", e.Location.Line(), e.Location.Column()+1, e.Message))
	}
	return strings.Join(texts, "; ")
}

// The actions about which each kind of guard is asked.
var (
	ChannelActions  = []node.Action{node.ActionSubscribe, node.ActionPublish, node.ActionPresence}
	ObjectActions   = []node.Action{node.ActionSubscribe, node.ActionPublish}
	QueryActions    = []node.Action{node.ActionQuery}
	MutationActions = []node.Action{node.ActionMutate}
)

// checkWords refuses words that mean nothing where the guard stands. After a typing error,
// action != "publsh" would allow everything, and a parameter that the pattern does not have would
// make the guard deny for every name.
func checkWords(compiled *cel.Ast, pattern string, actions []node.Action) error {
	names := access.NewRules[int]("pattern", slog.New(slog.DiscardHandler))
	_ = names.Declare(pattern, 0) // the node refuses a wrong pattern
	params := paramsOf(pattern)
	var errs []error
	for _, w := range words(compiled) {
		_, _, matches := names.Match(w.text)
		switch {
		case w.of == "action" && !slices.Contains(actions, node.Action(w.text)):
			errs = append(errs, fmt.Errorf("%q is not an action here: want %s", w.text, strings.Trim(fmt.Sprint(actions), "[]")))
		case w.of == "params" && !slices.Contains(params, w.text):
			errs = append(errs, fmt.Errorf("params.%s: the pattern has no {%s}", w.text, w.text))
		case w.of == "channel" && !matches:
			errs = append(errs, fmt.Errorf("%q: the pattern matches no such name", w.text))
		}
	}
	return errors.Join(errs...)
}

func paramsOf(pattern string) (names []string) {
	for segment := range strings.SplitSeq(pattern, ".") {
		if _, name, ok := strings.Cut(segment, "{"); ok {
			names = append(names, strings.TrimSuffix(name, "}"))
		}
	}
	return names
}

// word is a text with which an expression compares a variable, or that it reads from one.
type word struct{ of, text string }

// words returns the words of an expression: those of action == "x", action in ["x"], params.x,
// params["x"] and the like.
func words(compiled *cel.Ast) (found []word) {
	comparisons := []string{operators.Equals, operators.NotEquals, operators.In, operators.Index, operators.OptIndex, operators.OptSelect}
	ast.PostOrderVisit(compiled.NativeRep().Expr(), ast.NewExprVisitor(func(e ast.Expr) {
		switch e.Kind() {
		case ast.SelectKind:
			if of := e.AsSelect().Operand(); of.Kind() == ast.IdentKind {
				found = append(found, word{of.AsIdent(), e.AsSelect().FieldName()})
			}
		case ast.CallKind:
			if !slices.Contains(comparisons, e.AsCall().FunctionName()) {
				return
			}
			variable, texts := "", []string(nil)
			for _, arg := range e.AsCall().Args() {
				if arg.Kind() == ast.IdentKind {
					variable = arg.AsIdent()
				}
				texts = append(texts, literals(arg)...)
			}
			for _, text := range texts {
				found = append(found, word{variable, text})
			}
		}
	}))
	return found
}

// literals returns the text of a literal, or those of a list.
func literals(e ast.Expr) (texts []string) {
	switch e.Kind() {
	case ast.LiteralKind:
		if text, ok := e.AsLiteral().Value().(string); ok {
			texts = append(texts, text)
		}
	case ast.ListKind:
		for _, element := range e.AsList().Elements() {
			texts = append(texts, literals(element)...)
		}
	}
	return texts
}
