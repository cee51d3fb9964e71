package query

import (
	"maps"
	"slices"
	"strings"
)

// A client can only send a value that it may know. It knows the columns that an entity shows, of
// the rows that the entity shows to it. So a hidden token is a secret from everybody, and the code
// of a share link is one from those who may not see that link.

// isSecret reports whether a stored column is hidden from all clients. So are those of an inner
// table without an entity, except for the key of a junction.
func (c *compiler) isSecret(column int) bool {
	t := c.q.terms[column]
	table := t.source.table
	if t.source.index == 0 {
		return !slices.Contains(c.catalog.Entities[c.q.Definition.Entity].Shown(table), t.Name)
	}
	isJunctionKey := len(table.Key) > 1 && slices.Contains(table.Key, column-t.source.base)
	return !isJunctionKey && c.entitiesShowing(column) == nil
}

func (c *compiler) entitiesShowing(column int) (names []string) {
	t := c.q.terms[column]
	for _, name := range slices.Sorted(maps.Keys(c.catalog.Entities)) {
		if e := c.catalog.Entities[name]; e.isOver(t.source.table) && slices.Contains(e.Shown(t.source.table), t.Name) {
			names = append(names, name)
		}
	}
	return names
}

// readsOnlyShownColumns reports whether a test reads no other table, no secret and no claim.
func (c *compiler) readsOnlyShownColumns(test *node) bool {
	read := c.q.operandsOf(test)
	isOther := func(column int) bool { return c.q.terms[column].source.index != 0 || c.isSecret(column) }
	return test.sub == nil && !read.actor && !slices.ContainsFunc(read.columns, isOther)
}

// whereKnown returns the conditions on their rows under which the actor knows some stored columns.
// It returns nil if the actor always does.
func (c *compiler) whereKnown(columns []int) (conditions []*node) {
	for _, column := range columns {
		condition, isCompiled := c.admission.known[column]
		if !isCompiled {
			condition = c.compileKnown(column)
			c.admission.known[column] = condition
		}
		if condition != nil {
			conditions = append(conditions, condition)
		}
	}
	return conditions
}

func (c *compiler) compileKnown(column int) *node {
	if c.isSecret(column) {
		return c.constant(false)
	}
	from, entities := c.q.terms[column].source, c.entitiesShowing(column)
	if from.index == 0 || entities == nil || slices.Contains(entities, from.entity) {
		return nil
	}
	rules := map[string]string{}
	for _, name := range entities {
		if e, _ := c.entity(name); !e.Policy { // SQL cannot tell which rows a policy shows.
			rules[name] = strings.TrimSpace(e.Visible)
		}
	}
	if slices.Contains(slices.Collect(maps.Values(rules)), "") {
		return nil
	}
	c.depth++ // The rules stand within the subquery of the column.
	defer func() { c.depth-- }()
	anyRule := &node{op: opOr, kids: []*node{c.constant(false)}}
	for _, name := range slices.Sorted(maps.Keys(rules)) {
		anyRule.kids = append(anyRule.kids, c.entityRule("entity "+name, rules[name], from, 0))
	}
	return anyRule
}
