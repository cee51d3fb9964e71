package rlsplan

import (
	"maps"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// This file finds the origins of the variables of a PL/pgSQL function. It follows no paths: a
// variable has an origin only if one place gives it a value, since it is NULL before that. An
// argument keeps its origin only if nothing assigns to it or hides it.

// assignment is a place that gives a variable a value.
type assignment struct {
	name  string
	value span // empty if it is not an expression
}

var (
	noExpression    = span{0, -1}
	beforeStatement = strings.Fields("; begin then else loop >>")
	// bindingWords declare or set variables in ways that are not followed.
	bindingWords = strings.Fields("alias cursor diagnostics")
)

func beginsStatement(s sqltext.Tokens, i int) bool { return s.At(i - 1).IsAny(beforeStatement...) }

// variableAt returns the name or the $1 at a position, or "".
func variableAt(s sqltext.Tokens, i int) string {
	if s.At(i).Kind == sqltext.Param {
		return s.At(i).Raw
	}
	return nameAt(s, i)
}

// targetsAt reads a list of variables that are set, and returns the position behind it. Each part
// of a qualified name counts.
func targetsAt(s sqltext.Tokens, i int) (all []assignment, next int) {
	for ; variableAt(s, i) != ""; i += 2 {
		all = append(all, assignment{variableAt(s, i), noExpression})
		if !s.At(i+1).Is(",") && !s.At(i+1).Is(".") {
			return all, i + 1
		}
	}
	return all, i
}

// withoutInto removes each INTO clause, as PL/pgSQL does before it runs a statement.
func withoutInto(s sqltext.Tokens) (rest sqltext.Tokens, set []assignment) {
	for i := 0; i < len(s); {
		if !s.Has(i, "into") {
			rest = append(rest, s[i])
			i++
			continue
		}
		i++
		if s.At(i).Is("strict") {
			i++
		}
		var targets []assignment
		targets, i = targetsAt(s, i)
		set = append(set, targets...)
	}
	return rest, set
}

// assignedAt returns the expression after the :=, = or DEFAULT at a position.
func assignedAt(s sqltext.Tokens, i int) (value span, found bool) {
	switch {
	case s.At(i).Is(":"):
		i += 2
	case strings.HasPrefix(s.At(i).Raw, "="), s.At(i).Is("default"):
		i++
	default:
		return noExpression, false
	}
	if !s.At(i-1).Is("=") && !s.At(i-1).Is("default") { // The lexer has joined = with an operator.
		return noExpression, true
	}
	return span{i, findAny(s, span{i, len(s) - 1}, ";") - 1}, true
}

// assignmentsIn returns the declared variables with their families, and all places that set any.
func assignmentsIn(s sqltext.Tokens) (declared map[string]family, set []assignment) {
	declared = map[string]family{}
	declaring := false
	for i := range s {
		name := variableAt(s, i)
		switch {
		case s.Has(i, "declare", "begin"):
			declaring = s[i].Is("declare")
		case name == "":
		case declaring && s.At(i-1).IsAny(";", "declare"):
			start := i + 1
			if s.At(start).Is("constant") {
				start++
			}
			f, end := typeAt(s, start)
			value, initialized := assignedAt(s, end)
			if _, repeated := declared[name]; repeated || !initialized && !s.At(end).Is(";") {
				f = noFamily
			}
			declared[name] = f
			if initialized {
				set = append(set, assignment{name, value})
			}
		case !beginsStatement(s, i):
		case s.Has(i, "for", "foreach"):
			targets, _ := targetsAt(s, i+1)
			set = append(set, targets...)
		default:
			targets, end := targetsAt(s, i)
			value, assigns := assignedAt(s, end)
			if assigns && len(targets) == 1 {
				targets[0].value = value
			}
			if assigns {
				set = append(set, targets...)
			}
		}
	}
	return declared, set
}

// bindVariables removes the INTO clauses of a function's body, and notes its variables.
func (b *body) bindVariables() {
	var selected []assignment
	b.text, selected = withoutInto(b.text)
	declared, set := assignmentsIn(b.text)
	set = append(set, selected...)
	places := map[string]int{}
	b.variables = map[string]bool{}
	for _, a := range set {
		places[a.name]++
	}
	for _, name := range slices.Concat(b.function.Args, b.function.Outputs, slices.Collect(maps.Keys(declared)), slices.Collect(maps.Keys(places))) {
		b.variables[name] = name != ""
	}
	arguments := b.values
	b.values = map[string]origin{}
	if b.text.Mentions(bindingWords...) {
		return
	}
	for i, name := range b.function.Args {
		_, hidden := declared[name]
		if o := arguments[positional(i)]; !hidden && places[name]+places[positional(i)] == 0 {
			b.values[positional(i)] = o
			b.values[name] = arguments[name]
		}
	}
	for _, a := range set {
		isArgument := slices.Contains(b.function.Args, a.name) || slices.Contains(b.function.Outputs, a.name)
		if places[a.name] == 1 && !isArgument && a.value != noExpression {
			b.values[a.name] = b.originOf(a.value).as(declared[a.name])
		}
	}
}
