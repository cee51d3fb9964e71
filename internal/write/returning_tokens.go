package write

import (
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// cutName returns the parts of a name such as public.people.salary, without its dots. Unlike
// [sqltext.Tokens.Dotted], it takes any token for a part, such as the star of people.* or the
// string that SQLite accepts as the name of a table.
func cutName(p sqltext.Tokens) (parts, rest sqltext.Tokens) {
	for ; p.At(1).Is("."); p = p[2:] {
		parts = append(parts, p[0])
	}
	return append(parts, p.At(0)), p.From(1)
}

// withoutTypes returns a copy of an expression without the word CAST, and without the types,
// collations and labels in it.
func withoutTypes(p sqltext.Tokens) (rest sqltext.Tokens) {
	for p = p.Skip("cast"); len(p) > 0; p = p.Skip("cast") {
		if !p[0].IsAny("::", "as", "collate") {
			rest = append(rest, p[0])
			p = p[1:]
			continue
		}
		_, p = cutName(p[1:])
		_, p = p.Skip("precision", "varying").CutParentheses()
		p = p.Skip("with", "without", "time", "zone")
	}
	return rest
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
