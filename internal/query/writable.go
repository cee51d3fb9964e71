package query

import (
	"cmp"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// writableRule compiles what IN WRITABLE requires beyond IN VISIBLE: the entity's rules for the row
// before and after an update, and PostgreSQL's policies. s is the source of the entity's table.
func (c *compiler) writableRule(entity sqltext.Token, s *source) (parts []*node) {
	name := entity.Text
	var permit Permit
	if ask := c.catalog.Updates; ask != nil {
		var err error
		if permit, err = ask(name); err != nil {
			c.fail(entity.Pos, "WRITABLE %s: %v", name, err)
		}
	}
	rules := append(c.catalog.Entities[name].updateRules(name), labeledRule{partLabel(name, "update policies"), permit.Condition})
	for _, rule := range rules {
		if n := c.entityRule(rule.label, rule.condition, s, entity.Pos); n != nil {
			parts = append(parts, n)
		}
	}
	if permit.Before != "" {
		parts = append(parts, c.probe(permit, s))
	}
	return parts
}

// labeledRule is a condition with its name in errors.
type labeledRule struct{ label, condition string }

// partLabel names a condition of an entity other than its visible.
func partLabel(entity, part string) string { return "entity " + entity + " (" + part + ")" }

// updateRules returns the conditions that an update without a change has to meet. They may be
// empty.
func (v Visibility) updateRules(entity string) []labeledRule {
	return []labeledRule{
		{partLabel(entity, "update rule"), cmp.Or(strings.TrimSpace(v.Update), v.Write)},
		{partLabel(entity, "update_check"), v.UpdateCheck},
	}
}

// probeName stands for a probe in explanations, where its SQL would tell an operator nothing.
const probeName = "PostgreSQL's UPDATE policies"

// probe compiles the expression by which PostgreSQL decides whether a row may be updated.
func (c *compiler) probe(permit Permit, s *source) *node {
	sql := []any{permit.Before}
	for i, k := range s.table.Key {
		if i > 0 {
			sql = append(sql, ", ")
		}
		sql = append(sql, c.use(syntax.Operand{Term: s.base + k}))
	}
	sql = append(sql, permit.After)
	n := c.leaf(opTrue)
	n.col = c.addTerm(probeName, row.Type{Kind: row.Bool, Engine: row.PostgreSQL}, sql...)
	return c.markExpressions(n)
}
