package query

import (
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/exactkey"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/query/plans"
)

// This file finds out how the rows of an include can be kept current in memory: see
// [plans.Include].

// planUpkeep completes the attachment of an include. each has compiled its query for one parent,
// and unjoined is that query without the join.
func (c *compiler) planUpkeep(n *Nested, inc Include, each *compiler, unjoined *Query) {
	plan := plans.Of(n)
	plan.Decided = len(each.inexact) == 0
	plan.ReadsParent = each.whereReadsParent
	plan.Inherited = n.inherited
	plan.ParentColumns = make([]row.Column, len(n.parent.Table.Columns))
	for _, l := range n.Links {
		if c.linksByValue(tableColumn{n.Query.Table, l.Child}, tableColumn{n.parent.Table, l.Parent}) {
			plan.Comparable = append(plan.Comparable, plans.Link(l))
		}
	}
	plan.Paired = n.paired()
	if plan.Paired != nil && plan.ReadsParent && plan.Decided && !n.Through && len(plan.Comparable) == len(n.Links) {
		plan.Implies = pairImplies
	}
	for _, below := range n.Query.Nested {
		plan.Params = append(plan.Params, plans.Of(below).Params...)
	}
	slices.Sort(plan.Params)
	plan.Params = slices.Compact(plan.Params)

	joined := len(n.all.sources) - len(unjoined.sources) // the join's tables follow the related one
	if n.all.narrowedByParents(joined) {
		return
	}
	referring := n
	if n.Through {
		plan.Junction = c.followJunction(n, inc.Through)
		if plan.Junction == nil {
			return
		}
		referring = plan.Junction.Rows
	}
	plan.Unjoined = &Nested{Name: n.Name, parent: n.parent, all: unjoined}
	plan.Owned = c.owned(referring.Query.Table, referring.Links, n.parent.Table)
}

// narrowedByParents reports whether the inner rows of a query for several parents depend on these.
// The sources from 1 to joined belong to the join, and do not count.
func (q *Query) narrowedByParents(joined int) bool {
	ofJoin := func(w *Watch) bool { return w.source.index <= joined }
	return slices.ContainsFunc(q.watches, func(w *Watch) bool {
		if ofJoin(w) {
			return false
		}
		ignoresParent := w.Query.where.everyLeaf(func(n *node) bool { return !strings.HasPrefix(n.arg.param, parentPrefix) })
		return !ignoresParent || slices.ContainsFunc(w.sets, func(p setParam) bool { return ofJoin(q.watches[p.watch]) })
	})
}

// followJunction returns nil if the junction has a rule of its own, if only the database can
// compare its columns with the keys that they hold, or if such a key can find several rows.
func (c *compiler) followJunction(n *Nested, through string) *plans.Junction[Nested] {
	m := throughSyntax.FindStringSubmatch(through)
	table, parent, related := n.Query.sources[1].table, n.parent.Table, n.Query.Table
	toParent := Link{Child: junctionColumn(table, m[2]), Parent: n.junctionLink.Parent}
	toRelated := junctionColumn(table, m[3])
	rows := &Nested{Name: n.Name, Kind: "many", Links: []Link{toParent}, parent: n.parent}
	if !n.junctionInherited && strings.TrimSpace(c.junctionRule(m[1], table)) != "" {
		return nil
	}
	decidable := c.linksByValue(n.junctionParent, tableColumn{parent, toParent.Parent}) &&
		c.linksByValue(n.junctionRelated, tableColumn{related, n.junctionLink.Child})
	if !decidable || exactkey.Of(related).Any() {
		return nil
	}
	def := Definition{Name: c.q.Definition.Name, Columns: []string{table.Columns[toRelated].Name}}
	rows.Query = &Query{Definition: def, Table: table, sparse: true}
	join := fmt.Sprintf("%s = $%s_%d", sqltext.Quote(table.Columns[toParent.Child].Name), parentPrefix, toParent.Parent)
	inner := &compiler{q: rows.Query, catalog: c.catalog, root: c.q, nested: rows, join: join}
	if err := inner.compile(); err != nil { // as when the junction has no primary key
		return nil
	}
	plans.Of(rows).Comparable = []plans.Link{plans.Link(toParent)}
	return &plans.Junction[Nested]{Rows: rows, Related: toRelated, Target: n.junctionLink.Child}
}

// junctionInherits reports whether a junction is an entity whose rule says no more than that the
// parent is visible. The join leaves such a rule out, so that it does not read the actor.
func (c *compiler) junctionInherits(n *Nested, from string, table *row.Table, toParent Link) bool {
	_, visible := junctionEntity(from)
	rows := Nested{Links: []Link{toParent}, parent: n.parent}
	return visible && c.inherits(&rows, c.junctionRule(from, table), table)
}

// junctionRule returns the condition on the rows of a junction, which may be empty.
func (c *compiler) junctionRule(from string, table *row.Table) string {
	if name, visible := junctionEntity(from); visible {
		entity, _ := c.limitedEntity(name)
		return Restriction(entity.Visible)
	}
	return c.limitOf(table.Identity(), "").Condition
}

// comparesAlike reports whether memory can decide the equality of two columns by their values.
func comparesAlike(a, b row.Type) bool {
	return a.Kind == b.Kind && a.Collation == b.Collation && a.Affinity == b.Affinity &&
		a.Kind != row.Float && a.Kind != row.JSON && a.Equatable() == nil
}

// owned reports whether links cover an enforced foreign key from a table to the parent's primary
// key.
func (c *compiler) owned(table *row.Table, links []Link, parent *row.Table) bool {
	return slices.ContainsFunc(c.foreignKeys(table.Identity()), func(fk sqlinfo.ForeignKey) bool {
		if !fk.Enforced || fk.Target != parent.Identity() || len(fk.Targets) != len(parent.Key) {
			return false
		}
		for i, target := range fk.Targets {
			link := Link{Child: table.Column(fk.Columns[i]), Parent: parent.Column(target)}
			if !slices.Contains(links, link) || !slices.Contains(parent.Key, link.Parent) {
				return false
			}
		}
		return true
	})
}
