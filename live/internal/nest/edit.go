package nest

import (
	"slices"

	"github.com/tidewire/tidewire/live/row"
)

// edit is what undoes one change of a group.
type edit struct {
	group    *group
	from, to int      // the members that were added
	removed  []member // in their place
	total    row.Value
	complete bool
}

// splice replaces the members of a group between two indexes. It must precede any other change of
// the group.
func (t *Tree) splice(g *group, from, to int, added ...member) {
	t.edits = append(t.edits, edit{g, from, from + len(added), slices.Clone(g.rows[from:to]), g.total, g.complete})
	g.rows, t.changed[g] = slices.Replace(g.rows, from, to, added...), true
}

// Settle keeps the changes, and forgets that they were made.
func (t *Tree) Settle() {
	clear(t.changed)
	t.edits = nil
}

// Rollback undoes the changes since [Tree.Settle].
func (t *Tree) Rollback() {
	for _, e := range slices.Backward(t.edits) {
		g := e.group
		g.rows, g.total, g.complete = slices.Replace(g.rows, e.from, e.to, e.removed...), e.total, e.complete
	}
	t.Settle()
}
