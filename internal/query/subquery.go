package query

import (
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/query/syntax"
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
	// fromOutside means that an admission reads it for one outer row at a time.
	fromOutside bool
	// correlated means that a read of a list does so too: see [compiler.keepCorrelated].
	correlated bool
	long       *longForm // nil unless a long list has a better form
	selects    selection

	// These are set for a scalar subquery: see [writer.timedLeaf].
	hasTwoReadings, denies bool
}

// subquery compiles a SELECT. The result is compiled only if it is wanted.
func (c *compiler) subquery(s *syntax.Selection, wanted bool) (*subquery, syntax.Operand) {
	if c.depth++; c.depth > maxSubqueries*c.scale() {
		c.fail(s.Pos, "more than %d levels of subqueries", maxSubqueries*c.scale())
	}
	c.scope = &scope{outer: c.scope, args: c.scope.args}
	earlier := c.withheldReads()
	var parts, access []*node
	for _, item := range s.From {
		if visible := c.from(item); visible != nil {
			parts = append(parts, visible)
			access = append(access, visible)
		}
		if item.Writable {
			rules := c.writableRule(item.Name, c.scope.sources[len(c.scope.sources)-1])
			parts = append(parts, rules...)
			access = append(access, rules...)
		}
		if item.On != nil {
			parts = append(parts, c.node(item.On, false))
		}
	}
	if s.Where != nil {
		parts = append(parts, c.node(s.Where, false))
	}
	sub := &subquery{sources: c.scope.sources, where: conjunction(parts), result: -1, aggregate: s.Aggregate, presumed: c.part != "where" && c.part != "by"}
	c.q.guard(access, slices.DeleteFunc(slices.Clone(parts), func(n *node) bool { return slices.Contains(access, n) }))
	if len(access) > 0 {
		sub.visible = conjunction(access)
	}
	var result syntax.Operand
	if wanted {
		result = c.selected(s)
		sub.result = c.use(result)
	}
	if c.catalog.Anonymous && sub.where.needsActorID() {
		c.forgetWithheldReads(earlier)
	}
	c.scope = c.scope.outer
	c.depth--
	return sub, result
}

// from adds a table to the scope, and returns the rule of its entity or its limit, or nil.
func (c *compiler) from(item syntax.FromItem) *node {
	name, pos := item.Name.Text, item.Name.Pos
	c.checkRoomForSource(pos)
	if slices.ContainsFunc(c.scope.aliases, func(a string) bool { return strings.EqualFold(a, item.Alias.Text) }) {
		c.fail(pos, "%s is named twice: give it an alias", item.Alias)
	}
	entity, known := c.entity(name)
	if item.Visible {
		entity, known = c.limitedEntity(name)
	}
	switch {
	case item.Visible && !known:
		c.fail(pos, "there is no entity %q", name)
	case item.Writable && entity.Policy:
		c.fail(pos, "entity %q has a policy, which WRITABLE cannot apply: move the condition to its visible", name)
	case item.Visible && entity.Policy:
		c.fail(pos, "entity %q has a policy, which VISIBLE cannot apply: move the condition to its visible", name)
	case item.Visible:
		name = entity.From
	case item.Schema.Text != "":
		name = item.Schema.Text + "." + name
	case c.catalog.Schema != "":
		name = c.catalog.Schema + "." + name
	}
	s := c.q.addSource(c.table(name, item.Name.Kind == sqltext.Word && !item.Visible, pos))
	s.negated = c.negations > 0
	s.inRule = c.inAccessRule() || item.Visible && c.part == "where"
	c.scope.aliases, c.scope.sources = append(c.scope.aliases, item.Alias.Text), append(c.scope.sources, s)
	if item.Visible {
		c.reportEntity(s, item.Name.Text)
	}
	if item.Inherited {
		return nil
	}
	if item.Visible {
		return c.entityRule("entity "+item.Name.Text, entity.Visible, s, pos)
	}
	c.reportTable(s)
	return c.entityRule(policiesLabel(s.table), c.limitOf(s.table.Identity(), "").Condition, s, pos)
}

// selected resolves the result of a subquery. SQL would also accept a column of the outer table,
// which turns a typing mistake into a rule that allows every row.
func (c *compiler) selected(s *syntax.Selection) syntax.Operand {
	own := &scope{aliases: c.scope.aliases, sources: c.scope.sources, args: c.scope.args}
	if first := own.sources[0]; s.ByKey {
		if len(first.table.Key) != 1 && s.From[0].Writable {
			c.fail(s.Pos, "the entity's key has several columns, and WRITABLE needs one: put its update rule in a named rule, and call that")
		}
		if len(first.table.Key) != 1 {
			c.fail(s.Pos, "the entity's key has several columns: use EXISTS (SELECT 1 FROM VISIBLE %s WHERE …)", own.aliases[0])
		}
		key := first.table.Key[0]
		return syntax.Operand{Kind: syntax.IsColumn, Text: first.table.Columns[key].Name, Pos: s.Pos, Resolved: true, Term: first.base + key}
	}
	if s.Result == nil || s.Result.Kind != syntax.IsColumn || s.Result.Calls("array") {
		c.fail(s.Pos, "this subquery must select a column")
	}
	outer := c.scope
	c.scope = own
	result := c.resolve(*s.Result)
	c.scope = outer
	return result
}

// quantified compiles IN and EXISTS. A UNION becomes an OR.
func (c *compiler) quantified(t syntax.Test, not bool) *node {
	all, o := &node{op: opOr}, opExists
	if not {
		all.op, o = opAnd, opNotExists
		defer c.negate()()
		c.denies = !c.denies
		defer func() { c.denies = !c.denies }()
	}
	for _, s := range t.Selects {
		if s.Aggregate != "" {
			c.fail(s.Pos, "%s() always gives one row: compare the subquery with =, < or >", s.Aggregate)
		}
		n := c.leaf(o)
		var result syntax.Operand
		if n.sub, result = c.subquery(s, t.Op == "in"); t.Op == "in" {
			if t.Left.Kind == syntax.IsClock {
				c.fail(t.Left.Pos, "compare $now inside the subquery")
			}
			n.sub.link = c.markExpressions(c.collate(c.compareAsStored(t.Left, opEq, result)))
			if s.ByKey {
				c.linkByExactKey(n.sub)
			}
			if s.OfJunction || s.ByKey && !c.listsDenials() {
				c.linkAsDeclared(n.sub.link)
			}
		}
		// A client cannot tell which of its records are writable.
		if c.part == "where" && c.depth == 0 && len(s.From) == 1 && !s.From[0].Writable {
			var entity string
			if s.From[0].Visible {
				entity = s.From[0].Name.Text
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

// linkByExactKey makes IN VISIBLE and IN WRITABLE ask about one record where several share a key.
// Another column than that key is left to [compiler.linkAsDeclared]. A value still matches every
// spelling in a list that denies access.
func (c *compiler) linkByExactKey(sub *subquery) {
	link, table := sub.link, sub.sources[0].table
	if !table.ExactKey.Any() || link.col < 0 {
		return
	}
	left := c.q.terms[link.col].source
	isColumn := link.col2 >= 0 && left != nil
	isOwnKey := isColumn && left.table.Identity() == table.Identity() && isKey(table, link.col-left.base)
	if !isOwnKey && (isColumn || c.denies) {
		return
	}
	link.bytes = true
	c.rerun(link, "the primary key of %s has another collation than its column", table.Name)
}

// scalar compiles a subquery that gives one value.
func (c *compiler) scalar(s *syntax.Selection) int {
	defer c.negate()()
	before := c.twoReadings
	c.scalars++
	sub, _ := c.subquery(s, s.Aggregate != "count" || s.Result != nil)
	c.scalars--
	sub.hasTwoReadings = c.twoReadings > before
	sub.denies = c.denies
	typ := row.Type{Kind: row.Int, Engine: c.q.Table.Engine}
	if s.Aggregate != "count" {
		typ = c.typ(sub.result)
	}
	return c.addTerm("a scalar subquery", typ, sub)
}

func (s *source) alias() string { return "_s" + strconv.Itoa(s.index) }

// quantified writes a test of IN or EXISTS. Where NOT IN must not see a NULL on its left side, it
// spells out what SQL gives for that: true if the subquery has no rows.
func (w *writer) quantified(n *node) {
	link := n.sub.link
	isNotIn := n.op == opNotExists && link != nil
	if !isNotIn || !w.q.dialect().StaleNullIn || link.col2 >= 0 && w.q.terms[link.col].NotNull {
		w.subqueryTest(n)
		return
	}
	w.text("CASE WHEN ", w.leftOfIn(link), " IS NULL THEN NOT EXISTS ")
	w.subquery(n.sub)
	w.text(" ELSE ")
	w.subqueryTest(n)
	w.text(" END")
}

// leftOfIn returns the SQL of the column or the value that a link looks for in its subquery.
func (w *writer) leftOfIn(link *node) string {
	if link.col2 >= 0 {
		return w.columnSQL(link.col)
	}
	return w.captured(func() { w.arg(link.arg) })
}

func (w *writer) subqueryTest(n *node) {
	not := strings.Repeat("NOT ", bit(n.op == opNotExists))
	switch link := n.sub.link; {
	case n.sub.long != nil && n.sub.long.list == w.q && w.limited && !w.single:
		w.longOrCorrelated(n)
		return
	case n.sub.correlated && w.limited:
		w.correlatedExists(n)
		return
	case w.looksUp(n):
		sub, single := *n.sub, w.single
		sub.where, w.single = conjunction([]*node{link, sub.where}), true
		sub.fromOutside = false
		w.text("EXISTS ")
		w.subquery(&sub)
		w.single = single
		return
	case link == nil:
		w.text(not, "EXISTS ")
	case !w.isCollated(link) && (w.needsExactForm(link.col) || w.needsExactForm(link.col2)):
		w.exactIn(n)
		return
	case link.asKey:
		w.inExactly(n)
		return
	case link.col2 >= 0:
		w.comparand(link.col)
		if link.bytes {
			w.text(w.q.dialect().InBytes)
		}
		w.text(" ", not, "IN ")
	default:
		w.arg(link.arg)
		if link.bytes {
			w.text(" COLLATE BINARY")
		}
		w.text(" ", not, "IN ")
	}
	w.subquery(n.sub)
}

// looksUp reports whether an IN over a primary key is asked for few values. Written as EXISTS it
// finds these rows, where IN would make the database collect every key that the actor may see.
func (w *writer) looksUp(n *node) bool {
	q, link, s := w.q, n.sub.link, n.sub.sources[0]
	if n.op == opExists && link != nil && link.col2 < 0 && q.Table.Name == NoTable {
		return true // a condition without a row asks about one value
	}
	if n.sub.fromOutside && link != nil && w.listedKeys() == nil {
		return true
	}
	if n.op != opExists || link == nil || s.derived != nil || !slices.Equal(s.table.Key, []int{link.col2 - s.base}) {
		return false
	}
	pinsLink := func(where *node) bool { return pinned(where, link.col, true) }
	return w.single || pinsLink(q.where) || slices.ContainsFunc(w.enclosing, pinsLink) ||
		len(q.Table.Key) > 0 && q.isKeyed()
}

func (w *writer) subquery(sub *subquery) {
	w.nested++
	w.text("(SELECT ")
	w.resultOf(sub)
	w.text(" FROM ")
	w.subqueryRows(sub)
	if sub.fromOutside && sub.link != nil {
		w.amongRecords(sub.link)
	}
	if sub.first != nil {
		w.text(" ORDER BY ")
		w.orderKeys(sub.first, sub.sources[0].base)
		w.text(" LIMIT 1")
	}
	if w.lock && sub.sources[0].derived == nil && sub.aggregate == "" {
		w.text(w.q.dialect().ForShare)
	}
	w.text(")")
	w.nested--
}

// subqueryRows writes the tables and the condition of a subquery.
func (w *writer) subqueryRows(sub *subquery) {
	for i, s := range sub.sources {
		w.text(strings.Repeat(", ", bit(i > 0)))
		w.table(s)
		w.text(" AS ", s.alias())
	}
	w.text(" WHERE ")
	w.enclosing = append(w.enclosing, sub.where)
	w.node(sub.where)
	w.enclosing = w.enclosing[:len(w.enclosing)-1]
}
