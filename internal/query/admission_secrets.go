package query

import (
	"maps"
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
)

// A client can only send a value that it may know. It knows the columns that an entity shows, of
// the rows that the entity shows to it. So a hidden token is a secret from everybody, and the code
// of a share link is one from those who may not see that link.

// isHidden reports whether the entity hides a column of the query's own table.
func (c *compiler) isHidden(column int) bool {
	return !slices.Contains(c.catalog.Entities[c.q.Definition.Entity].Shown(c.q.Table), c.q.terms[column].Name)
}

// isShown reports whether a stored column is read through an entity that shows it.
func (c *compiler) isShown(column int) bool {
	from := c.q.terms[column].source
	return from.index == 0 && !c.isHidden(column) || slices.Contains(c.entitiesShowing(column), from.entity)
}

// isSecret reports whether no client knows a stored column, as far as SQL can tell.
func (c *compiler) isSecret(column int) bool {
	known := c.whereKnown([]int{column})
	return known != nil && known[0].op == opConst
}

func (c *compiler) entitiesOver(t *row.Table) []string {
	names := slices.Sorted(maps.Keys(c.catalog.Entities))
	return slices.DeleteFunc(names, func(name string) bool { return !c.catalog.Entities[name].isOver(t) })
}

// entitiesShowing returns those that show a column of an inner table.
func (c *compiler) entitiesShowing(column int) (names []string) {
	t := c.q.terms[column]
	for _, name := range c.entitiesOver(t.source.table) {
		if t.source.index > 0 && slices.Contains(c.catalog.Entities[name].Shown(t.source.table), t.Name) {
			names = append(names, name)
		}
	}
	return names
}

// readsOnlyShownColumns reports whether a test reads no other table, no secret and no claim.
func (c *compiler) readsOnlyShownColumns(test *node) bool {
	read := c.q.operandsOf(test)
	isOther := func(column int) bool { return c.q.terms[column].source.index != 0 || c.isHidden(column) }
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
	from, entities := c.q.terms[column].source, c.entitiesShowing(column)
	hasFewValues := c.typ(column).Kind == row.Bool || c.typ(column).Kind == row.Enum
	if c.isShown(column) || hasFewValues || c.isTag(column) {
		return nil
	}
	var rules []string
	for _, name := range entities {
		if e, _ := c.entity(name); !e.Policy { // Only a search can ask a policy.
			rules = append(rules, Restriction(e.Visible))
		}
	}
	if slices.Contains(rules, "") {
		return nil
	}
	anyRule := &node{op: opOr, kids: c.membershipsFor(column)}
	for _, rule := range append(rules, c.rulesOfReference(column)...) {
		if c.admission.UsesOtherRules {
			anyRule.kids = append(anyRule.kids, c.ruleFor(from, rule))
		} else {
			c.admission.NeedsOtherRules = true
		}
	}
	if anyRule.kids == nil {
		return c.constant(false)
	}
	return anyRule
}

// ruleFor compiles the condition of an entity for a source whose subquery has been compiled.
func (c *compiler) ruleFor(from *source, rule string) *node {
	c.depth++
	defer func() { c.depth-- }()
	return c.entityRule("the rule of "+from.table.Table, rule, from, 0)
}

// noteAssumedSecrets notes the columns of a test that are secrets only for lack of an entity.
func (c *compiler) noteAssumedSecrets(test *node) {
	for _, column := range c.q.operandsOf(test).columns {
		t := c.q.terms[column]
		// An id is mostly the actor's own, or in a claim.
		if c.isSecret(column) && len(c.entitiesOver(t.source.table)) == 0 && !c.isID(column) {
			c.admission.AssumedSecrets = append(c.admission.AssumedSecrets, t.source.table.Table+"."+t.Name)
		}
	}
}
