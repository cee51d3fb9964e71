package query

import (
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// A query that reads an entity with row security is also limited by the policies of its other
// tables. The compiler asks the engine for that limit wherever it meets a table, except in two
// places:
//
//   - The rule of an entity means the same in every query.
//   - A negation in visible is a deny list, whose hidden rows must count too.

// limitOf returns what policies add to a read of a table, through an entity or, for "", directly.
func (c *compiler) limitOf(table row.Name, entity string) PolicyLimit {
	ask := c.catalog.Limit
	if ask == nil || c.entityRules > 0 || c.part == "entity" {
		return PolicyLimit{}
	}
	limit := ask(TableRead{Table: table, Entity: entity, DenyList: c.part == "visible" && c.negations > 0})
	if limit.Unplanned {
		c.fail(0, "the policies of %s have not been read", table)
	}
	if c.withholds(table) {
		c.noteWithheldRead(table)
		return PolicyLimit{Condition: c.catalog.NoRows(), Columns: limit.Columns}
	}
	return limit
}

// limitedEntity returns a declared entity together with its limit.
func (c *compiler) limitedEntity(name string) (Visibility, bool) {
	entity, known := c.entity(name)
	if !known {
		return entity, false
	}
	return entity.limitedBy(c.limitOf(row.ParseName(c.q.Table.Engine, entity.From), name)), true
}

func (v Visibility) limitedBy(limit PolicyLimit) Visibility {
	v.Visible = Both(v.Visible, limit.Condition)
	return v.Narrow(limit.Columns)
}

// entityRule compiles the condition of an entity or of a limit for a source. It returns nil if the
// condition is empty.
func (c *compiler) entityRule(label, condition string, s *source, pos int) *node {
	if strings.TrimSpace(condition) == "" {
		return nil
	}
	in := scopeOf(s)
	in.args = map[string]syntax.Operand{}
	defer c.enterEntity()()
	c.entityRules++
	defer func() { c.entityRules-- }()
	defer func(outer int) { c.negationsAroundRule = outer }(c.negationsAroundRule)
	c.negationsAroundRule = c.negations
	return c.expand(label, condition, in, false, pos)
}

// policiesLabel names the limit of a table in errors.
func policiesLabel(t *row.Table) string { return "the policies of " + t.Identity().String() }
