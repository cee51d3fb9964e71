package query

import (
	"slices"

	"github.com/tidewire/tidewire/live/row"
)

// Applications also filter by values that no entity shows and that protect nothing, such as the id
// or the slug of the user's own workspace. If those counted as secrets, responses would lack rows
// that their users have on the screen.

// isName reports whether a stored column has such values. Anybody can try out a flag or a numbered
// reference.
func (c *compiler) isName(column int) bool {
	t := c.q.terms[column]
	table := t.source.table
	isJunctionKey := len(table.Key) > 1 && slices.Contains(table.Key, column-t.source.base)
	switch {
	case t.Type.Kind == row.Bool, t.Type.Kind == row.Enum:
		return true
	case t.Type.Kind == row.Int && (isJunctionKey || c.referencedBy(column) != nil):
		return true
	case t.source.index == 0:
		return slices.Contains(c.admission.tenant.columns, column)
	}
	return len(c.entitiesOver(table)) == 0 && slices.Contains(c.admission.tenant.sources, t.source)
}

// referencedBy returns the table whose primary key a column refers to, or nil.
func (c *compiler) referencedBy(column int) *row.Table {
	t := c.q.terms[column]
	if t.source.derived != nil {
		return nil
	}
	for _, key := range c.foreignKeys(t.source.table.Name) {
		if !slices.Equal(key.Columns, []string{t.Name}) {
			continue
		}
		// The server may have no access to a table that nothing declares.
		target, err := c.catalog.Table(key.Target)
		if err == nil && slices.Equal(key.Targets, []string{soleKey(target)}) {
			return target
		}
	}
	return nil
}

// tenant is what an actor has to belong to in order to see a row.
type tenant struct {
	// columns are those of the row by which the access rules admit the actor, other than its key.
	columns []int
	// sources are the tables that where looks up by such a column, as
	// space IN (SELECT id FROM spaces …) does.
	sources []*source
}

func (q *Query) tenantOf(where, rules *node) (t tenant) {
	personal := slices.DeleteFunc(conjuncts(rules), func(rule *node) bool { return !q.selectsActors(rule) })
	var tests []*node
	conjunction(personal).everyLeaf(func(leaf *node) bool {
		if q.selectsActors(leaf) {
			tests = append(tests, leaf)
		}
		return true
	})
	t.columns = slices.DeleteFunc(q.ownColumnsOf(tests), func(column int) bool { return q.keyedBy(column) != nil })
	for _, join := range q.operandsOf(where).joins {
		for _, sides := range [][2]int{{join.col, join.col2}, {join.col2, join.col}} {
			if found := q.keyedBy(sides[1]); found != nil && slices.Contains(t.columns, sides[0]) {
				t.sources = append(t.sources, found)
			}
		}
	}
	return t
}

// selectsActors reports whether each way to satisfy a rule takes a match with the actor. A ban does
// not, and neither does a rule with an alternative for shared rows.
func (q *Query) selectsActors(rule *node) bool {
	switch rule.op {
	case opAnd:
		return slices.ContainsFunc(rule.kids, q.selectsActors)
	case opOr:
		return !slices.ContainsFunc(rule.kids, func(kid *node) bool { return !q.selectsActors(kid) })
	case opExists:
		return q.selectsActors(rule.sub.withLink()) || rule.sub.sources[0].derived != nil && q.operandsOf(rule).claims != nil
	case opEq, opIn, opContains, opParam:
		return q.operandsOf(rule).claims != nil
	}
	return false
}

// keyedBy returns the source whose primary key a term is or selects, or nil.
func (q *Query) keyedBy(term int) *source {
	if scalars := q.scalarsOf(term); len(scalars) == 1 && scalars[0].result >= 0 {
		term = scalars[0].result
	}
	if t := q.terms[term]; t.source != nil && t.Name == soleKey(t.source.table) {
		return t.source
	}
	return nil
}
