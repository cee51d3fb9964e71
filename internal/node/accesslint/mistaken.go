package accesslint

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/db/timeformat"
	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/query/syntax"
	"github.com/tidewire/tidewire/internal/write/inputs"
)

// Mistaken finds the writes that their own rules always forbid, or that store an expression as
// text.
func Mistaken(cfg declared.All) (found []finding.Finding) {
	var writes []declared.Mutation
	for _, m := range cfg.Mutations { // An amount says nothing of the new value.
		m.Increment, m.Decrement = nil, nil
		m.Steps = slices.Clone(m.Steps)
		for i := range m.Steps {
			m.Steps[i].Increment, m.Steps[i].Decrement = nil, nil
		}
		writes = append(writes, m.PlainWrites()...)
	}
	for _, m := range writes {
		found = append(found, alwaysForbidden(cfg, m)...)
		found = append(found, storedExpressions(m)...)
	}
	return slices.Compact(found)
}

func storedExpressions(m declared.Mutation) (found []finding.Finding) {
	for _, values := range []map[string]any{m.Insert, m.Update} {
		for _, column := range slices.Sorted(maps.Keys(values)) {
			text, _ := values[column].(string)
			if fix := inputs.ExpressionFix(text); fix != "" {
				problem := fmt.Sprintf("column %s gets the text %q, because values are not SQL", column, text)
				found = append(found, mutationNamed(m.Name).warn(CodeStoredExpression, problem, fix))
			}
		}
	}
	return found
}

func alwaysForbidden(cfg declared.All, m declared.Mutation) (found []finding.Finding) {
	e := cfg.EntityNamed(m.Entity)
	values, visible, rule, own := m.Update, e.Visible, cmp.Or(e.UpdateCheck, e.Update, e.Write), "update_check"
	if len(m.Insert) > 0 {
		values, rule, own = m.Insert, cmp.Or(e.Insert, e.Write), "insert"
		if e.Insert != "" {
			visible = ""
		}
	}
	for _, column := range slices.Sorted(maps.Keys(values)) {
		c := constant{column: column, value: values[column], rules: cfg.Rules}
		failed, fix := "the rule for its new row", fmt.Sprintf("change the value, or allow it in the %s of entity %q", own, e.Name)
		switch {
		case !hasName(m.MayHide, column) && c.contradicts(visible):
			failed = "visible"
			if len(m.Insert) == 0 {
				fix = fmt.Sprintf("to let an update hide its row, add may_hide: [%s]", column)
			}
		case !c.contradicts(rule):
			continue
		}
		found = append(found, mutationNamed(m.Name).warn(CodeForbidden,
			fmt.Sprintf("it is always forbidden, because its value of %s fails %s", column, failed), fix))
	}
	return found
}

// constant is the declared value of a column. Types and collations are not known, so only clear
// cases count as contradictions.
type constant struct {
	column string
	value  any
	rules  []declared.Rule           // those that have not been entered, so that a cycle ends
	args   map[string]syntax.Operand // of the rule that has been entered last
}

// contradicts reports whether a rule fails for every row with the value.
func (c constant) contradicts(rule string) bool {
	if text, _ := c.value.(string); strings.HasPrefix(text, "$") && !timeformat.IsNow(text[1:]) {
		return false
	}
	e, err := syntax.ParseCondition(rule)
	return err == nil && c.fails(e, false)
}

// fails reports whether a condition, or its negation, is false or unknown.
func (c constant) fails(e syntax.Expr, negated bool) bool {
	switch e := e.(type) {
	case syntax.Logical:
		if e.Op == "not" {
			return c.fails(e.Args[0], !negated)
		}
		if (e.Op == "and") != negated {
			return slices.ContainsFunc(e.Args, func(arg syntax.Expr) bool { return c.fails(arg, negated) })
		}
		return !slices.ContainsFunc(e.Args, func(arg syntax.Expr) bool { return !c.fails(arg, negated) })
	case syntax.Test:
		if i := calledRule(c.rules, e); i >= 0 {
			return c.failsRule(i, c.substitute(e.Left.Call.Args...), e.Not != negated)
		}
		e.Left = c.substitute(e.Left)[0]
		e.Args = c.substitute(e.Args...)
		return e.Left.Kind == syntax.IsColumn && e.Left.Call == nil && strings.EqualFold(e.Left.Text, c.column) && c.failsTest(e, e.Not != negated)
	}
	return false
}

// failsRule is fails for the call of a named rule.
func (c constant) failsRule(i int, args []syntax.Operand, negated bool) bool {
	rule := c.rules[i]
	body, err := syntax.ParseCondition(rule.Where)
	if err != nil || len(args) != len(rule.Args) {
		return false
	}
	c.rules = slices.Concat(c.rules[:i], c.rules[i+1:])
	c.args = map[string]syntax.Operand{}
	for n, name := range rule.Args {
		c.args[name] = args[n]
	}
	return c.fails(body, negated)
}

// substitute returns operands with the arguments of a rule in place of its parameters.
func (c constant) substitute(operands ...syntax.Operand) []syntax.Operand {
	operands = slices.Clone(operands)
	for i, o := range operands {
		if arg, given := c.args[o.Text]; given && o.Kind == syntax.IsParam {
			operands[i] = arg
		}
	}
	return operands
}

// holdsAt has, for each comparison, the results of [cmp.Compare] with which it holds.
var holdsAt = map[string][]int{"=": {0}, "in": {0}, "<>": {-1, 1}, "<": {-1}, "<=": {-1, 0}, ">": {1}, ">=": {0, 1}}

func (c constant) failsTest(t syntax.Test, negated bool) bool {
	if t.Op == "" {
		t.Op = "<>"
		t.Args = []syntax.Operand{{Kind: syntax.IsFalse}}
	}
	switch {
	case t.Op == "null":
		return (c.value == nil) == negated
	case holdsAt[t.Op] == nil || t.List || t.Selects != nil:
		return false
	case c.value == nil:
		return true
	}
	holds := false
	for _, arg := range t.Args {
		order, known := c.compare(t.Op, arg)
		if !known {
			return false
		}
		holds = holds || slices.Contains(holdsAt[t.Op], order)
	}
	return holds == negated
}

// word matches the texts that cannot be other spellings of a number or a time.
var word = regexp.MustCompile(`^[a-z_]+$`)

func (c constant) compare(op string, literal syntax.Operand) (order int, known bool) {
	if text, isText := c.value.(string); isText {
		testsEquality := op == "=" || op == "<>" || op == "in"
		return cmp.Compare(text, literal.Text), testsEquality && literal.Kind == syntax.IsString && word.MatchString(text) && word.MatchString(literal.Text)
	}
	value := strings.NewReplacer("true", "1", "false", "0").Replace(fmt.Sprint(c.value))
	other := map[syntax.OperandKind]string{syntax.IsTrue: "1", syntax.IsFalse: "0", syntax.IsNumber: literal.Text}[literal.Kind]
	x, errValue := strconv.ParseFloat(value, 64)
	y, errOther := strconv.ParseFloat(other, 64)
	return cmp.Compare(x, y), errValue == nil && errOther == nil
}
