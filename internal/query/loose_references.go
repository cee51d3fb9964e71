package query

import (
	"fmt"
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// A loose reference is a foreign key that = does not follow faithfully, because it ignores
// differences of spelling that the key keeps apart. Take
//
//	CREATE TABLE projects (id text PRIMARY KEY);
//	CREATE TABLE tasks (project text COLLATE NOCASE REFERENCES projects);
//
// The projects 'a' and 'A' can have different owners. A task of 'a' refers only to 'a', but
// tasks.project = projects.id also finds it for 'A'. So includes, IN VISIBLE and IN WRITABLE add a
// second, exact comparison. They keep the first, which the index of the reference serves.
// Comparisons that the application has written keep the meaning that they have in SQL.

// sameKeyCall names the exact comparison in the joins that the compiler writes as text.
const sameKeyCall = "_tidewire_same_key"

// tableColumn is a column of a table, by its position.
type tableColumn struct {
	table *row.Table
	index int
}

func (c tableColumn) column() row.Column { return c.table.Columns[c.index] }

// ignoresSpelling reports whether = can take two different texts of the column for equal.
func (c tableColumn) ignoresSpelling() bool {
	return c.mayHoldText() && !equalMeansSame(c.column().Type.Collation)
}

func (c tableColumn) mayHoldText() bool {
	t := c.column().Type
	if isDynamic(t) {
		return t.Affinity != row.AffinityInteger
	}
	return t.Kind == row.Text
}

// keepsSpellingsApart reports whether, as a key, the column has a row for each spelling of a text.
func (c tableColumn) keepsSpellingsApart() bool {
	return c.mayHoldText() && (!c.ignoresSpelling() || c.table.ExactKey.Has(c.index))
}

// joinsLoosely reports whether one of two columns is a loose reference to the other.
func (c *compiler) joinsLoosely(a, b tableColumn) bool {
	return c.refersLoosely(a, b) || c.refersLoosely(b, a)
}

func (c *compiler) refersLoosely(from, key tableColumn) bool {
	if !looserOf(from, key).ignoresSpelling() || !key.keepsSpellingsApart() {
		return false
	}
	return slices.ContainsFunc(c.foreignKeys(from.table.Identity()), func(fk sqlinfo.ForeignKey) bool {
		at := slices.Index(fk.Columns, from.column().Name)
		if at < 0 || fk.Target != key.table.Identity() || fk.Targets[at] != key.column().Name {
			return false
		}
		return !fk.FindsOneRowUnder(looseCollations(fk, from.table, key.table))
	})
}

// looserOf returns the column whose collation can make a reference match another spelling.
func looserOf(from, key tableColumn) tableColumn {
	if from.ignoresSpelling() {
		return from
	}
	return key
}

// looseCollations returns, by target, the collations under which a foreign key ignores spelling.
func looseCollations(fk sqlinfo.ForeignKey, from, to *row.Table) map[string]row.Collation {
	collations := map[string]row.Collation{}
	for i, target := range fk.Targets {
		own, key := tableColumn{from, from.Column(fk.Columns[i])}, tableColumn{to, to.Column(target)}
		if own.index < 0 || key.index < 0 { // A migration has come between the reads.
			collations[target] = row.Custom
		} else if loose := looserOf(own, key); loose.ignoresSpelling() && key.mayHoldText() {
			collations[target] = loose.column().Type.Collation
		}
	}
	return collations
}

// equalJoin returns the condition that joins two columns, which it names left and right.
func (c *compiler) equalJoin(a, b tableColumn, left, right string) string {
	if !c.joinsLoosely(a, b) {
		return left + " = " + right
	}
	return fmt.Sprintf("%[1]s = %[2]s AND %[3]s(%[1]s, %[2]s)", left, right, sameKeyCall)
}

// sameKey compiles the call of [sameKeyCall].
func (c *compiler) sameKey(o syntax.Operand, not bool) *node {
	args := c.resolveAll(o.Call.Args)
	if not || len(args) != 2 || args[0].Kind != syntax.IsColumn {
		c.fail(o.Pos, "%s belongs in the join of an include", o.Text)
	}
	n := c.compare(args[0], opEq, args[1])
	c.compareAsKey(n)
	return n
}

// linkAsDeclared makes an IN follow the foreign key between its two columns, if that is loose.
func (c *compiler) linkAsDeclared(link *node) {
	left, isLeftStored := c.storedColumn(link.col)
	right, isRightStored := c.storedColumn(link.col2)
	if isLeftStored && isRightStored && !link.bytes && c.joinsLoosely(left, right) {
		c.compareAsKey(link)
	}
}

// listsDenials reports whether a subquery here takes access away. Such a list keeps matching every
// spelling, so that a misspelled reference lifts no ban. A where that negates a whole entity is no
// such list: the entity must have the same rows there as anywhere else.
func (c *compiler) listsDenials() bool {
	isEntityInWhere := c.part == "where" && c.negations == c.negationsAroundRule
	return c.denies && !isEntityInWhere
}

func (c *compiler) storedColumn(term int) (_ tableColumn, ok bool) {
	if term < 0 {
		return tableColumn{}, false
	}
	s := c.q.terms[term].source
	if s == nil || s.derived != nil {
		return tableColumn{}, false
	}
	return tableColumn{s.table, term - s.base}, true
}

// compareAsKey makes an equality exact. On PostgreSQL, memory does not compare such columns.
func (c *compiler) compareAsKey(n *node) {
	n.asKey = true
	if !c.q.dialect().Locales {
		n.collate = row.C
	}
}

// linksByValue reports whether the rows of two columns are related if their values are equal.
func (c *compiler) linksByValue(a, b tableColumn) bool {
	return comparesAlike(a.column().Type, b.column().Type) && !c.joinsLoosely(a, b)
}

// withoutExactJoins returns the operands of an AND as clients get them. They link only records
// that they have received, so they need no second comparison.
func withoutExactJoins(operands []*node) []*node {
	return slices.DeleteFunc(slices.Clone(operands), func(n *node) bool { return n.asKey })
}

// exactColumn writes the left side of an exact comparison.
func (w *writer) exactColumn(term int) {
	w.column(term)
	w.text(w.q.dialect().AsKey)
}

// inExactly writes an IN whose link is exact.
func (w *writer) inExactly(n *node) {
	if n.op == opNotExists {
		w.text("NOT ")
	}
	w.text("(")
	w.column(n.sub.link.col)
	w.text(" IN ")
	w.subquery(n.sub)
	w.text(" AND ")
	w.exactColumn(n.sub.link.col)
	w.text(" IN ")
	w.subquery(n.sub)
	w.text(")")
}
