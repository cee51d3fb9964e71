package query

import (
	"cmp"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
)

// MySQL takes 'bob' for 'Bob' and 'bób', and so does the application's SQL. A test of text is
// therefore collated: it follows its column's collation. It is exact instead where the wider match
// could let one user pass for another, and where it identifies a row:
//
//	status = $status                                  collated
//	project_id = $project                             exact, for a foreign key
//	owner = $actor.id                                 exact, since a match grants access
//	NOT EXISTS (SELECT … WHERE email = $actor.email)  collated, since a match denies it
//
// Memory decides a collated leaf by its bytes, unless [row.Folding] says that the database may find
// a match where the bytes find none. Such a leaf is not marked as exact, so that no plan relies on
// equal values having equal bytes. Yet it does not make its query [Rerun].

// reading says how a statement writes a leaf in a scalar subquery that guards access. Nothing tells
// whether another row there grants or denies, so [writer.timedLeaf] writes the subquery twice.
type reading uint8

const (
	oneReading    reading = iota // [node.collated] decides
	exactFirst                   // it is collated the second time
	collatedFirst                // it is exact the second time
)

// collate decides whether a new leaf is collated, and returns it.
func (c *compiler) collate(n *node) *node {
	isText := func(term int) bool { return term >= 0 && c.typ(term).Kind == row.Text }
	if !c.q.dialect().LooseText || !isText(n.col) && !isText(n.col2) {
		return n
	}
	negated := slices.Contains([]op{opNe, opDistinct, opNotIn, opNotLike}, n.op)
	if !negated && !slices.Contains([]op{opEq, opNotDistinct, opIn, opLike}, n.op) {
		return n
	}
	isPattern := n.op == opLike || n.op == opNotLike
	folding := max(c.foldingOf(n.col), c.foldingOf(n.col2))
	if folding == row.FoldsNothing || folding == row.FoldsPadding && isPattern {
		return n // The collation gives what the exact form gives.
	}
	switch matchDenies := negated != c.denies; {
	case !c.guardsAccess(n):
		isKey := c.isKeyTerm(n.col) || c.isKeyTerm(n.col2)
		n.collated = !c.joinsParent(n) && (isPattern || !isKey)
	case c.scalars > 0:
		n.reading = exactFirst
		if matchDenies {
			n.reading = collatedFirst
		}
		n.collated = !negated // Its watch needs the rows of both readings.
		c.twoReadings++
	default:
		n.collated = matchDenies
	}
	if !n.collated {
		return n
	}
	n.byLocale = n.byLocale && folding == row.FoldsCase
	if n.exact && !c.q.hasExpression(n) {
		n.collateAs(folding)
	}
	return n
}

// collateAs makes a leaf of stored columns collated.
func (n *node) collateAs(f row.Folding) {
	n.collated = true
	n.exact = false
	n.folding = f
}

// foldingOf takes a term, which may be -1. Only the database knows the collation of an expression.
func (c *compiler) foldingOf(term int) row.Folding {
	switch {
	case term < 0:
		return row.FoldsNothing
	case c.q.terms[term].source == nil:
		return row.FoldsAnything
	}
	return c.typ(term).Folding
}

// inAnyRule reports whether the current text is an access rule, a named rule or a requirement.
func (c *compiler) inAnyRule() bool {
	return c.inAccessRule() || c.scope.args != nil || c.q.Table.Name == NoTable
}

// guardsAccess reports whether a leaf is in a rule, or reads the actor or a hidden column.
func (c *compiler) guardsAccess(n *node) bool {
	read := c.q.operandsOf(n)
	readsHidden := !c.joinsParent(n) && slices.ContainsFunc(read.columns, c.isHiddenTerm)
	return c.inAnyRule() || read.actor || readsHidden
}

// joinsParent reports whether a leaf relates the rows of an include to their parent.
func (c *compiler) joinsParent(n *node) bool {
	isJoin := n.col2 >= 0 && (c.generates || c.inRelated)
	return isJoin || c.part == "by" || strings.HasPrefix(n.arg.param, parentPrefix)
}

// isHiddenTerm reports whether clients may not see a stored column.
func (c *compiler) isHiddenTerm(term int) bool {
	t := c.q.terms[term]
	shows := func(v Visibility) bool { return slices.Contains(v.Shown(t.source.table), t.Name) }
	entities := c.entitiesOver(t.source.table)
	isOwn := t.source.index == bit(c.q.Definition.Derived())
	switch {
	case t.source.entity != "":
		entities = []string{t.source.entity}
	case isOwn && slices.Contains(entities, c.q.Definition.Entity):
		entities = []string{c.q.Definition.Entity}
	case isOwn:
		return !shows(c.declaration().shown())
	}
	entityShows := func(name string) bool { return shows(c.catalog.Entities[name]) }
	return len(entities) == 0 || !every(entities, entityShows)
}

// declaration returns the definition of the query as it was declared, also for an excerpt.
func (c *compiler) declaration() *Definition {
	x := c.excerpt()
	if x == nil {
		return &c.q.Definition
	}
	if from := x.whole.sources[0].derived; from != nil {
		return &from.owner.Definition
	}
	return &x.whole.Definition
}

// isKeyTerm is [compiler.identifies] for a term, which may be -1.
func (c *compiler) isKeyTerm(term int) bool {
	column, isStored := c.storedColumn(term)
	return isStored && c.identifies(column)
}

// identifies reports whether a column is part of its table's key, or of a foreign key.
func (c *compiler) identifies(column tableColumn) bool {
	name := column.column().Name
	has := func(fk sqlinfo.ForeignKey) bool { return slices.Contains(fk.Columns, name) }
	return slices.Contains(column.table.Key, column.index) ||
		slices.ContainsFunc(c.foreignKeys(column.table.Identity()), has)
}

// shownFolding returns how filters and groups compare a column that clients see.
func (c *compiler) shownFolding(column tableColumn) row.Folding {
	folding := column.column().Type.Folding
	if folding == row.FoldsNothing || c.identifies(column) {
		return row.FoldsNothing
	}
	return folding
}

// enterEntity begins the rule of an entity. Outside a rule, the negations and scalar subqueries
// around it do not count until the call of end, because the entity has the same rows everywhere.
func (c *compiler) enterEntity() (end func()) {
	denies, scalars := c.denies, c.scalars
	if c.q.dialect().LooseText && !c.inAnyRule() {
		c.denies = false
		c.scalars = 0
	}
	return func() {
		c.denies = denies
		c.scalars = scalars
	}
}

// isCollated reports whether a leaf follows the collation in the present text.
func (w *writer) isCollated(n *node) bool {
	if n.reading == oneReading {
		return n.collated
	}
	return (n.reading == collatedFirst) != w.inverted
}

// Decides reports whether memory can tell the outcome of all collated tests for a row, outside of
// subqueries. If not, True from [Bound.Match] only means that the row may match.
func (b *Bound) Decides(r row.Row) bool { return !b.where.isUndecided(r) }

// isUndecided reports whether the database may find a match for a row where the bytes find none.
func (b *bound) isUndecided(r row.Row) bool {
	if b.folding == row.FoldsNothing {
		return slices.ContainsFunc(b.kids, func(kid *bound) bool { return kid.isUndecided(r) })
	}
	if b.op == opConst || r[b.col].IsNull() {
		return false
	}
	v, other := r[b.col], b.value
	mayEqual := func(other row.Value) bool { return b.folding.MayEqual(v, other) }
	switch {
	case b.op == opIn, b.op == opNotIn:
		return !slices.Contains(b.list, v) && slices.ContainsFunc(b.list, mayEqual)
	case b.like != nil:
		isKnown := b.folding.Knows(v.Text()) && b.folding.Knows(b.value.Text())
		return !b.like.Match(v.Text()) && (!isKnown || b.like.caseless.Match(v.Text()))
	case b.col2 >= 0:
		other = r[b.col2]
	}
	return v != other && mayEqual(other)
}

// foldedKeys is [bound.keys] for a collated leaf. The keys are those of [row.Folding.Key].
func (b *bound) foldedKeys() (keys []row.Value, ok bool) {
	values, ok := b.keys()
	for _, v := range values {
		keys = append(keys, b.folding.Key(v))
	}
	if !ok || slices.Contains(keys, row.AnyText) {
		return nil, false
	}
	slices.SortFunc(keys, func(x, y row.Value) int { return cmp.Compare(x.Text(), y.Text()) })
	if len(keys) > 0 && b.folding == row.FoldsCase {
		keys = append(keys, row.AnyText)
	}
	return slices.Compact(keys), true
}
