package query

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/live/row"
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
	t, _ := clauses[0].(test)
	if len(t.selects) != 1 || len(t.selects[0].from) != 1 || t.not {
		return false
	}
	from := t.selects[0].from[0]
	ofParent := from.name.text == parentEntity || slices.Contains(c.security().Inner[from.name.text].AppliedBy, parentEntity)
	if !from.visible || from.writable || from.on != nil || !ofParent {
		return false
	}
	column, ok := referenceIn(t, n.parent.Table)
	return ok && slices.Contains(n.Links, Link{findColumn(child, column), n.parent.Table.Key[0]})
}

// asksSignedIn reports whether a condition is $actor.id IS NOT NULL.
func asksSignedIn(e expr) bool {
	t, _ := e.(test)
	return t.op == "null" && t.not && t.left.kind == isParam && t.left.text == actorPrefix+"id"
}

// referenceIn returns the outer column that a test looks for among the keys of its subquery's one
// table. ok is false if the test does anything else. It has one of these forms:
//
//	issue_id IN VISIBLE issue
//	issue_id IN (SELECT id FROM VISIBLE issue)
//	EXISTS (SELECT 1 FROM VISIBLE issue i WHERE i.id = comment.issue_id)
func referenceIn(t test, inner *row.Table) (column operand, ok bool) {
	s := t.selects[0]
	alias := s.from[0].alias.text
	isKey := func(o operand) bool { return isPlainColumn(o) && findColumn(inner, o) == inner.Key[0] }
	if s.aggregate != "" {
		return column, false
	}
	if t.op == "in" {
		selectsKey := s.byKey || s.result != nil && isKey(*s.result)
		return t.left, selectsKey && s.where == nil && isPlainColumn(t.left)
	}
	join, _ := s.where.(test)
	if t.op != "exists" || join.op != "=" || join.not || join.list || len(join.args) != 1 || join.selects != nil {
		return column, false
	}
	key, outer := join.left, join.args[0]
	if outer.table == alias {
		key, outer = outer, key
	}
	isOuter := outer.table != "" && !strings.EqualFold(outer.table, alias)
	return outer, key.table == alias && isKey(key) && isOuter && isPlainColumn(outer)
}

func isPlainColumn(o operand) bool { return o.kind == isColumn && o.call == nil }
