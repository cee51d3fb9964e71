package query

import (
	"errors"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/live/row"
)

// sqlToken is a token of SQL that only the database parses.
type sqlToken struct {
	token
	raw string // as written, after a space if white space or a comment precedes it
}

type sqlText []sqlToken

// at returns the end token for an index out of range.
func (s sqlText) at(i int) token {
	if i < 0 || i >= len(s) {
		return token{}
	}
	return s[i].token
}

func (t token) isName() bool { return t.kind == tokWord || t.kind == tokQuoted }

func (t token) names(name string) bool { return t.isName() && strings.EqualFold(t.text, name) }

// lexStatement splits one statement with balanced parentheses, which is therefore safe to nest.
func lexStatement(s string, engine row.Engine) (out sqlText, err error) {
	defer catch(&err)
	p := &parser{part: "sql"}
	if len(s) > maxText || !row.Valid(s) {
		p.fail(0, "a statement is valid text of at most %d bytes", maxText)
	}
	tokens, err := sqltext.Lex(s, sqltext.DialectOf(engine))
	if invalid, ok := errors.AsType[*sqltext.Error](err); ok {
		p.fail(invalid.Pos, "%v", invalid)
	}
	tokens = slices.DeleteFunc(tokens, func(t sqltext.Token) bool { return t.Kind == sqltext.Comment })
	if last := len(tokens) - 1; last >= 0 && tokens[last].Is(";") {
		tokens = tokens[:last]
	}
	end := 0
	for _, t := range tokens {
		if engine == row.SQLite && slices.ContainsFunc([]string{"?", ":", "@", "#"}, t.Is) {
			p.fail(t.Pos, "a parameter is $name or $actor.name, and a cast is CAST(value AS type)")
		}
		next := sqlToken{p.tokenOf(t), t.Raw}
		if t.Pos > end {
			next.raw = " " + t.Raw
		}
		end = t.End()
		p.depth += bit(t.Is("(")) - bit(t.Is(")"))
		if p.depth < 0 || t.Is(";") {
			p.fail(t.Pos, "unexpected %s: expected a single SELECT", next)
		}
		out = append(out, next)
	}
	if p.depth > 0 {
		p.fail(len(s), "expected )")
	}
	return out, nil
}

// unqualify removes the schema from each mention of a relation.
func (s sqlText) unqualify(name row.Name) sqlText {
	for i := 0; i < len(s); i++ {
		if s[i].names(name.Schema) && s.at(i+1).is(".") && s.at(i+2).names(name.Table) {
			s = slices.Delete(s, i, i+2)
			s[i].raw = " " + s[i].raw
		}
	}
	return s
}

// producer returns the function f in "f(…) AS column" or "(SELECT f(…) …) AS column", in the
// outermost select list. It is empty for anything else.
func (s sqlText) producer(column string) string {
	depth, open := 0, 0
	for i, t := range s {
		if t.is("(") && depth == 0 {
			open = i
		}
		if depth += bit(t.is("(")) - bit(t.is(")")); depth > 0 || !t.is(")") || !s.at(i+1).is("as") || !s.at(i+2).names(column) {
			continue
		}
		first, function := open-1, open-1
		if s.at(open+1).is("select") && s.at(open+3).is("(") {
			first, function = open, open+2
		}
		if before := s.at(first - 1); before.is(",") || before.is("select") {
			return strings.ToLower(s.at(function).text)
		}
	}
	return ""
}

// compared returns the columns of a table that the text equates with a parameter or, if there are
// none, with another table's column. It goes by names, so it serves advice only.
func (s sqlText) compared(t *row.Table) []int {
	aliases := []string{t.Table}
	for i := range s {
		if s[i].names(t.Table) {
			aliases = append(aliases, s.at(i+1+bit(s.at(i+1).is("as"))).text)
		}
	}
	var byParam, byJoin []int
	for i := range s {
		col, qualified := findColumn(t, operand{text: s[i].text, bare: true}), s.at(i-1).is(".")
		if col < 0 || !s[i].isName() || qualified && !slices.ContainsFunc(aliases, s.at(i-2).names) {
			continue
		}
		before, after := i-1-2*bit(qualified), i+1
		switch left, right := s.at(before).is("="), s.at(after).is("=") || s.at(after).is("in"); {
		case left && s.at(before-1).kind == tokParam, right && s.at(after+1).kind == tokParam:
			byParam = append(byParam, col)
		case left && s.at(before-2).is("."), right && s.at(after+2).is("."):
			byJoin = append(byJoin, col)
		}
	}
	if byParam != nil {
		return byParam
	}
	return byJoin
}
