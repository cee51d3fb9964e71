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

// conditionOf tokenizes an access rule.
// IN WRITABLE becomes IN VISIBLE, which it implies.
func conditionOf(sql string) condition {
	c := tokenize(sql, sqltext.Condition)
	for i := range c {
		if c[i] == "writable" && c.at(i-1) == "in" {
			c[i] = "visible"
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

// split cuts at an operator outside parentheses.
func (c condition) split(operator string) (parts []condition) {
	start := 0
	for i := 0; i < len(c); i++ {
		switch c[i] {
		case "(":
			i = c.end(i + 1)
		case operator:
			parts, start = append(parts, c[start:i]), i+1
		}
	}
	return append(parts, c[start:])
}

// requires reports whether every way to meet the condition includes a test that matches.
func (c condition) requires(matches func(test condition) bool) bool {
	if parts := c.split("or"); len(parts) > 1 {
		return !slices.ContainsFunc(parts, func(p condition) bool { return !p.requires(matches) })
	}
	if parts := c.split("and"); len(parts) > 1 {
		return slices.ContainsFunc(parts, func(p condition) bool { return p.requires(matches) })
	}
	if c.at(0) == "(" && c.at(1) != "select" && c.end(1) == len(c)-1 {
		return c[1 : len(c)-1].requires(matches)
	}
	return len(c) == 1 && c[0] == "false" || matches(c)
}

// read is the use of a table by a subquery.
type read struct {
	reader  string    // the declaration that has the subquery
	name    string    // of the table, without its schema
	entity  bool      // name is an entity's
	columns condition // a superset: all tokens that no other table qualifies
	negated bool      // a row denies access
	parent  bool      // the rows are found by their id: they are resources, not grants
}

// reads finds the tables of subqueries. IN VISIBLE is not among them: it reads only a key.
func (c condition) reads() (found []read) {
	for start, t := range c {
		if t != "select" {
			continue
		}
		sub, inFrom := c[start:c.end(start)], false
		for i := 0; i < len(sub); i++ {
			switch t := sub[i]; {
			case t == "(":
				i = sub.end(i + 1)
			case t == "where":
				inFrom = false
			case t == "from" && sub.at(i-1) != "distinct", t == "join", t == "," && inFrom:
				r := sub.readAt(i + 1)
				r.negated = c.at(start-3) == "not"
				found, inFrom = append(found, r), true
			}
		}
	}
	return found
}

// readAt describes the item of a subquery's FROM that begins at i.
func (c condition) readAt(i int) (r read) {
	if r.entity = c.at(i) == "visible"; r.entity {
		i++
	} else if c.at(i+1) == "." {
		i += 2
	}
	if r.name = unquote(c.at(i)); c.at(i+1) == "as" {
		i++
	}
	for j, t := range c {
		first := j
		if c.at(j-1) == "." {
			if first -= 2; unquote(c.at(first)) != r.name && c.at(first) != c.at(i+1) {
				continue
			}
		}
		r.columns = append(r.columns, t)
		r.parent = r.parent || unquote(t) == "id" && c.at(j+2) != actorID && c.at(first-2) != actorID
	}
	return r
}
