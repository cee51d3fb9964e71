package rls

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/tidewire/tidewire/internal/base/claims"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// unsupported is the panic that ends a translation.
type unsupported struct {
	text    string
	root    string // the problem of another table from which this one stems
	located bool   // the text names a function
}

// fail names each claim as rules do, without the mark of its text.
func fail(format string, args ...any) {
	panic(&unsupported{text: strings.ReplaceAll(fmt.Sprintf(format, args...), `."`+claims.AsText+`"`, "")})
}

// attempt returns the problem with which a translation fails, or nil.
func attempt(translate func()) (problem *unsupported) {
	defer func() {
		r := recover()
		if problem, _ = r.(*unsupported); problem == nil && r != nil {
			panic(r)
		}
	}()
	translate()
	return nil
}

// locate is deferred, and adds the name of the innermost function to a problem.
func locate(function string) {
	r := recover()
	if problem, ok := r.(*unsupported); ok && !problem.located {
		problem.text, problem.located = "in "+function+"(): "+problem.text, true
	}
	if r != nil {
		panic(r)
	}
}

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

// constructs names what begins with a token that the translator does not know.
var constructs = map[string]string{
	"": "an incomplete statement", "with": "WITH", "right": "RIGHT JOIN", "full": "FULL JOIN",
	"order": "ORDER BY", "group": "GROUP BY", "limit": "a LIMIT other than 1", "exception": "an EXCEPTION handler",
	"distinct": "DISTINCT in an aggregate",
	"%":        "arithmetic (%)", "*": "arithmetic (*)", "/": "arithmetic (/)", "||": "concatenation (||)",
}

func (t *tokens) unexpected() {
	if construct, ok := constructs[strings.ToLower(t.peek())]; ok {
		fail("%s is not supported", construct)
	}
	fail("%s is not supported here", t.peek())
}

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
