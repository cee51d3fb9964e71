package lineage

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// The names of a subquery's columns become the members of its JSON rows, by which those are
// filtered. So a name has to be the one that the database gives, or "" if that is unknown.

// laterTypeWords continue the name of a type. PostgreSQL takes them as labels only after AS.
var laterTypeWords = strings.Fields("precision varying character char array year month day hour minute second to")

// cutLabel returns the expression of an item, and its label or the zero token.
func (s *Statement) cutLabel(item tokens) (value tokens, label sqltext.Token) {
	switch {
	case item.at(len(item)-2).Is("as") && !item.at(len(item)-3).Is("."):
		return item[:len(item)-2], item.last()
	case s.endsWithBareLabel(item):
		return item[:len(item)-1], item.last()
	}
	return item, sqltext.Token{}
}

func (s *Statement) endsWithBareLabel(item tokens) bool {
	last := item.last()
	switch {
	case len(item) < 2, !isName(last), isAny(last, "end", "isnull", "notnull"):
		return false
	case s.dialect == sqltext.PostgreSQL && isAny(last, laterTypeWords...):
		return false
	case last.Is("zone") && isAny(item.at(len(item)-3), "with", "without"):
		return false
	}
	return item.endsOperand(len(item) - 2)
}

// defaultName takes an item without a label, whose subqueries are parsed.
func (s *Statement) defaultName(value tokens) string {
	if s.dialect == sqltext.PostgreSQL {
		name, _ := s.nameInPostgres(value)
		return name
	}
	column := value.withoutParentheses().before("collate").withoutParentheses()
	if _, name, rest := column.cutName(); isName(name) && len(rest) == 0 {
		return s.nameOf(name)
	}
	return s.fold(s.textOf(value))
}

const unnamedInPostgres = "?column?"

// nameInPostgres also reports whether the name is a fallback, which a cast or a CASE replaces.
func (s *Statement) nameInPostgres(value tokens) (name string, isFallback bool) {
	if len(value) == 0 || isOperation(value) {
		return unnamedInPostgres, true
	}
	rest := afterOperand(value)
	name, isFallback = s.nameOfOperand(value[:len(value)-len(rest)])
	for rest.beginWith("[") {
		rest = rest[1:].after("]")
	}
	switch {
	case len(value) == 2 && value[1].Kind == sqltext.String:
		return s.nameOfType(value[0]), true
	case len(withoutCasts(rest)) > 0:
		return "", false
	case isFallback && rest.at(len(rest)-2).Is("::"):
		return s.nameOfType(rest.last()), true
	case isFallback && rest.contain("::"):
		return "", true
	}
	return name, isFallback
}

// nameOfType knows some types whose names PostgreSQL keeps. It renames others, as int to int4.
func (s *Statement) nameOfType(t sqltext.Token) string {
	if isAny(t, "text", "uuid", "numeric", "json", "jsonb", "interval", "date", "time", "timestamp", "timestamptz") {
		return s.nameOf(t)
	}
	return ""
}

func (s *Statement) nameOfOperand(operand tokens) (name string, isFallback bool) {
	inside, rest := operand.skipAny("cast").cutParentheses()
	switch {
	case operand.beginWith("case"):
		branches := operand[1:max(len(operand)-1, 1)]
		name, isFallback = s.nameInPostgres(branches.skip(branches.firstOperator("else") + 1))
		if isFallback {
			return "case", true
		}
		return name, false
	case operand.beginWith("cast"):
		name, isFallback = s.nameInPostgres(inside.before("as"))
		if isFallback {
			return "", true
		}
		return name, false
	case operand.beginWith("trim", "treat") && operand.at(1).Is("("), operand.beginWith("true", "false"):
		return "", false
	case isName(operand[0]) && !operand.beginWith("null"):
		_, last, _ := operand.cutName()
		return s.nameOf(last), false
	case rest.beginWith("."):
		return s.nameOf(rest.at(1)), false
	case isScalar(inside):
		if inner := s.blocks[inside[0].Pos]; inner != nil {
			return inner.outputs[0].name, false
		}
		return "", false
	case len(inside.split(",")) > 1:
		return "row", false
	}
	return s.nameInPostgres(inside)
}

func isOperation(value tokens) bool {
	operators := slices.Concat(testOperators, []string{"similar"})
	for _, t := range value {
		if t.Kind == sqltext.Symbol && !isAny(t, ".", "::", "(", "[") && !slices.Contains(operators, t.Text) {
			operators = append(operators, t.Text)
		}
	}
	return value.operators(operators...) != nil
}
