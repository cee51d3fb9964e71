package analysis

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// maxDepth bounds the nesting of brackets.
const maxDepth = 100

// escaped takes the place of a backslash with the character after it, which may be a quote. The
// value of a literal that contains it is unknown.
const escaped = "\x00"

var escape = regexp.MustCompile(`\\.`)

// lex returns the tokens of a statement with its brackets nested, which is the form that the whole
// package reads. Each parameter becomes a token with its number.
func (a *analyzer) lex(sql string, engine row.Engine) sqltext.Tokens {
	if a.dialect.BackslashEscapes {
		sql = escape.ReplaceAllLiteralString(sql, escaped)
	}
	tokens, err := sqltext.Lex(sql, sqltext.DialectOf(engine))
	if err != nil || len(tokens) == 0 {
		a.addGap(Gap{Construct: "text that the backend could not record, or that is not valid SQL"})
	}
	// Beside $1, a question mark is an operator of PostgreSQL. PHP has only question marks there.
	isParam := func(t sqltext.Token) bool { return t.Kind == sqltext.Param }
	takesMarks := !a.dialect.TypedParams || !slices.ContainsFunc(tokens, isParam)
	for i, t := range tokens {
		t = a.normalize(t)
		a.words[strings.ToLower(t.Text)] = true
		if takesMarks && t.Is("?") {
			t.Kind, t.Text = sqltext.Param, strconv.Itoa(a.params+1)
		}
		if t.Kind == sqltext.Param {
			number, _ := strconv.Atoi(t.Text) // A name counts as none.
			a.params = max(a.params, number)
		}
		tokens[i] = t
	}
	nested, ok := tokens.WithoutComments().Nest(maxDepth)
	if !ok {
		a.giveUp()
	}
	return nested
}

// normalize removes the differences between the databases from a token.
func (a *analyzer) normalize(t sqltext.Token) sqltext.Token {
	if a.dialect.TypedParams { // Its lexer knows all its tokens.
		if t.Kind == sqltext.Word {
			t.Text = strings.ToLower(t.Text)
		}
		return t
	}
	switch {
	case t.Kind == sqltext.Param: // SQLite binds even $1 by its name, so the value is unknown.
		t.Text = ""
	case t.Is("@"), t.Is(":"), t.Is("#"), isExecutedComment(t):
		a.addGap(Gap{Construct: "a named parameter, variable or comment (:name, @name, # or /*!)"})
	case a.dialect.Backticks && t.Raw[0] == '"': // The session's mode makes it a text or a name.
		t.Kind = sqltext.Symbol
	}
	return t
}

// isExecutedComment reports whether MySQL or MariaDB may take a comment for SQL.
func isExecutedComment(t sqltext.Token) bool {
	if t.Kind != sqltext.Comment {
		return false
	}
	isSubtraction := strings.HasPrefix(t.Raw, "--") && !strings.HasPrefix(t.Raw, "-- ")
	return isSubtraction || strings.HasPrefix(t.Raw, "/*!") || strings.HasPrefix(t.Raw, "/*M!")
}

// isQuery reports whether the tokens are a SELECT, or several that are combined.
func isQuery(ts sqltext.Tokens) bool {
	if ts.Has(0, "select", "with") {
		return true
	}
	endsOperand := len(ts) == 1 || ts.Has(1, "union", "intersect", "except", "order", "limit")
	return ts.Has(0, "(") && endsOperand && isQuery(ts[0].Inner())
}

// isSubquery reports whether the tokens are one query in parentheses.
func isSubquery(ts sqltext.Tokens) bool { return len(ts) == 1 && isQuery(ts) && ts[0].Opens() }

// unwrap removes the parentheses around an expression, but not those of a subquery.
func unwrap(ts sqltext.Tokens) sqltext.Tokens {
	for len(ts) == 1 && ts[0].Is("(") && !isSubquery(ts) {
		ts = ts[0].Inner()
	}
	return ts
}

// tupleOf returns the elements of (a, b). Any other expression is a tuple of one.
func tupleOf(ts sqltext.Tokens) []sqltext.Tokens { return unwrap(ts).Split(",") }

// tableName takes the parts of a dotted name for a table's.
func tableName(parts []string) row.Name {
	last := len(parts) - 1
	return row.Name{Schema: strings.Join(parts[:last], "."), Table: parts[last]}
}
