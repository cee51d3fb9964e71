package query

import (
	"errors"
	"fmt"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// The kinds of tokens.
const (
	tokEnd = iota
	tokWord
	tokQuoted
	tokParam
	tokNumber
	tokString
	tokSymbol
)

type token struct {
	kind int
	text string
	pos  int
}

// is reports whether the token is a keyword or a symbol.
func (t token) is(s string) bool {
	return t.kind == tokSymbol && t.text == s || t.kind == tokWord && strings.EqualFold(t.text, s)
}

func (t token) String() string {
	if t.kind == tokEnd {
		return "the end"
	}
	return fmt.Sprintf("%q", t.text)
}

// tokenKinds has no entry for comments, which never reach a parser.
var tokenKinds = map[sqltext.Kind]int{
	sqltext.Word: tokWord, sqltext.QuotedName: tokQuoted, sqltext.Param: tokParam,
	sqltext.Number: tokNumber, sqltext.String: tokString, sqltext.Symbol: tokSymbol,
}

const noComments = "comments are not supported"

// lex splits a condition or an order into the parser's tokens.
func (p *parser) lex(s string) {
	if len(s) > maxText {
		p.fail(maxText, "longer than %d bytes", maxText)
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
		p.tokens = append(p.tokens, p.tokenOf(t))
	}
	if invalid, ok := errors.AsType[*sqltext.Error](err); ok {
		if strings.HasPrefix(s[invalid.Pos:], "/*") {
			p.fail(invalid.Pos, noComments)
		}
		p.fail(invalid.Pos, "%v", invalid)
	}
	p.tokens = append(p.tokens, token{tokEnd, "", len(s)})
}

// tokenOf converts a token, and rejects a parameter without a name.
func (p *parser) tokenOf(t sqltext.Token) token {
	if t.Kind == sqltext.Param && (t.Text == "" || digit(t.Text[0])) {
		p.fail(t.Pos, "a parameter is $ and a name")
	}
	return token{tokenKinds[t.Kind], t.Text, t.Pos}
}

func wordByte(b byte) bool {
	return b|0x20 >= 'a' && b|0x20 <= 'z' || b == '_' || b >= 0x80 || digit(b)
}

func digit(b byte) bool { return b >= '0' && b <= '9' }
