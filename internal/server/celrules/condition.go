package celrules

import (
	"errors"
	"fmt"
	"slices"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/types"
)

// Condition is an expression over an actor alone, which a token must meet to be accepted. It may be
// used concurrently.
type Condition struct {
	program cel.Program
	names   []string // the fields and string literals of the expression
}

// NewCondition compiles a condition.
func NewCondition(text string) (*Condition, error) {
	env, err := actorEnv()
	if err != nil {
		return nil, err
	}
	compiled, issues := env.Compile(text)
	if issues.Err() != nil {
		return nil, errors.New(issueText(issues))
	}
	if out := compiled.OutputType(); !out.IsExactType(cel.BoolType) {
		return nil, fmt.Errorf("the expression gives %s, want bool", out)
	}
	c := &Condition{}
	if c.program, err = env.Program(compiled, cel.CostLimit(guardCost)); err != nil {
		return nil, err
	}
	ast.PostOrderVisit(compiled.NativeRep().Expr(), ast.NewExprVisitor(func(e ast.Expr) {
		if e.Kind() == ast.SelectKind {
			c.names = append(c.names, e.AsSelect().FieldName())
		}
		c.names = append(c.names, literals(e)...)
	}))
	return c, nil
}

// Check returns nil if the condition is true. Its errors never quote a claim, as CEL's own may.
func (c *Condition) Check(actor Actor) error {
	out, _, err := c.program.Eval(map[string]any{"actor": actor})
	switch {
	case err != nil:
		return errors.New("cannot be evaluated: a claim is missing, too large or of another type")
	case out != types.True:
		return errors.New("is false")
	}
	return nil
}

// Mentions reports whether the expression has a field or a key with one of the names.
func (c *Condition) Mentions(names ...string) bool {
	return slices.ContainsFunc(c.names, func(name string) bool { return slices.Contains(names, name) })
}
