package query

import (
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/live/internal/plans"
	"github.com/tidewire/tidewire/live/row"
)

// subquery is a compiled SELECT.
type subquery struct {
	sources   []*source
	where     *node // with the conditions of joins and entities
	result    int   // the selected term, or -1
	aggregate string
	link      *node          // of IN: the left side equals result
	visible   *node          // the rules of its VISIBLE tables, or nil
	first     []row.OrderKey // if not nil, it gives only the first row of its first source in this order
	presumed  bool           // part of an access rule, which optimistic updates presume to hold
	described []InnerRows    // what clients are told of it, or nil
}

// subquery compiles a SELECT. The result is compiled only if it is wanted.
func (c *compiler) subquery(s *selection, wanted bool) (*subquery, operand) {
	if c.depth++; c.depth > maxSubqueries {
		c.fail(s.pos, "more than %d levels of subqueries", maxSubqueries)
	}
	c.scope = &scope{outer: c.scope, args: c.scope.args}
	var parts, access []*node
	for _, item := range s.from {
		if visible := c.from(item); visible != nil {
			parts = append(parts, visible)
			access = append(access, visible)
		}
		if item.writable {
			rules := c.writableRule(item.name, c.scope.sources[len(c.scope.sources)-1])
			parts = append(parts, rules...)
			access = append(access, rules...)
		}
		if item.on != nil {
			parts = append(parts, c.node(item.on, false))
		}
	}
	if s.where != nil {
		parts = append(parts, c.node(s.where, false))
	}
	sub := &subquery{sources: c.scope.sources, where: conjunction(parts), result: -1, aggregate: s.aggregate, presumed: c.part != "where" && c.part != "by"}
	c.q.guard(access, slices.DeleteFunc(slices.Clone(parts), func(n *node) bool { return slices.Contains(access, n) }))
	if len(access) > 0 {
		sub.visible = conjunction(access)
	}
	var result operand
	if wanted {
		result = c.selected(s)
		sub.result = c.use(result)
	}
	c.scope = c.scope.outer
	c.depth--
	return sub, result
}

// from adds a table to the scope, and returns the rule of its entity or its limit, or nil.
func (c *compiler) from(item fromItem) *node {
	name, pos := item.name.text, item.name.pos
	if len(c.q.sources) > maxSources {
		c.fail(pos, "more than %d tables in subqueries", maxSources)
	}
	if slices.ContainsFunc(c.scope.aliases, func(a string) bool { return strings.EqualFold(a, item.alias.text) }) {
		c.fail(pos, "%s is named twice: give it an alias", item.alias)
	}
	entity, known := c.entity(name)
	if item.visible {
		entity, known = c.limitedEntity(name)
	}
	switch {
	case item.visible && !known:
		c.fail(pos, "there is no entity %q", name)
	case item.writable && entity.Policy:
		c.fail(pos, "entity %q has a policy, which WRITABLE cannot apply: move the condition to its visible", name)
	case item.visible && entity.Policy:
		c.fail(pos, "entity %q has a policy, which VISIBLE cannot apply: move the condition to its visible", name)
	case item.visible:
		name = entity.From
	case item.schema.text != "":
		name = item.schema.text + "." + name
	case c.catalog.Schema != "":
		name = c.catalog.Schema + "." + name
	}
	s := c.q.addSource(c.table(name, item.name.kind == tokWord && !item.visible, pos))
	s.negated = c.negations > 0
	c.scope.aliases, c.scope.sources = append(c.scope.aliases, item.alias.text), append(c.scope.sources, s)
	if item.visible {
		return c.entityRule("entity "+item.name.text, entity.Visible, s, pos)
	}
	return c.entityRule(policiesLabel(s.table), c.limitOf(s.table.Identity(), "").Condition, s, pos)
}

// selected resolves the result of a subquery. SQL would also accept a column of the outer table,
// which turns a typing mistake into a rule that allows every row.
func (c *compiler) selected(s *selection) operand {
	own := &scope{aliases: c.scope.aliases, sources: c.scope.sources, args: c.scope.args}
	if first := own.sources[0]; s.byKey {
		if len(first.table.Key) != 1 && s.from[0].writable {
			c.fail(s.pos, "the entity's key has several columns, and WRITABLE needs one: put its update rule in a named rule, and call that")
		}
		if len(first.table.Key) != 1 {
			c.fail(s.pos, "the entity's key has several columns: use EXISTS (SELECT 1 FROM VISIBLE %s WHERE …)", own.aliases[0])
		}
		key := first.table.Key[0]
		return operand{kind: isColumn, text: first.table.Columns[key].Name, pos: s.pos, resolved: true, term: first.base + key}
	}
	if s.result == nil || s.result.kind != isColumn || s.result.calls("array") {
		c.fail(s.pos, "this subquery must select a column")
	}
	outer := c.scope
	c.scope = own
	result := c.resolve(*s.result)
	c.scope = outer
	return result
}

// quantified compiles IN and EXISTS. A UNION becomes an OR.
func (c *compiler) quantified(t test, not bool) *node {
	all, o := &node{op: opOr}, opExists
	if not {
		all.op, o = opAnd, opNotExists
		defer c.negate()()
	}
	for _, s := range t.selects {
		if s.aggregate != "" {
			c.fail(s.pos, "%s() always gives one row: compare the subquery with =, < or >", s.aggregate)
		}
		n := c.leaf(o)
		var result operand
		if n.sub, result = c.subquery(s, t.op == "in"); t.op == "in" {
			if t.left.kind == isClock {
				c.fail(t.left.pos, "compare $now inside the subquery")
			}
			n.sub.link = c.markExpressions(c.compare(t.left, opEq, result))
		}
		// A client cannot tell which of its records are writable.
		if c.part == "where" && c.depth == 0 && len(s.from) == 1 && !s.from[0].writable {
			var entity string
			if s.from[0].visible {
				entity = s.from[0].name.text
			}
			n.sub.described = c.describe(n.sub, entity)
		}
		n.exact = false
		c.q.planLookups(n)
		all.kids = append(all.kids, n)
	}
	if len(all.kids) == 1 {
		return all.kids[0]
	}
	return all
}

// scalar compiles a subquery that gives one value.
func (c *compiler) scalar(s *selection) int {
	defer c.negate()()
	sub, _ := c.subquery(s, s.aggregate != "count" || s.result != nil)
	typ := row.Type{Kind: row.Int, Engine: c.q.Table.Engine}
	if s.aggregate != "count" {
		typ = c.typ(sub.result)
	}
	return c.addTerm("a scalar subquery", typ, sub)
}

func (s *source) alias() string { return "_s" + strconv.Itoa(s.index) }

func (w *writer) quantified(n *node) {
	not := strings.Repeat("NOT ", bit(n.op == opNotExists))
	switch link := n.sub.link; {
	case w.looksUp(n):
		sub, single := *n.sub, w.single
		sub.where, w.single = conjunction([]*node{link, sub.where}), true
		w.text("EXISTS ")
		w.subquery(&sub)
		w.single = single
		return
	case link == nil:
		w.text(not, "EXISTS ")
	case link.col2 >= 0:
		w.column(link.col)
		w.text(" ", not, "IN ")
	default:
		w.arg(link.arg)
		w.text(" ", not, "IN ")
	}
	w.subquery(n.sub)
}

// looksUp reports whether an IN over a primary key is asked for few values. Written as EXISTS it
// finds these rows, where IN would make the database collect every key that the actor may see.
func (w *writer) looksUp(n *node) bool {
	q, link, s := w.q, n.sub.link, n.sub.sources[0]
	if n.op == opExists && link != nil && link.col2 < 0 && q.Table.Name == plans.NoTable {
		return true // a condition without a row asks about one value
	}
	if n.op != opExists || link == nil || s.derived != nil || !slices.Equal(s.table.Key, []int{link.col2 - s.base}) {
		return false
	}
	return w.single || pinned(q.where, link.col, true) ||
		len(q.Table.Key) > 0 && !slices.ContainsFunc(q.Table.Key, func(k int) bool { return !pinned(q.where, k, true) })
}

func (w *writer) subquery(sub *subquery) {
	w.nested++
	w.text("(SELECT ", sub.aggregate, "(")
	switch {
	case sub.result < 0:
		w.text("1")
	case w.q.terms[sub.result].source == nil: // an expression
		w.guardedBy(sub.visible, func() { w.column(sub.result) })
	default:
		w.column(sub.result)
	}
	w.text(") FROM ")
	for i, s := range sub.sources {
		w.text(strings.Repeat(", ", bit(i > 0)))
		w.table(s)
		w.text(" AS ", s.alias())
	}
	w.text(" WHERE ")
	w.node(sub.where)
	if sub.first != nil {
		w.text(" ORDER BY ")
		w.orderKeys(sub.first, sub.sources[0].base)
		w.text(" LIMIT 1")
	}
	if w.lock && sub.sources[0].derived == nil && sub.aggregate == "" && w.q.Table.Engine == row.PostgreSQL {
		w.text(" FOR SHARE")
	}
	w.text(")")
	w.nested--
}
