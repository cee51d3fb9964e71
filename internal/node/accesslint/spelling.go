package accesslint

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// The linter judges a rule by the names in its tests. So that equal rules get equal warnings, it
// never looks at a rule as written, but at one spelling of its syntax tree. For example,
// NOT (a OR (SELECT count(*) FROM t) > 0) is spelled (not a and not exists (select from t)).

// spell returns the tokens of a condition in normal form. A negated test begins with not.
func spell(e syntax.Expr) condition {
	switch e := syntax.Normalize(e, false).(type) {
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
