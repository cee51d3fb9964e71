package celrules

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
	"cel.dev/cel-go/interpreter"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
)

// A guard sees an input as the client has spelled it, but a query takes 7, "7" and "007" for the
// same integer. A client could therefore evade a deny list such as input.id != 7. So the guard is
// evaluated a second time, with an equality that compares by the type of the input. It has to be
// true both times, which means that the second evaluation never grants access.

// NewQueryGuard compiles the guard of a query from an expression that reads its inputs.
func NewQueryGuard(env *cel.Env, name, text string, inputs []query.InputParam) (node.Guard, error) {
	env, compiled, err := compileGuard(env, name, text, QueryActions)
	if err != nil {
		return nil, err
	}
	asSpelled, err := guardOf(env, compiled, text)
	if err != nil {
		return nil, err
	}
	finder := comparisonFinder{inputs: inputs, typesOf: map[int64][]row.Type{}}
	finder.visit(ast.NavigateAST(compiled.NativeRep()), nil)
	byValue, err := guardOf(env, compiled, text, cel.CustomDecoratorV2(finder.decorate))
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context, a node.Access) error {
		if err := asSpelled(ctx, a); err != nil {
			return err
		}
		return byValue(ctx, a)
	}, nil
}

// comparisonFinder finds the uses of ==, != and in whose operands depend on inputs.
type comparisonFinder struct {
	inputs  []query.InputParam
	typesOf map[int64][]row.Type // of those inputs, by the id of the comparison
}

// visit returns the positions of the inputs on which an expression depends. variables has them for
// the variables of the macros around it, such as the i of input.ids.all(i, i != 7).
func (f comparisonFinder) visit(e ast.NavigableExpr, variables map[string][]int) (used []int) {
	if path := constantPath(e); len(path) > 0 && path[0] == "input" {
		for i, input := range f.inputs {
			if len(path) == 1 || path[1] == input.Name {
				used = append(used, i)
			}
		}
		return used
	}
	if e.Kind() == ast.IdentKind {
		return variables[e.AsIdent()]
	}
	for _, child := range e.Children() {
		used = append(used, f.visit(child, variables)...)
		// A macro's variables get their values from its range and its initial value, which are its
		// first children.
		if e.Kind() == ast.ComprehensionKind && child.ID() == e.AsComprehension().AccuInit().ID() {
			variables = withVariablesOf(e.AsComprehension(), variables, slices.Clone(used))
		}
	}
	slices.Sort(used)
	used = slices.Compact(used)
	if isEquality(e) {
		for _, i := range used {
			f.typesOf[e.ID()] = append(f.typesOf[e.ID()], f.inputs[i].Type)
		}
	}
	return used
}

func withVariablesOf(macro ast.ComprehensionExpr, outer map[string][]int, used []int) map[string][]int {
	variables := map[string][]int{}
	maps.Copy(variables, outer)
	variables[macro.IterVar()] = used
	variables[macro.AccuVar()] = used
	return variables
}

func isEquality(e ast.Expr) bool {
	equalities := []string{operators.Equals, operators.NotEquals, operators.In}
	return e.Kind() == ast.CallKind && slices.Contains(equalities, e.AsCall().FunctionName())
}

func (f comparisonFinder) decorate(step interpreter.InterpretableV2) (interpreter.InterpretableV2, error) {
	call, isCall := step.(interpreter.InterpretableCall)
	if !isCall || f.typesOf[step.ID()] == nil {
		return step, nil
	}
	return &typedComparison{InterpretableCall: call, inputTypes: f.typesOf[step.ID()]}, nil
}

// typedComparison is a comparison that also takes two spellings of one value for equal.
type typedComparison struct {
	interpreter.InterpretableCall
	inputTypes []row.Type
}

func (c *typedComparison) Eval(variables interpreter.Activation) ref.Val {
	return interpreter.EvalActivation(variables, c.Exec)
}

// Exec makes the plain comparison first, which reports errors and counts toward the cost limit.
func (c *typedComparison) Exec(frame *interpreter.ExecutionFrame) ref.Val {
	ifUnequal := types.Bool(c.Function() == operators.NotEquals)
	plain := c.InterpretableCall.Exec(frame)
	if result, isBool := plain.(types.Bool); !isBool || result != ifUnequal {
		return plain
	}
	left := c.Args()[0].Exec(frame)
	right := c.Args()[1].Exec(frame)
	candidates := []ref.Val{right}
	if c.Function() == operators.In {
		candidates = elementsOf(right)
	}
	for _, t := range c.inputTypes {
		value, isValid := valueOfType(t, left)
		isSame := func(candidate ref.Val) bool {
			other, ok := valueOfType(t, candidate)
			return ok && other == value
		}
		if isValid && slices.ContainsFunc(candidates, isSame) {
			return !ifUnequal
		}
	}
	return plain
}

// elementsOf returns the elements of a list, or the keys of a map.
func elementsOf(container ref.Val) (elements []ref.Val) {
	iterable, ok := container.(traits.Iterable)
	if !ok {
		return nil
	}
	for it := iterable.Iterator(); it.HasNext() == types.True; {
		elements = append(elements, it.Next())
	}
	return elements
}

// valueOfType returns the one value that stands for all spellings of an input of a type.
func valueOfType(t row.Type, spelled ref.Val) (_ row.Value, ok bool) {
	if optional, isOptional := spelled.(*types.Optional); isOptional && optional.HasValue() {
		spelled = optional.GetValue()
	}
	switch spelled.(type) {
	case types.Bool, types.Int, types.Uint, types.Double, types.String:
	case traits.Mapper: // SQLite also takes forms such as {"$text": "a"}.
	default:
		return row.Value{}, false
	}
	text, err := json.Marshal(spelled.Value())
	if err != nil {
		return row.Value{}, false
	}
	v, err := row.ParseJSON(t, text)
	if err != nil {
		return row.Value{}, false
	}
	isText := v.Kind() == row.Text || v.Kind() == row.Opaque
	switch {
	case isText && t.Affinity.Number():
		v = asSQLiteNumber(v)
	case isText && t.Equatable() != nil:
		// Only the database knows this equality. The usual such type is citext, which ignores case.
		return row.TextValue(strings.ToLower(v.Text())), true
	}
	return row.Canonical(v, t.Collation), true
}

// asSQLiteNumber converts a text as SQLite does before it compares it with a numeric column.
func asSQLiteNumber(text row.Value) row.Value {
	for _, kind := range []row.Kind{row.Int, row.Float} {
		if number, err := row.ParseText(row.Type{Kind: kind}, strings.TrimSpace(text.Text())); err == nil {
			return number
		}
	}
	return text
}
