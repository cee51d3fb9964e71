package query

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/live/row"
)

// An include reads its parent's value as one of the related column's type. As a char(n), the text
// keys 'a' and 'a ' would then be equal, and share their related rows. PostgreSQL's joins and
// foreign keys instead remove the padding from the char(n), which therefore never equals 'a '.

// notePaddedLink takes a column of the parent, and the type of the one that the join equates it to.
func (c *compiler) notePaddedLink(column int, related row.Type) {
	n := c.nested
	isPadded := !c.sqlite() && related.Name == "character" && n.parent.Table.Columns[column].Type.Name == "text"
	if isPadded && !c.parentRefersBy(column) {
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

// joinedValue returns a column of a parent, or NULL if the join can find nothing by it.
func (n *Nested) joinedValue(parent row.Row, column int) row.Value {
	if n.unpadded.Has(column) && strings.HasSuffix(parent[column].Text(), " ") {
		return row.Value{}
	}
	return parent[column]
}
