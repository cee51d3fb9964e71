package accesslint

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// condition is SQL as tokens in lower case. Quoted names keep their quotes.
type condition []string

// tokenize drops comments, and what follows an error: the compiler reports that.
func tokenize(sql string, dialect sqltext.Dialect) (c condition) {
	tokens, _ := sqltext.Lex(strings.ToLower(sql), dialect)
	for _, t := range tokens {
		switch t.Kind {
		case sqltext.Comment:
		case sqltext.QuotedName:
			c = append(c, sqltext.Quote(t.Text))
		case sqltext.Param:
			c = append(c, "$"+t.Text)
		default:
			c = append(c, t.Raw)
		}
	}
	return c
}

// statementOf tokenizes the SELECT of a set. The linter has no database, so it reads the text as
// PostgreSQL unless that finds a backtick, which only SQLite has.
func statementOf(sql string) condition {
	c := tokenize(sql, sqltext.PostgreSQL)
	if slices.Contains(c, "`") {
		return tokenize(sql, sqltext.SQLite)
	}
	return c
}

func unquote(name string) string { return strings.ReplaceAll(strings.Trim(name, `"`), `""`, `"`) }

// at returns "" outside the condition.
func (c condition) at(i int) string {
	if i < 0 || i >= len(c) {
		return ""
	}
	return c[i]
}

func (c condition) mentions(column string) bool {
	return slices.ContainsFunc(c, func(t string) bool { return strings.EqualFold(unquote(t), column) })
}

// end returns the index of the first unmatched closing parenthesis from i on, or the length.
func (c condition) end(i int) int {
	for depth := 0; i < len(c); i++ {
		switch c[i] {
		case "(":
			depth++
		case ")":
			if depth--; depth < 0 {
				return i
			}
		}
	}
	return len(c)
}
