package accesslint

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/syntax"
)

// The linter judges a rule by the names in its tests. So that equal rules get equal warnings, it
// never looks at a rule as written, but at one spelling of its syntax tree. For example,
// NOT (a OR (SELECT count(*) FROM t) > 0) is spelled (not a and not exists (select from t)).

// normalize returns a condition, or its negation, with NOT moved into the tests and each test in
// its simplest form. It does not enter subqueries, and does not tell unknown from false.
func normalize(e syntax.Expr, negate bool) syntax.Expr {
	switch e := e.(type) {
	case syntax.Logical:
		if e.Truth {
			return normalize(e.Args[1], negate)
		}
		if e.Op == "not" {
			return normalize(e.Args[0], !negate)
		}
		joined := syntax.Logical{Op: e.Op}
		if negate {
			joined.Op = map[string]string{"and": "or", "or": "and"}[e.Op]
		}
		for _, arg := range e.Args {
			joined.Args = append(joined.Args, normalize(arg, negate))
		}
		return joined
	case syntax.Test:
		e.Not = e.Not != negate
		return normalizeTest(e)
	}
	return nil
}

func normalizeTest(t syntax.Test) syntax.Expr {
	switch {
	case t.Op == "between":
		low := syntax.Test{Left: t.Left, Op: ">=", Args: t.Args[:1]}
		high := syntax.Test{Left: t.Left, Op: "<=", Args: t.Args[1:]}
		return normalize(syntax.Logical{Op: "and", Args: []syntax.Expr{low, high}}, t.Not)
	case t.Op == "" && t.Not && t.Left.Kind == syntax.IsTrue:
		return syntax.Test{Left: syntax.Operand{Kind: syntax.IsFalse, Text: "false"}}
	case t.Op == "" && t.Not && t.Left.Kind == syntax.IsFalse:
		return syntax.Test{Left: syntax.Operand{Kind: syntax.IsTrue, Text: "true"}}
	case t.Op == "in" && !t.List && len(t.Args) == 1:
		t.Op = "="
	}
	return countAsExists(t)
}

var (
	// mirrored has the operator that holds when the sides of a comparison are swapped.
	mirrored = map[string]string{"=": "=", "<>": "<>", "<": ">", "<=": ">=", ">": "<", ">=": "<="}
	// meansNoRows has the comparisons of a count that ask only whether there are rows.
	meansNoRows = map[string]bool{"= 0": true, "<= 0": true, "< 1": true, "<> 0": false, "> 0": false, ">= 1": false}
)

// countAsExists returns the EXISTS that a comparison of count(*) amounts to, or else the test.
func countAsExists(t syntax.Test) syntax.Test {
	if mirrored[t.Op] == "" {
		return t
	}
	count, number := t.Left, t.Args[0]
	op := t.Op
	if count.Kind == syntax.IsNumber {
		count, number = number, count
		op = mirrored[op]
	}
	none, known := meansNoRows[op+" "+number.Text]
	if !known || number.Kind != syntax.IsNumber || !count.Calls("select") {
		return t
	}
	s := count.Call.Scalar
	if s.Aggregate != "count" || s.Result != nil {
		return t
	}
	return syntax.Test{Op: "exists", Not: t.Not != none, Selects: []*syntax.Selection{s}}
}

// spell returns the tokens of a condition in normal form. A negated test begins with not.
func spell(e syntax.Expr) condition {
	switch e := normalize(e, false).(type) {
	case syntax.Logical:
		return spellList(e.Args, e.Op, spell)
	case syntax.Test:
		if e.Not {
			return append(condition{"not"}, spellTest(e)...)
		}
		return spellTest(e)
	}
	return nil
}

// spellList spells items within parentheses.
func spellList[T any](items []T, separator string, spellItem func(T) condition) condition {
	c := condition{"("}
	for i, item := range items {
		if i > 0 {
			c = append(c, separator)
		}
		c = append(c, spellItem(item)...)
	}
	return append(c, ")")
}

// forUpdate is the token that follows IN VISIBLE entity in the spelling of IN WRITABLE.
const forUpdate = "for update"

func spellTest(t syntax.Test) condition {
	subqueries := spellList(t.Selects, "union", func(s *syntax.Selection) condition { return spellSelection(s, t.Op) })
	if t.Op == "exists" {
		return append(condition{"exists"}, subqueries...)
	}
	left := spellOperand(t.Left)
	switch {
	case t.Op == "":
		return left
	case t.Op == "null":
		return append(left, "is", "null")
	case t.Op == "set":
		return append(left, "in", "set", spellName(t.Set))
	case len(t.Selects) > 0 && t.Selects[0].ByKey && t.Selects[0].From[0].Writable:
		return append(left, "in", "visible", spellName(t.Selects[0].From[0].Name.Text), forUpdate)
	case len(t.Selects) > 0 && t.Selects[0].ByKey:
		return append(left, "in", "visible", spellName(t.Selects[0].From[0].Name.Text))
	case len(t.Selects) > 0:
		return slices.Concat(left, condition{"in"}, subqueries)
	case t.Op == "in", t.Op == "any":
		return slices.Concat(left, condition{"in"}, spellList(t.Args, ",", spellOperand))
	}
	return slices.Concat(left, condition{t.Op}, spellOperand(t.Args[0]))
}

func spellOperand(o syntax.Operand) condition {
	text := strings.ToLower(o.Text)
	switch {
	case o.Calls("select"):
		return slices.Concat(condition{"("}, spellSelection(o.Call.Scalar, ""), condition{")"})
	case o.Calls("::"):
		return spellOperand(o.Call.Args[0])
	case o.Call != nil: // Operators are spelled as functions.
		return append(condition{o.Call.Name}, spellList(o.Call.Args, ",", spellOperand)...)
	case o.Kind == syntax.IsParam:
		text = "$" + text
	case o.Kind == syntax.IsString, o.Kind == syntax.IsTyped:
		text = sqltext.Literal(text)
	case o.Kind == syntax.IsColumn && !o.Bare:
		text = spellName(text)
	}
	if o.Table != "" {
		return condition{spellName(o.Table), ".", text}
	}
	return condition{text}
}

// spellSelection spells a subquery of a test with the given operator. It omits schemas, and the
// result that EXISTS ignores.
func spellSelection(s *syntax.Selection, op string) condition {
	c := condition{"select"}
	if s.Result != nil && op != "exists" {
		c = append(c, spellOperand(*s.Result)...)
	}
	keyword := "from"
	for _, item := range s.From {
		c = append(c, keyword)
		keyword = "join"
		if item.Visible {
			c = append(c, "visible")
		}
		c = append(c, spellName(item.Name.Text))
		if item.Alias != item.Name {
			c = append(c, "as", spellName(item.Alias.Text))
		}
		if item.On != nil {
			c = slices.Concat(c, condition{"on"}, spell(item.On))
		}
	}
	if s.Where != nil {
		c = slices.Concat(c, condition{"where"}, spell(s.Where))
	}
	return c
}

// spellName quotes a name only if it could be taken for something else.
func spellName(name string) string {
	name = strings.ToLower(name)
	if plainName.MatchString(name) && !slices.Contains(keywords, name) {
		return name
	}
	return sqltext.Quote(name)
}
