// Package sqltext splits SQL into tokens, searches them and quotes names. It is the only code that
// knows where a string, a comment or a parameter ends, so a text means the same wherever Tidewire
// reads it.
package sqltext

import (
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
)

// Dialect selects the lexical rules.
type Dialect uint8

const (
	// PostgreSQL has nested comments, E'…' and $tag$…$tag$ strings, and operators of any length.
	PostgreSQL Dialect = iota
	// SQLite has names in brackets and in backticks.
	SQLite
	// Condition is Tidewire's own language of where, order and access rules, which is the same for
	// both databases. It has none of their additions, and $ is not part of a word.
	Condition
)

// DialectOf returns the dialect of a database's statements.
func DialectOf(engine row.Engine) Dialect {
	if engine == row.SQLite || engine == row.MySQL { // Both have names in backticks.
		return SQLite
	}
	return PostgreSQL
}

// Kind classifies a token.
type Kind uint8

const (
	// End is the kind of the zero token, which stands for a place outside the text.
	End Kind = iota
	// Word is a keyword or a name without quotes.
	Word
	// QuotedName is a name in quotes.
	QuotedName
	// String is a string constant.
	String
	// Number begins like a number and includes any letters that follow, as in 0x1F.
	Number
	// Param is $ and what follows it: a name, a claim path, digits or nothing.
	Param
	// Symbol is an operator, punctuation or any other byte.
	Symbol
	// Comment is a line comment without its line break, or a block comment.
	Comment
)

// Token is a piece of SQL. Only white space lies between two tokens.
type Token struct {
	Kind Kind
	// Pos is the offset of the first byte, from 0.
	Pos int
	// Raw is the token as written.
	Raw string
	// Text is a name or a string without its quotes, or a parameter without its $ and with a claim
	// path in canonical spelling. For E'…' strings and all other kinds it equals Raw.
	Text string

	inner *Tokens // [Tokens.Nest] sets this for an opening bracket.
}

// End returns the offset after the token's last byte.
func (t Token) End() int { return t.Pos + len(t.Raw) }

// String describes the token for an error message.
func (t Token) String() string {
	if t.Kind == End {
		return "the end"
	}
	return strconv.Quote(t.Text)
}

// Is reports whether the token is the given symbol, or the given keyword in any case.
func (t Token) Is(text string) bool {
	return t.Kind == Symbol && t.Raw == text || t.Kind == Word && strings.EqualFold(t.Raw, text)
}

// IsAny reports whether the token is one of some symbols or keywords.
func (t Token) IsAny(words ...string) bool { return slices.ContainsFunc(words, t.Is) }

// IsName reports whether the token is a word or a quoted name.
func (t Token) IsName() bool { return t.Kind == Word || t.Kind == QuotedName }

// Names reports whether the token is the given name in any case, with or without quotes.
func (t Token) Names(name string) bool { return t.IsName() && strings.EqualFold(t.Text, name) }

// Opens reports whether the token is an opening parenthesis or square bracket.
func (t Token) Opens() bool { return t.Kind == Symbol && (t.Raw == "(" || t.Raw == "[") }

// Inner returns the group of an opening bracket after [Tokens.Nest]. It is nil for any other token.
func (t Token) Inner() Tokens {
	if t.inner == nil {
		return nil
	}
	return *t.inner
}

// depthChange returns by how much the number of open brackets grows with the token.
func (t Token) depthChange() int {
	switch {
	case t.Opens() && t.inner == nil:
		return 1
	case t.Kind == Symbol && (t.Raw == ")" || t.Raw == "]"):
		return -1
	}
	return 0
}

// Significant returns the tokens of SQL without its comments, as far as they can be read.
func Significant(sql string, dialect Dialect) Tokens {
	tokens, _ := Lex(sql, dialect)
	return tokens.WithoutComments()
}

// Error describes text that is not a token.
type Error struct {
	// Pos is the offset at which the token begins, from 0.
	Pos     int
	Message string
}

func (e *Error) Error() string { return e.Message }

// Quote returns a name as an identifier that is valid in every dialect.
func Quote(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

// QuoteTable returns the name of a table with its schema, both quoted.
func QuoteTable(name row.Name) string { return Quote(name.Schema) + "." + Quote(name.Table) }

// Literal returns a text as a standard SQL string, in which a backslash is an ordinary character.
func Literal(text string) string { return "'" + strings.ReplaceAll(text, "'", "''") + "'" }
