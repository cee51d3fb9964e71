package sqltext

import (
	"errors"
	"fmt"
	"strings"

	"github.com/tidewire/tidewire/internal/base/claims"
)

const actorPrefix = "actor."

var (
	errQuote   = errors.New("a quote that does not end")
	errComment = errors.New("unterminated comment")
)

// symbols lists each dialect's symbols of several bytes, the longer before its prefix.
var symbols = [...][]string{
	PostgreSQL: {"::", "->>", "->"},
	SQLite:     {"<>", "!=", "<=", ">=", "->>", "->", "||"},
	Condition:  {"<>", "!=", "<=", ">=", "->>", "->", "||", "::", "@>", "<@", "&&", "@@"},
}

// Lex splits text into tokens, comments included. If a quote or a comment does not end, or a claim
// path is invalid, it returns the tokens before that one and an [*Error].
func Lex(text string, dialect Dialect) (Tokens, error) {
	var tokens Tokens
	for pos := 0; ; {
		rest := strings.TrimLeft(text[pos:], " \t\r\n\f")
		if rest == "" {
			return tokens, nil
		}
		pos = len(text) - len(rest)
		token, err := dialect.scan(rest)
		if err != nil {
			return tokens, &Error{Pos: pos, Message: err.Error()}
		}
		token.Pos = pos
		tokens = append(tokens, token)
		pos = token.End()
	}
}

// scan reads the token at the start of s, which is not empty.
func (d Dialect) scan(s string) (Token, error) {
	switch first := s[0]; {
	case strings.HasPrefix(s, "--"):
		return d.lineComment(s), nil
	case strings.HasPrefix(s, "/*"):
		return d.blockComment(s)
	case first == '\'':
		return quoted(String, s)
	case first == '"', first == '`' && d == SQLite:
		return quoted(QuotedName, s)
	case first == '[' && d == SQLite:
		return bracketed(s)
	case d == PostgreSQL && (strings.HasPrefix(s, "E'") || strings.HasPrefix(s, "e'")):
		return escapeString(s)
	case d == PostgreSQL && dollarTag(s) != "":
		return dollarString(s)
	case first == '$':
		return param(s)
	case isDigit(first), first == '.' && len(s) > 1 && isDigit(s[1]):
		return verbatim(Number, s[:skip(s, NumberEnd(s, 0), isWordByte)]), nil
	case isWordByte(first):
		end := skip(s, 0, func(b byte) bool { return isWordByte(b) || b == '$' && d != Condition })
		return verbatim(Word, s[:end]), nil
	}
	return d.symbol(s), nil
}

func verbatim(kind Kind, raw string) Token { return Token{Kind: kind, Raw: raw, Text: raw} }

func isDigit(b byte) bool { return b >= '0' && b <= '9' }

// isWordByte accepts every byte outside ASCII, as both databases do.
func isWordByte(b byte) bool {
	return b >= 'a' && b <= 'z' || b >= 'A' && b <= 'Z' || b == '_' || b >= 0x80 || isDigit(b)
}

// skip returns the offset of the first byte from i on that does not match, or the length of s.
func skip(s string, i int, matches func(byte) bool) int {
	for i < len(s) && matches(s[i]) {
		i++
	}
	return i
}

// NumberEnd returns the offset after the unsigned decimal number that begins at i.
func NumberEnd(s string, i int) int {
	i = skip(s, i, isDigit)
	if i < len(s) && s[i] == '.' {
		i = skip(s, i+1, isDigit)
	}
	if i == len(s) || s[i] != 'e' && s[i] != 'E' {
		return i
	}
	exponent := i + 1
	if exponent < len(s) && (s[exponent] == '+' || s[exponent] == '-') {
		exponent++
	}
	if end := skip(s, exponent, isDigit); end > exponent {
		return end
	}
	return i
}

func (d Dialect) lineComment(s string) Token {
	end := skip(s, 0, func(b byte) bool { return b != '\n' && (b != '\r' || d != PostgreSQL) })
	return verbatim(Comment, s[:end])
}

func (d Dialect) blockComment(s string) (Token, error) {
	depth := 1
	for i := len("/*"); i < len(s); {
		switch {
		case strings.HasPrefix(s[i:], "*/"):
			depth--
			i += 2
		case strings.HasPrefix(s[i:], "/*") && d == PostgreSQL:
			depth++
			i += 2
		default:
			i++
		}
		if depth == 0 {
			return verbatim(Comment, s[:i]), nil
		}
	}
	return Token{}, errComment
}

// quoted reads up to the quote that s begins with. Inside, that quote is written twice.
func quoted(kind Kind, s string) (Token, error) {
	quote := s[:1]
	doubled := quote + quote
	for i := 1; i < len(s); i++ {
		if strings.HasPrefix(s[i:], doubled) {
			i++
		} else if s[i] == s[0] {
			return Token{Kind: kind, Raw: s[:i+1], Text: strings.ReplaceAll(s[1:i], doubled, quote)}, nil
		}
	}
	return Token{}, errQuote
}

func bracketed(s string) (Token, error) {
	end := strings.IndexByte(s, ']')
	if end < 0 {
		return Token{}, errQuote
	}
	return Token{Kind: QuotedName, Raw: s[:end+1], Text: s[1:end]}, nil
}

// escapeString reads E'…', in which a quote is written twice or after a backslash.
func escapeString(s string) (Token, error) {
	for i := len("E'"); i < len(s); i++ {
		if s[i] == '\\' || strings.HasPrefix(s[i:], "''") {
			i++
		} else if s[i] == '\'' {
			return verbatim(String, s[:i+1]), nil
		}
	}
	return Token{}, errQuote
}

// dollarTag returns the $$ or $tag$ that s begins with, or "".
func dollarTag(s string) string {
	if s[0] != '$' {
		return ""
	}
	end := skip(s, 1, isWordByte)
	if end == len(s) || s[end] != '$' || isDigit(s[1]) {
		return ""
	}
	return s[:end+1]
}

func dollarString(s string) (Token, error) {
	tag := dollarTag(s)
	text, _, closed := strings.Cut(s[len(tag):], tag)
	if !closed {
		return Token{}, fmt.Errorf("unterminated %s", tag)
	}
	return Token{Kind: String, Raw: s[:len(text)+2*len(tag)], Text: text}, nil
}

// param leaves it to the caller to decide which names are valid.
func param(s string) (Token, error) {
	if rest, ok := strings.CutPrefix(s[1:], actorPrefix); ok {
		path, size, err := claims.ScanPath(rest)
		raw := s[:1+len(actorPrefix)+size]
		return Token{Kind: Param, Raw: raw, Text: actorPrefix + claims.FormatPath(path)}, err
	}
	end := skip(s, 1, isDigit)
	if end == 1 {
		end = skip(s, 1, func(b byte) bool { return isWordByte(b) || b == '.' })
	}
	raw := strings.TrimRight(s[:end], ".")
	return Token{Kind: Param, Raw: raw, Text: raw[1:]}, nil
}

func (d Dialect) symbol(s string) Token {
	for _, symbol := range symbols[d] {
		if strings.HasPrefix(s, symbol) {
			return verbatim(Symbol, symbol)
		}
	}
	end := 0
	if d == PostgreSQL {
		// Signs are left out, because they begin the operand in a=-1. A star ends ~* and ~~*.
		end = skip(s, 0, func(b byte) bool { return strings.IndexByte("<>=!~@#&|?", b) >= 0 })
		if end > 0 && strings.HasPrefix(s[end:], "*") {
			end++
		}
	}
	return verbatim(Symbol, s[:max(end, 1)])
}
