package query

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// Applications also filter by values that no entity shows and that protect nothing, such as the id
// or the slug of the user's own workspace. If those counted as secrets, responses would lack rows
// that their users have on the screen.

// rulesOfReference returns the conditions under which a column names a row that the actor knows of.
func (c *compiler) rulesOfReference(column int) (rules []string) {
	t := c.q.terms[column]
	if parent := c.referencedBy(column); parent != nil {
		for _, name := range c.entitiesOver(parent) {
			if !c.catalog.Entities[name].Policy {
				rules = append(rules, sqltext.Quote(t.Name)+" IN VISIBLE "+sqltext.Quote(name))
			}
		}
	}
	if t.Type.Kind == row.Int && c.q.isInJunctionKey(column) && c.isID(column) {
		// Anybody can count through such ids. A larger one may be random.
		rules = append(rules, fmt.Sprintf("%s BETWEEN 0 AND %d", sqltext.Quote(t.Name), math.MaxInt32))
	}
	return rules
}

func (q *Query) isInJunctionKey(column int) bool {
	from := q.terms[column].source
	return len(from.table.Key) > 1 && slices.Contains(from.table.Key, column-from.base)
}

func endsInID(name string) bool { return strings.HasSuffix(strings.ToLower(name), "id") }

// isID reports whether a column is named like an id or an entity, or refers to an id. Any other
// number may be a PIN.
func (c *compiler) isID(column int) bool {
	t := c.q.terms[column]
	if parent := c.referencedBy(column); parent != nil && endsInID(soleKey(parent)) {
		return true
	}
	named, isEntity := c.catalog.Entities[t.Name]
	return endsInID(t.Name) || isEntity && !named.isOver(t.source.table)
}

// tagNames are the columns by which a junction classifies rows.
var tagNames = []string{"tag", "tag_name", "label", "category", "year", "month", "version"}

// isTag reports whether a column is such a one, and no entity says who may see it.
func (c *compiler) isTag(column int) bool {
	t := c.q.terms[column]
	return c.q.isInJunctionKey(column) && len(c.entitiesOver(t.source.table)) == 0 && slices.Contains(tagNames, strings.ToLower(t.Name))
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

// tenantNames are the columns of a tenant that its members know. Any other may hold a key.
var tenantNames = []string{"slug", "name", "handle", "subdomain"}

// membershipsFor returns the tests of the access rules by which a column names the actor's own
// tenant. That is the row's space, or the slug in space IN (SELECT id FROM spaces WHERE slug = …).
func (c *compiler) membershipsFor(column int) (tests []*node) {
	a, t := c.admission, c.q.terms[column]
	if t.source.index == 0 {
		return c.q.testsThatTie(column, a.rules)
	}
	if len(c.entitiesOver(t.source.table)) > 0 || !slices.Contains(tenantNames, strings.ToLower(t.Name)) {
		return nil
	}
	for _, sides := range a.joins {
		if c.q.keyedBy(sides[0]) == t.source && c.q.keyedBy(sides[1]) == nil {
			tests = append(tests, c.q.testsThatTie(sides[1], a.rules)...)
		}
	}
	return tests
}

// joinedTerms returns the terms that a condition equates, in both orders.
func (q *Query) joinedTerms(n *node) (pairs [][2]int) {
	for _, join := range q.operandsOf(n).joins {
		pairs = append(pairs, [2]int{join.col, join.col2}, [2]int{join.col2, join.col})
	}
	return pairs
}

// testsThatTie returns the tests of a rule that equate a column with a claim, or with a column of
// the actor's memberships.
func (q *Query) testsThatTie(column int, rule *node) (tests []*node) {
	for _, kid := range rule.kids {
		tests = append(tests, q.testsThatTie(column, kid)...)
	}
	if !rule.leaf() || !q.selectsActors(rule) {
		return tests
	}
	isJoin := func(n *node) bool { return n.op == opEq && n.col2 >= 0 && (n.col == column || n.col2 == column) }
	if rule.col == column && rule.op != opContains || rule.op == opExists && slices.ContainsFunc(conjuncts(rule.sub.withLink()), isJoin) {
		return []*node{rule}
	}
	return nil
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
