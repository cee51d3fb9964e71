package query

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// numberedText is a part of valid SQL for SQLite, in which ?1 is one token of the kind Param.
type numberedText []sqltext.Token

func lexNumbered(sql string) (s numberedText) {
	for _, t := range sqltext.Significant(sql, sqltext.SQLite) {
		switch last := s.at(len(s) - 1); {
		case last.Is("?"):
			s[len(s)-1] = sqltext.Token{Kind: sqltext.Param, Pos: last.Pos, Raw: "?" + t.Raw, Text: t.Raw}
		case last.Is("=") && t.Is("="): // This is one equality.
		default:
			s = append(s, t)
		}
	}
	return s
}

func (s numberedText) at(i int) sqltext.Token {
	if i < 0 || i >= len(s) {
		return sqltext.Token{}
	}
	return s[i]
}

// isAt reports whether the token at an index is one of some keywords and symbols.
func (s numberedText) isAt(i int, words string) bool {
	return slices.ContainsFunc(strings.Fields(words), s.at(i).Is)
}

// continues reports whether the tokens from an index on are a sequence of keywords and symbols.
func (s numberedText) continues(i int, words ...string) bool {
	for n, word := range words {
		if !s.at(i + n).Is(word) {
			return false
		}
	}
	return true
}

func (s numberedText) has(word string) bool {
	return slices.ContainsFunc(s, func(t sqltext.Token) bool { return t.Is(word) })
}

func (s numberedText) String() string {
	var sql strings.Builder
	for i, t := range s {
		if i > 0 && t.Pos > s[i-1].End() {
			sql.WriteByte(' ')
		}
		sql.WriteString(t.Raw)
	}
	return sql.String()
}

// conditionStarts returns the indexes at which a whole comparison can begin. An assignment of SET
// looks like one, and is left out.
func (s numberedText) conditionStarts() (starts []int) {
	const openers = "( = where and or not on when then else having select distinct by returning"
	depth, assigns := 0, false
	for i, t := range s {
		depth += bit(t.Is("(")) - bit(t.Is(")"))
		assigns = assigns || t.Is("set")
		isComma := t.Is(",") && (depth > 0 || !assigns)
		if isComma || s.isAt(i, openers) {
			starts = append(starts, i+1)
		}
	}
	return starts
}

// endsCondition reports whether the token at an index leaves the operand before it whole.
func (s numberedText) endsCondition(i int) bool {
	kind := s.at(i).Kind
	binds := kind == sqltext.Symbol || kind == sqltext.String || s.at(i).Is("collate")
	return i == len(s) || !binds || s.isAt(i, ") , ;")
}

// operand returns the names, values, calls and arithmetic that begin at an index. It returns nil
// for anything else, such as a CASE.
func (s numberedText) operand(start int) numberedText {
	for i := start; ; i++ {
		isValue := s.at(i).Kind != sqltext.Symbol && !s.isAt(i, "case not select null true false")
		if i >= len(s) || !isValue && !s[i].Is("(") {
			return nil
		}
		i += bit(isValue)
		for depth := 0; i < len(s) && (depth > 0 || s[i].Is("(")); i++ {
			depth += bit(s[i].Is("(")) - bit(s[i].Is(")"))
		}
		if !s.isAt(i, ". + - * / % || & | -> ->>") {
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

// operator returns the comparison at an index with the number of its tokens, or zero.
func (s numberedText) operator(i int) (_ sqlOperator, size int) {
	for _, operator := range sqlOperators {
		if words := strings.Fields(operator.words); s.continues(i, words...) {
			return operator, len(words)
		}
	}
	return sqlOperator{}, 0
}

// isName reports whether an operand is a name, with or without a qualifier.
func (s numberedText) isName() bool {
	return !slices.ContainsFunc(s, func(t sqltext.Token) bool {
		return t.Kind != sqltext.Word && t.Kind != sqltext.QuotedName && !t.Is(".")
	})
}

// param returns the number of an operand that is only a parameter, or "".
func (s numberedText) param() string {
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
func (s numberedText) listedParams() (params []string) {
	from := 2 + bit(s.at(2).Is("+"))
	switch {
	case s.at(1).Is("select") && s.continues(from, "value", "from", "json_each"):
		return []string{s[from+3 : len(s)-1].param()}
	case s.isAt(1, "select with values"):
		return nil
	}
	for i := 1; i < len(s); i++ {
		item := s.operand(i)
		params = append(params, item.param())
		i += len(item)
		if !s.at(i).Is(",") {
			break
		}
	}
	return params
}
