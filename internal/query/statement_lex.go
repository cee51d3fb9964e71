package query

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// sqlToken is a token of SQL that only the database parses.
type sqlToken struct {
	syntax.Token
	raw string // as written, after a space if white space or a comment precedes it
}

type sqlText []sqlToken

// at returns the end token for an index out of range.
func (s sqlText) at(i int) syntax.Token {
	if i < 0 || i >= len(s) {
		return syntax.Token{}
	}
	return s[i].Token
}

// lexStatement splits one statement with balanced parentheses, which is therefore safe to nest.
func lexStatement(s string, engine row.Engine) (out sqlText, err error) {
	defer catch(&err)
	fail := func(pos int, format string, args ...any) {
		panic(&SyntaxError{"sql", pos + 1, fmt.Sprintf(format, args...)})
	}
	if len(s) > syntax.MaxText || !row.Valid(s) {
		fail(0, "a statement is valid text of at most %d bytes", syntax.MaxText)
	}
	tokens, err := sqltext.Lex(s, sqltext.DialectOf(engine))
	if invalid, ok := errors.AsType[*sqltext.Error](err); ok {
		fail(invalid.Pos, "%v", invalid)
	}
	tokens = slices.DeleteFunc(tokens, func(t sqltext.Token) bool { return t.Kind == sqltext.Comment })
	if last := len(tokens) - 1; last >= 0 && tokens[last].Is(";") {
		tokens = tokens[:last]
	}
	end, depth := 0, 0
	for _, t := range tokens {
		if slices.ContainsFunc(sqldialect.Of(engine).OwnParams, t.Is) {
			fail(t.Pos, "a parameter is $name or $actor.name, and a cast is CAST(value AS type)")
		}
		token, err := syntax.TokenOf(t)
		if err != nil {
			return nil, inPart("sql", err)
		}
		next := sqlToken{token, t.Raw}
		if t.Pos > end {
			next.raw = " " + t.Raw
		}
		end = t.End()
		depth += bit(t.Is("(")) - bit(t.Is(")"))
		if depth < 0 || t.Is(";") {
			fail(t.Pos, "unexpected %s: expected a single SELECT", next)
		}
		out = append(out, next)
	}
	if depth > 0 {
		fail(len(s), "expected )")
	}
	return out, nil
}

// unqualify removes the schema from each mention of a relation.
func (s sqlText) unqualify(name row.Name) sqlText {
	for i := 0; i < len(s); i++ {
		if s[i].Names(name.Schema) && s.at(i+1).Is(".") && s.at(i+2).Names(name.Table) {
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
		if t.Is("(") && depth == 0 {
			open = i
		}
		if depth += bit(t.Is("(")) - bit(t.Is(")")); depth > 0 || !t.Is(")") || !s.at(i+1).Is("as") || !s.at(i+2).Names(column) {
			continue
		}
		first, function := open-1, open-1
		if s.at(open+1).Is("select") && s.at(open+3).Is("(") {
			first, function = open, open+2
		}
		if before := s.at(first - 1); before.Is(",") || before.Is("select") {
			return strings.ToLower(s.at(function).Text)
		}
	}
	return ""
}

// compared returns the columns of a table that the text equates with a parameter or, if there are
// none, with another table's column. It goes by names, so it serves advice only.
func (s sqlText) compared(t *row.Table) []int {
	var byParam, byJoin []int
	for _, m := range s.mentions(t) {
		col, before, after := m.column, m.before, m.after
		switch left, right := s.at(before).Is("="), s.at(after).Is("=") || s.at(after).Is("in"); {
		case left && s.at(before-1).Kind == syntax.TokenParam, right && s.at(after+1).Kind == syntax.TokenParam:
			byParam = append(byParam, col)
		case left && s.at(before-2).Is("."), right && s.at(after+2).Is("."):
			byJoin = append(byJoin, col)
		}
	}
	if byParam != nil {
		return byParam
	}
	return byJoin
}

// mention is a name in a text that may be a column of a table.
type mention struct {
	column        int
	before, after int // the tokens around the name and its qualifier
}

func (s sqlText) mentions(t *row.Table) (all []mention) {
	aliases := []string{t.Table}
	for i := range s {
		if s[i].Names(t.Table) {
			aliases = append(aliases, s.at(i+1+bit(s.at(i+1).Is("as"))).Text)
		}
	}
	for i := range s {
		column, qualified := findColumn(t, syntax.Operand{Text: s[i].Text, Bare: true}), s.at(i-1).Is(".")
		if column >= 0 && s[i].IsName() && (!qualified || slices.ContainsFunc(aliases, s.at(i-2).Names)) {
			all = append(all, mention{column: column, before: i - 1 - 2*bit(qualified), after: i + 1})
		}
	}
	return all
}
