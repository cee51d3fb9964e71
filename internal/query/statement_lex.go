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

// lexStatement splits one statement with balanced parentheses, which is therefore safe to nest.
func lexStatement(s string, engine row.Engine) (_ sqltext.Tokens, err error) {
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
	tokens = tokens.WithoutComments()
	if last := len(tokens) - 1; last >= 0 && tokens[last].Is(";") {
		tokens = tokens[:last]
	}
	depth := 0
	for _, t := range tokens {
		if t.IsAny(sqldialect.Of(engine).OwnParams...) {
			fail(t.Pos, "a parameter is $name or $actor.name, and a cast is CAST(value AS type)")
		}
		if err := syntax.CheckParam(t); err != nil {
			return nil, inPart("sql", err)
		}
		depth += bit(t.Is("(")) - bit(t.Is(")"))
		if depth < 0 || t.Is(";") {
			fail(t.Pos, "unexpected %s: expected a single SELECT", t)
		}
	}
	if depth > 0 {
		fail(len(s), "expected )")
	}
	return tokens, nil
}

// spaced returns the token at a position as it is written, after a space unless the token before it
// ends just there.
func spaced(s sqltext.Tokens, i int) string {
	if s[i].Pos == s.At(i-1).End() {
		return s[i].Raw
	}
	return " " + s[i].Raw
}

// unqualify removes the schema from each mention of a relation.
func unqualify(s sqltext.Tokens, name row.Name) sqltext.Tokens {
	for i := 0; i < len(s); i++ {
		if s[i].Names(name.Schema) && s.At(i+1).Is(".") && s.At(i+2).Names(name.Table) {
			s = slices.Delete(s, i, i+2)
		}
	}
	return s
}

// producerOf returns the function f in "f(…) AS column" or "(SELECT f(…) …) AS column", in the
// outermost select list. It is empty for anything else.
func producerOf(s sqltext.Tokens, column string) string {
	for open := range s.TopLevel(0) {
		end := s.Closing(open)
		if !s[open].Is("(") || !s.At(end+1).Is("as") || !s.At(end+2).Names(column) {
			continue
		}
		first, function := open-1, open-1
		if s.At(open+1).Is("select") && s.At(open+3).Is("(") {
			first, function = open, open+2
		}
		if before := s.At(first - 1); before.Is(",") || before.Is("select") {
			return strings.ToLower(s.At(function).Text)
		}
	}
	return ""
}

// comparedColumns returns the columns of a table that the text equates with a parameter or, if
// there are none, with another table's column. It goes by names, so it serves advice only.
func comparedColumns(s sqltext.Tokens, t *row.Table) []int {
	var byParam, byJoin []int
	for _, m := range mentionsIn(s, t) {
		col, before, after := m.column, m.before, m.after
		switch left, right := s.At(before).Is("="), s.At(after).Is("=") || s.At(after).Is("in"); {
		case left && s.At(before-1).Kind == sqltext.Param, right && s.At(after+1).Kind == sqltext.Param:
			byParam = append(byParam, col)
		case left && s.At(before-2).Is("."), right && s.At(after+2).Is("."):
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

func mentionsIn(s sqltext.Tokens, t *row.Table) (all []mention) {
	aliases := []string{t.Table}
	for i := range s {
		if s[i].Names(t.Table) {
			aliases = append(aliases, s.At(i+1+bit(s.At(i+1).Is("as"))).Text)
		}
	}
	for i := range s {
		column, qualified := findColumn(t, syntax.Operand{Text: s[i].Text, Bare: true}), s.At(i-1).Is(".")
		if column >= 0 && s[i].IsName() && (!qualified || slices.ContainsFunc(aliases, s.At(i-2).Names)) {
			all = append(all, mention{column: column, before: i - 1 - 2*bit(qualified), after: i + 1})
		}
	}
	return all
}
