package lineage

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// tokens are a part of a statement, without comments.
type tokens []sqltext.Token

// longOperators are those that [sqltext.Lex] splits, and whose parts would mean something else.
var longOperators = []string{"#-", ":="}

func lex(text string, dialect sqltext.Dialect) (ts tokens) {
	all, _ := sqltext.Lex(text, dialect) // The database rejects a text that has no tokens.
	for _, t := range all {
		joined := text[ts.last().Pos:t.End()]
		switch {
		case t.Kind == sqltext.Comment, t.Is("\v"):
		case len(ts) > 0 && slices.Contains(longOperators, joined):
			ts[len(ts)-1].Raw = joined
			ts[len(ts)-1].Text = joined
		default:
			ts = append(ts, t)
		}
	}
	if dialect == sqltext.PostgreSQL {
		return joinUnicodeNames(text, ts)
	}
	return ts
}

// at returns the zero token for an index out of range.
func (ts tokens) at(i int) sqltext.Token {
	if i < 0 || i >= len(ts) {
		return sqltext.Token{}
	}
	return ts[i]
}

func (ts tokens) last() sqltext.Token { return ts.at(len(ts) - 1) }

func (ts tokens) skip(n int) tokens { return ts[min(n, len(ts)):] }

// skipAny removes some words from the start.
func (ts tokens) skipAny(words ...string) tokens {
	for ts.beginWith(words...) {
		ts = ts[1:]
	}
	return ts
}

func (ts tokens) beginWith(words ...string) bool { return isAny(ts.at(0), words...) }

func (ts tokens) contain(words ...string) bool {
	return slices.ContainsFunc(ts, func(t sqltext.Token) bool { return isAny(t, words...) })
}

// index finds the first of some keywords or symbols outside all brackets, or returns the length.
func (ts tokens) index(words ...string) int {
	depth := 0
	for i, t := range ts {
		switch {
		case depth == 0 && isAny(t, words...) && !ts.onlyLooksLikeClause(i):
			return i
		case isAny(t, "(", "["):
			depth++
		case isAny(t, ")", "]"):
			depth--
		}
	}
	return len(ts)
}

// operators returns the positions of some keywords or symbols outside all brackets and CASEs.
func (ts tokens) operators(words ...string) (positions []int) {
	depth := 0
	for i, t := range ts {
		switch {
		case ts.at(i - 1).Is("."):
		case depth == 0 && isAny(t, words...):
			positions = append(positions, i)
		case isAny(t, "(", "[", "case"):
			depth++
		case isAny(t, ")", "]", "end"):
			depth--
		}
	}
	return positions
}

// firstOperator returns the length if there is none.
func (ts tokens) firstOperator(words ...string) int {
	return append(ts.operators(words...), len(ts))[0]
}

// onlyLooksLikeClause recognizes t.from, AS from, IS DISTINCT FROM and WITHIN GROUP.
func (ts tokens) onlyLooksLikeClause(i int) bool {
	t, previous := ts[i], ts.at(i-1)
	isLabel := t.Kind == sqltext.Word && isAny(previous, ".", "as")
	isComparison := t.Is("from") && previous.Is("distinct") && isAny(ts.at(i-2), "is", "not")
	return isLabel || isComparison || t.Is("group") && previous.Is("within")
}

func (ts tokens) before(words ...string) tokens { return ts[:ts.index(words...)] }

func (ts tokens) after(words ...string) tokens { return ts.skip(ts.index(words...) + 1) }

func (ts tokens) split(separators ...string) (parts []tokens) {
	for len(ts) > 0 {
		parts = append(parts, ts.before(separators...))
		ts = ts.after(separators...)
	}
	return parts
}

// cutParentheses returns what is inside those at the start, if there are any.
func (ts tokens) cutParentheses() (inside, rest tokens) {
	if !ts.beginWith("(") {
		return nil, ts
	}
	return ts[1:].before(")"), ts[1:].after(")")
}

// withoutParentheses removes all pairs around the whole.
func (ts tokens) withoutParentheses() tokens {
	if inside, rest := ts.cutParentheses(); len(inside) > 0 && len(rest) == 0 {
		return inside.withoutParentheses()
	}
	return ts
}

// cutName returns the last two parts of a name such as public.people.salary.
func (ts tokens) cutName() (qualifier, name sqltext.Token, rest tokens) {
	for ts.at(1).Is(".") {
		qualifier = ts[0]
		ts = ts[2:]
	}
	return qualifier, ts.at(0), ts.skip(1)
}

func isAny(t sqltext.Token, words ...string) bool { return slices.ContainsFunc(words, t.Is) }

func isName(t sqltext.Token) bool { return t.Kind == sqltext.Word || t.Kind == sqltext.QuotedName }
