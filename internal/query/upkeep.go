package query

import (
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// This file finds out how the rows of an include can be kept current in memory.

// Upkeep says how the rows of an include can be kept current in memory.
type Upkeep struct {
	// Params names what the include and those below it read of the query's input.
	Params []string
	// Unjoined is the include with a BindAll that ignores the parents. It is nil if the parents
	// narrow the inner rows of the include's subqueries.
	Unjoined *Nested
	// Junction is nil unless the include has a through whose rows can be followed one by one.
	Junction *JunctionPlan
	// Comparable are the links whose equality memory can decide by the values alone.
	Comparable []Link
	// ParentColumns stand for those of the parent's table, but compare all values by their bytes.
	ParentColumns []row.Column

	// Decided means that memory can decide every condition, given the inner rows.
	Decided bool
	// ReadsParent means that the include's where reads a column of the parent.
	ReadsParent bool
	// Paired has a query that takes the query's input, and matches a related row that is followed
	// by its parent. It is nil if only a bound for one parent can say whether the two are related.
	Paired *Nested
	// Derivable means that the where reads the parent, and memory decides the whole join. The rows
	// of one parent may then be found among those of another: see [Bound.ImpliesFor].
	Derivable bool
	// Owned means that a foreign key rules out related rows that are older than their parent.
	Owned bool
	// Inherited means that the join takes the place of the entity's rule, which says no more.
	Inherited bool
	// Checked is nil unless one of [Split.Checks] takes the place of the entity's rule. It has the
	// columns that the check reads.
	Checked row.Mask
	// CheckedByLinks means that the check reads only linked columns, and so has one verdict for all
	// related rows of a parent.
	CheckedByLinks bool
	// Proof is nil unless the include is hidden. Such includes follow all others of their parent.
	Proof *Proof
}

// JunctionPlan describes the junction table of an include.
type JunctionPlan struct {
	// Rows selects the junction rows of one parent. Its one link leads to the parent.
	Rows *Nested
	// Related is the junction's column that holds values of Target, a column of the related table.
	Related, Target int
}

// planUpkeep completes the [Upkeep] of an include. each has compiled its query for one parent,
// and unjoined is that query without the join.
func (c *compiler) planUpkeep(n *Nested, inc Include, each *compiler, unjoined *Query) {
	n.Decided = len(each.inexact) == 0
	n.ReadsParent = each.whereReadsParent
	n.ParentColumns = make([]row.Column, len(n.parent.Table.Columns))
	for _, l := range n.Links {
		if c.linksByValue(tableColumn{n.Query.Table, l.Child}, tableColumn{n.parent.Table, l.Parent}) {
			n.Comparable = append(n.Comparable, l)
		}
	}
	n.Paired = n.paired()
	if n.Paired != nil && n.ReadsParent && n.Decided && !n.Through && len(n.Comparable) == len(n.Links) {
		n.Derivable = true
	}
	for _, below := range n.Query.Nested {
		n.Params = append(n.Params, below.Params...)
	}
	slices.Sort(n.Params)
	n.Params = slices.Compact(n.Params)

	joined := len(n.all.sources) - len(unjoined.sources) // the join's tables follow the related one
	if n.all.narrowedByParents(joined) {
		return
	}
	referring := n
	if n.Through {
		n.Junction = c.followJunction(n, inc.Through)
		if n.Junction == nil {
			return
		}
		referring = n.Junction.Rows
	}
	n.Unjoined = &Nested{Name: n.Name, parent: n.parent, all: unjoined}
	n.Owned = c.owned(referring.Query.Table, referring.Links, n.parent.Table)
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
func (c *compiler) followJunction(n *Nested, through string) *JunctionPlan {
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
	if !decidable || related.ExactKey.Any() {
		return nil
	}
	def := Definition{Name: c.q.Definition.Name, Columns: []string{table.Columns[toRelated].Name}}
	rows.Query = &Query{Definition: def, Table: table, sparse: true}
	join := fmt.Sprintf("%s = $%s_%d", sqltext.Quote(table.Columns[toParent.Child].Name), parentPrefix, toParent.Parent)
	inner := &compiler{q: rows.Query, catalog: c.catalog, root: c.q, nested: rows, join: join}
	if err := inner.compile(); err != nil { // as when the junction has no primary key
		return nil
	}
	rows.Comparable = []Link{toParent}
	return &JunctionPlan{Rows: rows, Related: toRelated, Target: n.junctionLink.Child}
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
