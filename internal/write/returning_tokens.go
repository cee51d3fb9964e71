package write

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// phrase is a part of a statement, without comments.
type phrase []sqltext.Token

// at returns the zero token for an index out of range.
func (p phrase) at(i int) sqltext.Token {
	if i < 0 || i >= len(p) {
		return sqltext.Token{}
	}
	return p[i]
}

func (p phrase) skip(n int) phrase { return p[min(n, len(p)):] }

// skipAny removes some words from the start.
func (p phrase) skipAny(words ...string) phrase {
	for isAny(p.at(0), words...) {
		p = p[1:]
	}
	return p
}

// index finds the first of some keywords or symbols outside all brackets, or returns the length.
func (p phrase) index(words ...string) int {
	depth := 0
	for i, t := range p {
		isLabel := t.Kind == sqltext.Word && isAny(p.at(i-1), ".", "as")
		isComparison := t.Is("from") && p.at(i-1).Is("distinct")
		switch {
		case depth == 0 && isAny(t, words...) && !isLabel && !isComparison:
			return i
		case isAny(t, "(", "["):
			depth++
		case isAny(t, ")", "]"):
			depth--
		}
	}
	return len(p)
}

func (p phrase) has(words ...string) bool { return p.index(words...) < len(p) }

func (p phrase) before(words ...string) phrase { return p[:p.index(words...)] }

func (p phrase) after(words ...string) phrase { return p.skip(p.index(words...) + 1) }

// items splits a list at its commas.
func (p phrase) items() (items []phrase) {
	for ; len(p) > 0; p = p.after(",") {
		items = append(items, p.before(","))
	}
	return items
}

// cutParentheses returns what is inside the parentheses at the start, if there are any.
func (p phrase) cutParentheses() (inside, rest phrase) {
	if !p.at(0).Is("(") {
		return nil, p
	}
	return p[1:].before(")"), p[1:].after(")")
}

// cutName returns the parts of a name such as public.people.salary, without its dots.
func (p phrase) cutName() (parts, rest phrase) {
	for ; p.at(1).Is("."); p = p[2:] {
		parts = append(parts, p[0])
	}
	return append(parts, p.at(0)), p.skip(1)
}

// withoutTypes returns a copy of an expression without the word CAST, and without the types,
// collations and labels in it.
func (p phrase) withoutTypes() (rest phrase) {
	for p = p.skipAny("cast"); len(p) > 0; p = p.skipAny("cast") {
		if !isAny(p[0], "::", "as", "collate") {
			rest = append(rest, p[0])
			p = p[1:]
			continue
		}
		_, p = p[1:].cutName()
		_, p = p.skipAny("precision", "varying").cutParentheses()
		p = p.skipAny("with", "without", "time", "zone")
	}
	return rest
}

// in returns the phrase as the text of its statement has it.
func (p phrase) in(text string) string { return text[p.at(0).Pos:p.at(len(p)-1).End()] }

func isAny(t sqltext.Token, words ...string) bool { return slices.ContainsFunc(words, t.Is) }

func isIdentifier(t sqltext.Token) bool {
	return t.Kind == sqltext.Word || t.Kind == sqltext.QuotedName
}

// foldedName returns a name in a form in which equal names are equal strings.
func foldedName(t sqltext.Token, dialect sqltext.Dialect) string {
	if t.Kind == sqltext.QuotedName && dialect == sqltext.PostgreSQL {
		return t.Text
	}
	return strings.Map(func(c rune) rune {
		if 'A' <= c && c <= 'Z' {
			return c + 'a' - 'A'
		}
		return c
	}, t.Text)
}
