package syntax

import (
	"errors"
	"fmt"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// The kinds of tokens.
const (
	TokenEnd = iota
	TokenWord
	TokenQuoted
	TokenParam
	TokenNumber
	TokenString
	TokenSymbol
)

// Token is a word, a name, a value or a symbol. Its Text has no quotes, and no $.
type Token struct {
	Kind int
	Text string
	Pos  int
}

// Is reports whether the token is a keyword or a symbol.
func (t Token) Is(s string) bool {
	return t.Kind == TokenSymbol && t.Text == s || t.Kind == TokenWord && strings.EqualFold(t.Text, s)
}

func (t Token) String() string {
	if t.Kind == TokenEnd {
		return "the end"
	}
	return fmt.Sprintf("%q", t.Text)
}

// tokenKinds has no entry for comments, which never reach a parser.
var tokenKinds = map[sqltext.Kind]int{
	sqltext.Word: TokenWord, sqltext.QuotedName: TokenQuoted, sqltext.Param: TokenParam,
	sqltext.Number: TokenNumber, sqltext.String: TokenString, sqltext.Symbol: TokenSymbol,
}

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
		token, err := TokenOf(t)
		if err != nil {
			panic(err)
		}
		p.tokens = append(p.tokens, token)
	}
	if invalid, ok := errors.AsType[*sqltext.Error](err); ok {
		if strings.HasPrefix(s[invalid.Pos:], "/*") {
			p.fail(invalid.Pos, noComments)
		}
		p.fail(invalid.Pos, "%v", invalid)
	}
	p.tokens = append(p.tokens, Token{TokenEnd, "", len(s)})
}

// TokenOf converts a token other than a comment. It returns an [*Error] for a parameter without a
// name.
func TokenOf(t sqltext.Token) (Token, error) {
	if t.Kind == sqltext.Param && (t.Text == "" || t.Text[0] >= '0' && t.Text[0] <= '9') {
		return Token{}, &Error{t.Pos, "a parameter is $ and a name"}
	}
	return Token{tokenKinds[t.Kind], t.Text, t.Pos}, nil
}

// IsName reports whether the token is a word or a quoted name.
func (t Token) IsName() bool { return t.Kind == TokenWord || t.Kind == TokenQuoted }

// Names reports whether the token is the given name, in any case.
func (t Token) Names(name string) bool { return t.IsName() && strings.EqualFold(t.Text, name) }
