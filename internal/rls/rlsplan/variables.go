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

func (s text) beginsStatement(i int) bool { return isAny(s.at(i-1), beforeStatement) }

// variable returns the name or the $1 at a position, or "".
func (s text) variable(i int) string {
	if s.at(i).Kind == sqltext.Param {
		return s.at(i).Raw
	}
	return s.name(i)
}

// targets reads a list of variables that are set, and returns the position behind it. Each part of
// a qualified name counts.
func (s text) targets(i int) (all []assignment, next int) {
	for ; s.variable(i) != ""; i += 2 {
		all = append(all, assignment{s.variable(i), noExpression})
		if !s.at(i+1).Is(",") && !s.at(i+1).Is(".") {
			return all, i + 1
		}
	}
	return all, i
}

// withoutInto removes each INTO clause, as PL/pgSQL does before it runs a statement.
func (s text) withoutInto() (rest text, set []assignment) {
	for i := 0; i < len(s); {
		if !s.isKeyword(i, "into") {
			rest = append(rest, s[i])
			i++
			continue
		}
		i++
		if s.at(i).Is("strict") {
			i++
		}
		var targets []assignment
		targets, i = s.targets(i)
		set = append(set, targets...)
	}
	return rest, set
}

// assignedAt returns the expression after the :=, = or DEFAULT at a position.
func (s text) assignedAt(i int) (value span, found bool) {
	switch {
	case s.at(i).Is(":"):
		i += 2
	case strings.HasPrefix(s.at(i).Raw, "="), s.at(i).Is("default"):
		i++
	default:
		return noExpression, false
	}
	if !s.at(i-1).Is("=") && !s.at(i-1).Is("default") { // The lexer has joined = with an operator.
		return noExpression, true
	}
	return span{i, s.find(span{i, len(s) - 1}, func(i int) bool { return s[i].Is(";") }) - 1}, true
}

// assignments returns the declared variables with their families, and all places that set any.
func (s text) assignments() (declared map[string]family, set []assignment) {
	declared = map[string]family{}
	declaring := false
	for i := range s {
		name := s.variable(i)
		switch {
		case s.isKeyword(i, "declare", "begin"):
			declaring = s[i].Is("declare")
		case name == "":
		case declaring && isAny(s.at(i-1), []string{";", "declare"}):
			start := i + 1
			if s.at(start).Is("constant") {
				start++
			}
			f, end := s.typeAt(start)
			value, initialized := s.assignedAt(end)
			if _, repeated := declared[name]; repeated || !initialized && !s.at(end).Is(";") {
				f = noFamily
			}
			declared[name] = f
			if initialized {
				set = append(set, assignment{name, value})
			}
		case !s.beginsStatement(i):
		case s.isKeyword(i, "for", "foreach"):
			targets, _ := s.targets(i + 1)
			set = append(set, targets...)
		default:
			targets, end := s.targets(i)
			value, assigns := s.assignedAt(end)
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
	b.text, selected = b.withoutInto()
	declared, set := b.assignments()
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
	if slices.ContainsFunc(b.text, func(t sqltext.Token) bool { return isAny(t, bindingWords) }) {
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
