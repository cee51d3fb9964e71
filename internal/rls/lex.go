package rls

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/tidewire/tidewire/internal/sqltext"
)

// unsupported is the panic that ends a translation.
type unsupported struct{ error }

func fail(format string, args ...any) { panic(unsupported{fmt.Errorf(format, args...)}) }

var (
	namePattern = regexp.MustCompile(`^([\pL_][^']*$|"(?s:.))`)
	number      = regexp.MustCompile(`^-?\d+(\.\d+)?$`)
)

// tokens is a position in SQL text. Quoted tokens keep their quotes, and the end is "".
type tokens struct {
	list []string
	at   int
}

func lex(text string) (t tokens) {
	all, err := sqltext.Lex(text, sqltext.PostgreSQL)
	if err != nil {
		fail("%v", err)
	}
	for _, token := range all {
		if token.Kind != sqltext.Comment {
			t.list = append(t.list, token.Raw)
		}
	}
	return t
}

func (t *tokens) peek() string {
	if t.at >= len(t.list) {
		return ""
	}
	return t.list[t.at]
}

func (t *tokens) next() string {
	token := t.peek()
	t.at++
	return token
}

func (t *tokens) is(word string) bool { return strings.EqualFold(t.peek(), word) }

// accept consumes a sequence of keywords and symbols, or nothing.
func (t *tokens) accept(words ...string) bool {
	start := t.at
	for _, word := range words {
		if !strings.EqualFold(t.next(), word) {
			t.at = start
			return false
		}
	}
	return true
}

func (t *tokens) expect(word string) {
	if !t.accept(word) {
		t.unexpected()
	}
}

func (t *tokens) unexpected() { fail("%q is not supported here", t.peek()) }

func (t *tokens) name() string {
	if !namePattern.MatchString(t.peek()) {
		t.unexpected()
	}
	return identifier(t.next())
}

// qualified reads a name with an optional qualifier.
func (t *tokens) qualified() (qualifier, name string) {
	if name = t.name(); t.accept(".") {
		return name, t.name()
	}
	return "", name
}

// identifier unquotes a name, or folds it as PostgreSQL does.
func identifier(token string) string {
	if token[0] == '"' {
		return unquote(token)
	}
	return strings.Map(func(r rune) rune {
		if r >= 'A' && r <= 'Z' {
			return r + 'a' - 'A'
		}
		return r
	}, token)
}

func unquote(token string) string {
	return strings.ReplaceAll(token[1:len(token)-1], token[:1]+token[:1], token[:1])
}
