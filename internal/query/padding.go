package query

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
)

// An include reads its parent's value as one of the related column's type. As a char(n), the text
// keys 'a' and 'a ' would then be equal, and share their related rows. PostgreSQL's joins and
// foreign keys instead remove the padding from the char(n), which therefore never equals 'a '. For
// a varchar key, only the foreign key does so: see [compiler.joinsLoosely].

// notePaddedReferences finds the char(n) columns among an include's foreign keys.
func (c *compiler) notePaddedReferences(n *Nested, related *row.Table) {
	if n.Through {
		c.notePaddedReference(n, n.junctionParent, tableColumn{n.parent.Table, n.junctionLink.Parent})
	}
	for _, l := range n.Links {
		c.notePaddedReference(n, tableColumn{related, l.Child}, tableColumn{n.parent.Table, l.Parent})
	}
}

func (c *compiler) notePaddedReference(n *Nested, related, parent tableColumn) {
	if isPadded(related.column().Type) && c.refersLoosely(related, parent) {
		n.unpadded = n.unpadded.With(parent.index)
	}
	if isPadded(parent.column().Type) && c.refersLoosely(parent, related) {
		n.padded = n.padded.With(parent.index)
	}
}

func isPadded(t row.Type) bool { return !isDynamic(t) && t.Name == "character" }

// notePaddedLink takes a column of the parent, and the type of the one that the join equates it to.
func (c *compiler) notePaddedLink(column int, related row.Type) {
	n := c.nested
	isText := n.parent.Table.Columns[column].Type.Name == "text"
	if isPadded(related) && isText && !c.parentRefersBy(column) {
		n.unpadded = n.unpadded.With(column)
	}
}

// parentRefersBy reports whether a column of the parent holds the key of the related row, which it
// may do with or without the padding.
func (c *compiler) parentRefersBy(column int) bool {
	parent, related := c.nested.parent.Table, c.q.Table
	name := parent.Columns[column].Name
	toRelated := func(fk sqlinfo.ForeignKey) bool {
		return fk.Target == related.Identity() && slices.Contains(fk.Columns, name)
	}
	toParent := func(fk sqlinfo.ForeignKey) bool {
		return fk.Target == parent.Identity() && slices.Contains(fk.Targets, name)
	}
	switch {
	case slices.ContainsFunc(c.foreignKeys(parent.Identity()), toRelated):
		return true
	case slices.ContainsFunc(c.foreignKeys(related.Identity()), toParent), soleKey(parent) == name:
		return false
	}
	return every(related.Key, func(key int) bool { return linksColumn(c.nested.Links, key) })
}

// joinedValue returns the value by which a column of a parent finds its related rows, or NULL if it
// can find none.
func (n *Nested) joinedValue(parent row.Row, column int) row.Value {
	if n.unpadded.Has(column) && strings.HasSuffix(parent[column].Text(), " ") {
		return row.Value{}
	}
	if n.padded.Has(column) && parent[column].Kind() == row.Text {
		return row.TextValue(strings.TrimRight(parent[column].Text(), " "))
	}
	return parent[column]
}
