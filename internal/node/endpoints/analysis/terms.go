package analysis

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// term is a token. For an opening bracket, it stands for the whole group up to the closing one.
type term struct {
	sqltext.Token
	inner terms
}

// terms are the parts of a statement on one level of brackets.
type terms []term

// maxDepth bounds the nesting of brackets.
const maxDepth = 100

// escaped takes the place of a backslash with the character after it, which may be a quote. The
// value of a literal that contains it is unknown.
const escaped = "\x00"

var escape = regexp.MustCompile(`\\.`)

// lex returns the terms of a statement. Each parameter becomes a token with its number.
func (a *analyzer) lex(sql string, engine row.Engine) terms {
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
	open := []terms{nil} // the unfinished groups, from the outermost
	for _, t := range tokens {
		t = a.normalize(t)
		a.words[strings.ToLower(t.Text)] = true
		if takesMarks && t.Is("?") {
			t.Kind, t.Text = sqltext.Param, strconv.Itoa(a.params+1)
		}
		if t.Kind == sqltext.Param {
			number, _ := strconv.Atoi(t.Text) // A name counts as none.
			a.params = max(a.params, number)
		}
		last := len(open) - 1
		switch {
		case t.Kind == sqltext.Comment:
		case last > maxDepth:
			a.giveUp()
			return nil
		case last > 0 && (t.Is(")") || t.Is("]")):
			outer := open[last-1]
			outer[len(outer)-1].inner = open[last]
			open = open[:last]
		case t.Is("("), t.Is("["):
			open[last] = append(open[last], term{Token: t})
			open = append(open, nil)
		default:
			open[last] = append(open[last], term{Token: t})
		}
	}
	if len(open) > 1 {
		a.giveUp()
	}
	return open[0]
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

func (t term) isGroup() bool { return t.Is("(") || t.Is("[") }

func (t term) isName() bool { return t.Kind == sqltext.Word || t.Kind == sqltext.QuotedName }

// has reports whether the term at i is one of some keywords or symbols, and not a name with the
// same spelling.
func (ts terms) has(i int, words ...string) bool {
	if i < 0 || i >= len(ts) || !slices.ContainsFunc(words, ts[i].Is) {
		return false
	}
	return i == 0 || ts[i].Kind != sqltext.Word || !ts[i-1].Is(".") && !ts[i-1].Is("as")
}

// index returns the position of the first of some keywords, or -1.
func (ts terms) index(words ...string) int {
	for i := range ts {
		if ts.has(i, words...) {
			return i
		}
	}
	return -1
}

func (ts terms) contains(words ...string) bool { return ts.index(words...) >= 0 }

// cut returns the terms before and after the first of some keywords. Without one, all are before.
func (ts terms) cut(words ...string) (before, after terms) {
	i := ts.index(words...)
	if i < 0 {
		return ts, nil
	}
	return ts[:i], ts[i+1:]
}

// skip drops some keywords from the start.
func (ts terms) skip(words ...string) terms {
	for ts.has(0, words...) {
		ts = ts[1:]
	}
	return ts
}

// split cuts at each of some keywords, except inside CASE and at the AND of a BETWEEN.
func (ts terms) split(words ...string) []terms {
	var parts []terms
	start, openCases, openBetweens := 0, 0, 0
	for i := range ts {
		switch {
		case ts.has(i, "case"):
			openCases++
		case openCases > 0:
			if ts.has(i, "end") {
				openCases--
			}
		case ts.has(i, "between"):
			openBetweens++
		case openBetweens > 0 && ts.has(i, "and"):
			openBetweens--
		case ts.has(i, words...):
			parts = append(parts, ts[start:i])
			start = i + 1
		}
	}
	return append(parts, ts[start:])
}

// isQuery reports whether the terms are a SELECT, or several that are combined.
func (ts terms) isQuery() bool {
	if ts.has(0, "select", "with") {
		return true
	}
	endsOperand := len(ts) == 1 || ts.has(1, "union", "intersect", "except", "order", "limit")
	return ts.has(0, "(") && endsOperand && ts[0].inner.isQuery()
}

// isSubquery reports whether the terms are one query in parentheses.
func (ts terms) isSubquery() bool { return len(ts) == 1 && ts.isQuery() && ts[0].isGroup() }

// bare removes the parentheses around an expression, but not those of a subquery.
func (ts terms) bare() terms {
	for len(ts) == 1 && ts[0].Is("(") && !ts.isSubquery() {
		ts = ts[0].inner
	}
	return ts
}

// tuple returns the elements of (a, b). Any other expression is a tuple of one.
func (ts terms) tuple() []terms { return ts.bare().split(",") }

// dotted reads a name such as public.tasks.id from the start, and returns its parts.
func (ts terms) dotted() (parts []string, rest terms) {
	for len(ts) > 0 && ts[0].isName() {
		parts = append(parts, ts[0].Text)
		if len(ts) < 3 || !ts[1].Is(".") || !ts[2].isName() {
			return parts, ts[1:]
		}
		ts = ts[2:]
	}
	return nil, ts
}

// tableName takes the parts of a dotted name for a table's.
func tableName(parts []string) row.Name {
	last := len(parts) - 1
	return row.Name{Schema: strings.Join(parts[:last], "."), Table: parts[last]}
}
