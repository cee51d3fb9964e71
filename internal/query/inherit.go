package query

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// inherits reports whether the rule of an include's rows says no more than that the parent row is
// visible. Every row that the join finds for a shown parent passes such a rule. Translated policies
// may also ask for a signed-in actor, which is implied if the parent's rule does so too.
func (c *compiler) inherits(n *Nested, visible string, child *row.Table) bool {
	e, _ := parseWhere("", visible)
	clauses := clausesOf(e)
	parentEntity := n.parent.Definition.Entity
	parentRule, _ := parseWhere("", c.catalog.Entities[parentEntity].Visible)
	if slices.ContainsFunc(clausesOf(parentRule), asksSignedIn) {
		clauses = slices.DeleteFunc(clauses, asksSignedIn)
	}
	if len(clauses) != 1 || len(n.parent.Table.Key) != 1 {
		return false
	}
	if child.ExactKey.Any() && child.Identity() == n.parent.Table.Identity() {
		return false // The rule may be stricter than the join: see [compiler.linkByExactKey].
	}
	t, _ := clauses[0].(syntax.Test)
	if len(t.Selects) != 1 || len(t.Selects[0].From) != 1 || t.Not {
		return false
	}
	from := t.Selects[0].From[0]
	ofParent := from.Name.Text == parentEntity || slices.Contains(c.catalog.Inner[from.Name.Text].AppliedBy, parentEntity)
	if !from.Visible || from.Writable || from.On != nil || !ofParent {
		return false
	}
	column, ok := referenceIn(t, n.parent.Table)
	return ok && slices.Contains(n.Links, Link{findColumn(child, column), n.parent.Table.Key[0]})
}

// markJunction notes in a parsed join which subquery reads its junction, and whether that inherits
// its rule. The junction is the first subquery of a join.
func (n *Nested) markJunction(join syntax.Expr) {
	if subqueries := syntax.All[*syntax.Selection](join); n.Through && len(subqueries) > 0 {
		subqueries[0].OfJunction = true
		subqueries[0].From[0].Inherited = n.junctionInherited
	}
}

// asksSignedIn reports whether a condition is $actor.id IS NOT NULL.
func asksSignedIn(e syntax.Expr) bool {
	t, _ := e.(syntax.Test)
	return t.Op == "null" && t.Not && t.Left.Kind == syntax.IsParam && t.Left.Text == actorPrefix+"id"
}

// referenceIn returns the outer column that a test looks for among the keys of its subquery's one
// table. ok is false if the test does anything else. It has one of these forms:
//
//	issue_id IN VISIBLE issue
//	issue_id IN (SELECT id FROM VISIBLE issue)
//	EXISTS (SELECT 1 FROM VISIBLE issue i WHERE i.id = comment.issue_id)
func referenceIn(t syntax.Test, inner *row.Table) (column syntax.Operand, ok bool) {
	s := t.Selects[0]
	alias := s.From[0].Alias.Text
	isKey := func(o syntax.Operand) bool { return isPlainColumn(o) && findColumn(inner, o) == inner.Key[0] }
	if s.Aggregate != "" {
		return column, false
	}
	if t.Op == "in" {
		selectsKey := s.ByKey || s.Result != nil && isKey(*s.Result)
		return t.Left, selectsKey && s.Where == nil && isPlainColumn(t.Left)
	}
	join, _ := s.Where.(syntax.Test)
	if t.Op != "exists" || join.Op != "=" || join.Not || join.List || len(join.Args) != 1 || join.Selects != nil {
		return column, false
	}
	key, outer := join.Left, join.Args[0]
	if outer.Table == alias {
		key, outer = outer, key
	}
	isOuter := outer.Table != "" && !strings.EqualFold(outer.Table, alias)
	return outer, key.Table == alias && isKey(key) && isOuter && isPlainColumn(outer)
}

func isPlainColumn(o syntax.Operand) bool { return o.Kind == syntax.IsColumn && o.Call == nil }
