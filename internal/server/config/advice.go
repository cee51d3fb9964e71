package config

import (
	"bytes"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// The parsers of YAML, SQL and CEL say what they cannot read. This file adds what the author has
// probably meant, which is usually the spelling of another language.

// advice applies to an error whose key, message and written value all match.
type advice struct {
	key, message, value *regexp.Regexp
	text                string
}

func advise(key, message, value, text string) advice {
	return advice{regexp.MustCompile(`^(?:` + key + `)$`), regexp.MustCompile(message), regexp.MustCompile(value), text}
}

const (
	anyKey   = `.*`
	celKeys  = `guard|policy`
	sqlKeys  = `visible|where|write|insert|update|update_check|delete|require`
	inSQL    = `\w at \d+: `
	celUsage = "compare with ==, join with && and ||, test a list with in [1, 2], and write the user as actor.id and actor.claims.NAME"
	guards   = "a guard is public, authenticated, app or a CEL expression, such as actor.claims.role == 'admin'"
)

// advices are tried in order, and the first that applies is given.
var advices = []advice{
	advise(celKeys, `Syntax error`, `[=!]==`, "CEL compares with == and !="),
	advise(celKeys, `Syntax error`, `\$|[^=!<>]=[^=]|<>|\b(AND|OR|NOT|IN|IS|SELECT|and|or|not)\b`,
		"this key takes CEL, not SQL: "+celUsage+"; a SQL condition on rows belongs in visible"),
	advise(celKeys, `undefined field`, `actor\.`, "a claim is written actor.claims.NAME here"),
	advise(`guard`, `reference to 'row'`, ``, "a guard sees no rows; put a condition on rows into visible, in SQL"),
	advise(celKeys, `reference to '(user|auth|session|claims|jwt)'`, ``, "the user is actor, with actor.id and actor.claims.NAME"),
	advise(celKeys, `reference to 'includes'`, ``, "test a list with in, as in 'admin' in actor.claims.roles"),
	advise(`guard`, `undeclared reference|want a string|is not a string`, `^\w*$`, guards),
	advise(celKeys, `undeclared reference`, `[=!]= *\w+( |$)`, "text needs quotes, as in 'admin'"),

	advise(sqlKeys, inSQL+`.*not "="`, `==`, "this key takes SQL, which compares with a single ="),
	advise(sqlKeys, `alias "(actor|user|auth)"|column "current_user"`, ``, "write the user's id as $actor.id, and a claim as $actor.NAME"),
	advise(sqlKeys, `alias "(row|new|old)"`, ``, "write a column of the row by its name alone"),
	advise(sqlKeys, `alias "input"|a parameter is \$ and a name|literal, not "[:?@{]"`, ``, "write an input as $NAME, and the user's id as $actor.id"),
	advise(sqlKeys, `no table or alias`, ``,
		"check its spelling, or read another table with a subquery, as in team_id IN (SELECT id FROM teams WHERE url = $url)"),
	advise(sqlKeys, inSQL, `(?i)^\s*WHERE\b`, "write the condition without the word WHERE"),
	advise(sqlKeys, `not ";"`, ``, "remove the semicolon"),
	advise(sqlKeys, `expected \(, not "\["`, ``, "a list in SQL is written as ('a', 'b')"),
	advise(sqlKeys, `expected \), not the end`, ``, "close the parenthesis"),
	advise(sqlKeys, `not "%"`, ``, "to search for a part of a text, write contains(title, $q)"),
	advise(sqlKeys, `has no column`, `(=|<>) *"`, "double quotes name a column, and text takes single quotes"),
	advise(`visible|where|write`, `want a string`, ``, "write a SQL condition, as in done AND owner = $actor.id"),
	advise(`order`, `expected|want a string`, ``, "write columns with an optional DESC and without ORDER BY, as in created_at DESC, id"),
	advise(`limit`, `not a whole number`, `\$`, "a limit is fixed; to let clients load more rows, declare page"),
	advise(`page`, `want a mapping`, ``, "give the number of rows of a page, as in {size: 20}"),
	advise(`include`, `want a mapping`, ``, "name each include, as in {comments: {many: comment, by: note_id}}"),
	advise(anyKey, `\.include\.[^.]+ is .*want a mapping`, ``, "name the entity and the column that links it, as in {many: comment, by: note_id} or {one: user, by: author_id}"),
	advise(anyKey, `includes, on \d+ levels`, ``, "load these rows with a query of their own"),
	advise(anyKey, `tables in subqueries`, ``,
		"put a repeated subquery into a named rule, whose tables count once, or remove the tests that visible or another parent already implies"),
	advise(`insert|update|increment|decrement`, `want a mapping`, ``, "give each column its value, as in {title: $title}"),
	advise(anyKey, `has no column "\w+\(`, ``, "this key takes the names of columns, so use sql for an expression"),
	advise(anyKey, `(relation "[^"A-Z]+"|column [^\sA-Z]+) does not exist`, ``,
		`check its spelling; in sql, PostgreSQL needs a name with capital letters in double quotes, as in "Folder"`),
	advise(anyKey, `has no column "[^"]*,`, ``, "put a list in brackets, as in [id, title]"),
	advise(anyKey, `has no column "[^"]*\)"`, ``, "YAML has ended a value at its comma; values are not computed, so use sql for an expression"),
	advise(anyKey, `is a mapping, want a list`, ``, `begin each item with a dash, as in "- name: note"`),
	advise(anyKey, `has no column "[^"]*"$`, ``, "check its spelling, and that its migration has run"),
	advise(anyKey, `no such table: \S+$`, ``, "check its spelling, the key database, and that its migration has run"),
	advise(anyKey, `there is no entity "[^"]*"$`, ``, "use a name that is declared under entities, which may differ from that of its table"),
	advise(anyKey, `declared twice$`, ``, "rename or remove one"),
}

const quoteCommas = `inside { }, YAML ends a value at a comma, so put the whole value in double quotes, as in order: "title DESC, id"`

// withAdvice returns the message of an error about a place, with advice if there is any.
func withAdvice(message string, at place) string {
	if at.inBraces && at.value.Kind == yaml.ScalarNode && at.value.Value == "" && strings.HasPrefix(message, "unknown key ") {
		problem, _, _ := strings.Cut(message, ";")
		return problem + "; " + quoteCommas
	}
	i := slices.IndexFunc(advices, func(a advice) bool {
		return a.key.MatchString(at.key) && a.message.MatchString(message) && a.value.MatchString(at.value.Value)
	})
	if i < 0 {
		return message
	}
	if strings.Contains(message, "Syntax error") { // The further errors of CEL follow from the first.
		message, _, _ = strings.Cut(message, "; line ")
	}
	return message + "; " + advices[i].text
}

var missingSpace = regexp.MustCompile(`^[\s-]*\w+:[^\s:]`)

// syntaxAdvice returns advice for an error of the YAML parser in the last of some lines, or "".
func syntaxAdvice(lines [][]byte, problem string) string {
	line := lines[len(lines)-1]
	switch {
	case bytes.Contains(line, []byte(`: "`)), bytes.Contains(line, []byte(`: '`)):
		return `; a value that starts with a quote must be quoted as a whole, as in '"createdAt" DESC'`
	case strings.Contains(problem, "expected ',' or '}'") && bytes.Contains(line, []byte("}")):
		return "; " + quoteCommas
	case slices.ContainsFunc(lines[max(0, len(lines)-2):], missingSpace.Match):
		return "; a key needs a space after its colon, in this line or the one before"
	case strings.Contains(problem, "mapping values") && bytes.Count(line, []byte(": ")) > 1:
		return `; put a value that contains ": " in quotes`
	case strings.Contains(problem, "mapping values"), strings.Contains(problem, "'-' indicator"), strings.Contains(problem, "expected key"):
		return "; check the indentation: the keys of one item begin in the same column"
	}
	return ""
}

// otherNames are what other tools call some keys.
var otherNames = map[string]string{
	"order_by": "order", "orderBy": "order", "sort": "order", "filter": "where", "select": "columns", "fields": "columns",
	"table": "from", "set": "update", "create": "insert", "read": "visible", "take": "limit", "with": "include", "include": "import",
}
