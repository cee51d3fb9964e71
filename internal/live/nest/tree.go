package nest

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

// Tree has the groups of one result's rows, at the point of the log where the result stands.
type Tree struct {
	// Rules are applied by [Tree.Render]. In a shared result they have only the present proofs.
	Rules Rules

	query  *query.Query
	limits Limits
	groups table[*Group]
	kept   int // the number of groups after the last trim

	boundary query.Boundary // see [Tree.Boundary]

	private []*Store // those of the private drafts that the result's includes come from

	staged  table[*Group] // the changes since Settle
	changed []*nested     // the includes of those that replace a group
}

// groupID identifies a group within one result.
type groupID struct {
	include *nested
	parent  row.Value
}

func (c *cell) id() groupID { return groupID{c.nested(), c.key} }

func (g *Group) id() groupID { return g.cell.id() }

// Stage puts the groups of an update into the tree, until [Tree.Settle] or [Tree.Rollback].
func (t *Tree) Stage(u *Update) {
	for _, g := range u.groups {
		t.stage(g)
	}
	t.noteBoundaries(u.groups)
}

func (t *Tree) stage(g *Group) {
	id := g.id()
	previous := t.lookup(id)
	if previous == g {
		return
	}
	t.staged.put(g)
	if previous != nil && !slices.Contains(t.changed, id.include) {
		t.changed = append(t.changed, id.include)
	}
}

func (t *Tree) lookup(id groupID) *Group {
	if g := t.staged.get(id); g != nil {
		return g
	}
	return t.groups.get(id)
}

func (t *Tree) settled(id groupID) *Group { return t.groups.get(id) }

// Settle keeps the staged groups.
func (t *Tree) Settle() {
	for g := range t.staged.all() {
		t.groups.put(g)
	}
	t.Rollback()
}

// Rollback drops the staged groups.
func (t *Tree) Rollback() {
	t.staged = table[*Group]{}
	t.changed = nil
}

// Changed reports whether a staged group replaces one of a row.
func (t *Tree) Changed(r row.Row) bool {
	for _, n := range t.changed {
		key, linked := parentKey(n, r)
		if linked && t.staged.get(groupID{n, key}) != nil {
			return true
		}
	}
	return false
}

// minTrim is the number of groups that a tree gains, at least, between two trims. It is small,
// because a cell that no row needs still collects the related rows that are written.
const minTrim = 4

// NeedsTrim reports whether the tree has grown enough for [Lease.Trim] to pay.
func (t *Tree) NeedsTrim() bool { return t.groups.size > t.kept+t.kept/4+minTrim }

func (t *Tree) keepOnly(needed map[groupID]bool) {
	all := t.groups
	t.groups = table[*Group]{}
	for g := range all.all() {
		if needed[g.id()] {
			t.groups.put(g)
		}
	}
	t.kept = t.groups.size
}

// Unready appends the groups of a row that are not ready. known is false if the tree lacks a group,
// so that only a read of the whole result helps.
func (t *Tree) Unready(unready []*Group, r row.Row) (_ []*Group, known bool) {
	for _, n := range t.query.Nested {
		key, linked := parentKey(n, r)
		g := t.lookup(groupID{n, key})
		switch {
		case !linked:
		case g == nil:
			return unready, false
		case !g.ready:
			unready = append(unready, g)
		}
	}
	return unready, true
}

// Render returns a result row as JSON, with what the rules leave of its includes, which must be
// ready. If they exceed the limit of bytes, so does the object, but it may lack some of them.
func (t *Tree) Render(r row.Row) (Rendered, Filtered) {
	groups, filtered := t.Related(r), Whole
	if t.Rules.Any() {
		groups, filtered = groups.Filter(t.query, r, &t.Rules)
	}
	return groups.Render(t.query, r, t.limits.Bytes), filtered
}

// Query returns the query whose includes the tree has.
func (t *Tree) Query() *query.Query { return t.query }

// HasProofs reports whether some groups of the tree, which may be nil, are proofs.
func (t *Tree) HasProofs() bool { return t != nil && t.query.HasProofs }

// HasIncludes reports whether some groups of the tree are no proofs, and so are rendered.
func (t *Tree) HasIncludes() bool { return len(shownIncludes(t.query)) > 0 }
