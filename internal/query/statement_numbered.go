package query

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// lexNumbered splits valid SQL for SQLite. It makes ?1 one token of the kind Param.
func lexNumbered(sql string) (s sqltext.Tokens) {
	for _, t := range sqltext.Significant(sql, sqltext.SQLite) {
		switch last := s.At(len(s) - 1); {
		case last.Is("?"):
			s[len(s)-1] = sqltext.Token{Kind: sqltext.Param, Pos: last.Pos, Raw: "?" + t.Raw, Text: t.Raw}
		case last.Is("=") && t.Is("="): // This is one equality.
		default:
			s = append(s, t)
		}
	}
	return s
}

// sqlOf returns the text of some tokens, without the comments between them.
func sqlOf(s sqltext.Tokens) string {
	var sql strings.Builder
	for i := range s {
		sql.WriteString(spaced(s, i))
	}
	return strings.TrimPrefix(sql.String(), " ")
}

// conditionStarts returns the indexes at which a whole comparison can begin. An assignment of SET
// looks like one, and is left out.
func conditionStarts(s sqltext.Tokens) (starts []int) {
	openers := strings.Fields("( = where and or not on when then else having select distinct by returning")
	depth, assigns := 0, false
	for i, t := range s {
		depth += bit(t.Is("(")) - bit(t.Is(")"))
		assigns = assigns || t.Is("set")
		isComma := t.Is(",") && (depth > 0 || !assigns)
		if isComma || t.IsAny(openers...) {
			starts = append(starts, i+1)
		}
	}
	return starts
}

// endsCondition reports whether the token at an index leaves the operand before it whole.
func endsCondition(s sqltext.Tokens, i int) bool {
	kind := s.At(i).Kind
	binds := kind == sqltext.Symbol || kind == sqltext.String || s.At(i).Is("collate")
	return i == len(s) || !binds || s.At(i).IsAny(")", ",", ";")
}

// operandAt returns the names, values, calls and arithmetic that begin at an index. It returns nil
// for anything else, such as a CASE.
func operandAt(s sqltext.Tokens, start int) sqltext.Tokens {
	for i := start; ; i++ {
		isValue := s.At(i).Kind != sqltext.Symbol && !s.At(i).IsAny("case", "not", "select", "null", "true", "false")
		if i >= len(s) || !isValue && !s[i].Is("(") {
			return nil
		}
		i += bit(isValue)
		for s.At(i).Is("(") {
			i = min(s.Closing(i)+1, len(s))
		}
		if !s.At(i).IsAny(".", "+", "-", "*", "/", "%", "||", "&", "|", "->", "->>") {
			return s[start:i]
		}
	}
}

// opBetween stands for BETWEEN among the [sqlOperators], since that is a conjunction.
const opBetween = opAnd

type sqlOperator struct {
	words     string
	op        op
	isNegated bool
}

// sqlOperators are SQLite's comparisons. Each comes before those that it begins with.
var sqlOperators = []sqlOperator{
	{"=", opEq, false},
	{"<>", opEq, true},
	{"!=", opEq, true},
	{"<", opLt, false},
	{"<=", opLe, false},
	{">", opGt, false},
	{">=", opGe, false},
	{"in", opIn, false},
	{"not in", opIn, true},
	{"between", opBetween, false},
	{"not between", opBetween, true},
	{"is not distinct from", opNotDistinct, false},
	{"is distinct from", opNotDistinct, true},
	{"is not", opNotDistinct, true},
	{"is", opNotDistinct, false},
}

// operatorAt returns the comparison at an index with the number of its tokens, or zero.
func operatorAt(s sqltext.Tokens, i int) (_ sqlOperator, size int) {
	for _, operator := range sqlOperators {
		if words := strings.Fields(operator.words); s.Spells(i, words...) {
			return operator, len(words)
		}
	}
	return sqlOperator{}, 0
}

// isDottedName reports whether an operand is a name, with or without a qualifier.
func isDottedName(s sqltext.Tokens) bool {
	return !slices.ContainsFunc(s, func(t sqltext.Token) bool {
		return !t.IsName() && !t.Is(".")
	})
}

// paramNumber returns the number of an operand that is only a parameter, or "".
func paramNumber(s sqltext.Tokens) string {
	for len(s) > 2 && s[0].Is("(") && s[len(s)-1].Is(")") {
		s = s[1 : len(s)-1]
	}
	if len(s) != 1 || s[0].Kind != sqltext.Param {
		return ""
	}
	return s[0].Text
}

// listedParams returns the parameters that are items of the list after IN, or that have its items
// as JSON.
func listedParams(s sqltext.Tokens) (params []string) {
	from := 2 + bit(s.At(2).Is("+"))
	switch {
	case s.At(1).Is("select") && s.Spells(from, "value", "from", "json_each"):
		return []string{paramNumber(s[from+3 : len(s)-1])}
	case s.At(1).IsAny("select", "with", "values"):
		return nil
	}
	for i := 1; i < len(s); i++ {
		item := operandAt(s, i)
		params = append(params, paramNumber(item))
		i += len(item)
		if !s.At(i).Is(",") {
			break
		}
	}
	return params
}
