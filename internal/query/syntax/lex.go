package syntax

import (
	"errors"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

const noComments = "comments are not supported"

// lex splits a condition or an order into the parser's tokens.
func (p *parser) lex(s string) {
	if most := MaxText * p.scale; len(s) > most {
		p.fail(most, "longer than %d bytes", most)
	}
	tokens, err := sqltext.Lex(s, sqltext.Condition)
	for _, t := range tokens {
		switch {
		case t.Kind == sqltext.Comment:
			p.fail(t.Pos, noComments)
		case t.Kind == sqltext.Number && (sqltext.NumberEnd(s, t.Pos) < t.End() || strings.HasPrefix(s[t.End():], ".")):
			p.fail(t.Pos, "not a number")
		case (t.Kind == sqltext.String || t.Kind == sqltext.QuotedName) && strings.Contains(t.Text, "\x00"):
			p.fail(t.Pos, "a quote that does not end")
		}
		if err := CheckParam(t); err != nil {
			panic(err)
		}
	}
	if invalid, ok := errors.AsType[*sqltext.Error](err); ok {
		if strings.HasPrefix(s[invalid.Pos:], "/*") {
			p.fail(invalid.Pos, noComments)
		}
		p.fail(invalid.Pos, "%v", invalid)
	}
	p.tokens = append(tokens, sqltext.Token{Kind: sqltext.End, Pos: len(s)})
}

// CheckParam returns an [*Error] if a token is a parameter without a name.
func CheckParam(t sqltext.Token) error {
	if t.Kind == sqltext.Param && (t.Text == "" || t.Text[0] >= '0' && t.Text[0] <= '9') {
		return &Error{t.Pos, "a parameter is $ and a name"}
	}
	return nil
}
