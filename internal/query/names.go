package query

import (
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/query/syntax"
)

// Place says which parameters a condition can read, beside $actor and $now.
type Place uint8

const (
	// InAccessRule allows no others.
	InAccessRule Place = iota
	// InNamedRule allows the arguments of the rule.
	InNamedRule
	// InRequest allows inputs, and the values of steps.
	InRequest
)

// CheckNames checks as much of a condition as needs no database: its syntax, its parameters, and
// the entities, rules and sets that it names. part is the key of the condition, and args are those
// of a named rule. The error is a [*SyntaxError].
func (c Catalog) CheckNames(part, text string, place Place, args []string) error {
	tree, err := parseWhere(part, text)
	syntax.Inspect(tree, func(node any) bool {
		if err != nil {
			return false
		}
		if pos, problem := c.unknownName(node, place, args); problem != "" {
			err = &SyntaxError{part, pos + 1, problem}
		}
		return true
	})
	return err
}

// unknownName describes the name of a syntax node if it does not resolve.
func (c Catalog) unknownName(node any, place Place, args []string) (pos int, problem string) {
	switch n := node.(type) {
	case syntax.FromItem:
		if _, declared := c.Entities[n.Name.Text]; n.Visible && !declared {
			return n.Name.Pos, fmt.Sprintf("there is no entity %q", n.Name.Text)
		}
	case syntax.Test:
		if _, declared := c.Sets[n.Set]; n.Op == "set" && !declared {
			return n.Pos, fmt.Sprintf("set %s: it is not declared", n.Set)
		}
	case syntax.Operand:
		if n.Kind == syntax.IsParam {
			return n.Pos, unknownParam(n, place, args)
		}
		if _, declared := c.Rules[n.Text]; n.Call != nil && !declared && !isBuiltIn(n) {
			return n.Pos, unsupportedFunction(n)
		}
	}
	return 0, ""
}

func unknownParam(o syntax.Operand, place Place, args []string) (problem string) {
	scope, _, isPath := strings.Cut(o.Text, ".")
	switch {
	case o.IsNow(), strings.HasPrefix(o.Text, actorPrefix), slices.Contains(args, o.Text):
		return ""
	case place == InAccessRule:
		return fmt.Sprintf(inputInAccessRule, o.Text)
	case place == InNamedRule:
		return fmt.Sprintf(unknownArgument, o.Text)
	case isPath && scope != "step" && scope != "item":
		return misnamedParam
	}
	return ""
}

// These messages are the same with and without a database.
const (
	inputInAccessRule = "an access rule cannot read the input $%s, because clients choose their inputs: use $actor.id or $actor.CLAIM, or move the test to where"
	unknownArgument   = "$%s is neither an argument nor a claim of $actor"
	misnamedParam     = "a parameter is called $name or $actor.name"
)

// isBuiltIn reports whether a computed operand is anything but the call of a named rule.
func isBuiltIn(o syntax.Operand) bool {
	return syntax.IsOperator(o.Call.Name) || o.Function().Name != "" || slices.Contains([]string{"::", "array", "select"}, o.Call.Name)
}

// unsupportedFunction says what to write in place of a call that conditions do not have.
func unsupportedFunction(o syntax.Operand) string {
	switch o.Call.Name {
	case "to_tsquery":
		return "to_tsquery fails on what users type: use search(column, $text) or websearch_to_tsquery"
	case "now", "datetime", "unixepoch":
		return fmt.Sprintf("function %q is not supported: write $now", o.Call.Name)
	}
	return fmt.Sprintf("function %q is not supported: use a declared rule, or %s", o.Text, functionNames())
}
