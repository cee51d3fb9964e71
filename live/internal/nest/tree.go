package nest

import (
	"maps"
	"slices"
	"strconv"

	"github.com/tidewire/tidewire/live/internal/plans"
	"github.com/tidewire/tidewire/live/query"
	"github.com/tidewire/tidewire/live/row"
)

// Tree has the groups of one result's rows, at the point of the log where the result stands.
type Tree struct {
	query  *query.Query
	limits Limits
	groups map[groupID]*Group
	kept   int // the number of groups after the last trim

	boundary plans.Boundary // see [Tree.Boundary]

	private []*Store // those of the private drafts that the result's includes come from

	staged  map[groupID]*Group // the changes since Settle
	changed []*nested          // the includes of those that replace a group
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
	if t.staged == nil {
		t.staged = map[groupID]*Group{}
	}
	t.staged[id] = g
	if previous != nil && !slices.Contains(t.changed, id.include) {
		t.changed = append(t.changed, id.include)
	}
}

func (t *Tree) lookup(id groupID) *Group {
	if g := t.staged[id]; g != nil {
		return g
	}
	return t.groups[id]
}

// Settle keeps the staged groups.
func (t *Tree) Settle() {
	maps.Copy(t.groups, t.staged)
	t.Rollback()
}

// Rollback drops the staged groups.
func (t *Tree) Rollback() {
	t.staged = nil
	t.changed = nil
}

// Changed reports whether a staged group replaces one of a row.
func (t *Tree) Changed(r row.Row) bool {
	for _, n := range t.changed {
		key, linked := parentKey(n, r)
		if linked && t.staged[groupID{n, key}] != nil {
			return true
		}
	}
	return false
}

// minTrim is the number of groups that a tree gains, at least, between two trims. It is small,
// because a cell that no row needs still collects the related rows that are written.
const minTrim = 4

// NeedsTrim reports whether the tree has grown enough for [Lease.Trim] to pay.
func (t *Tree) NeedsTrim() bool { return len(t.groups) > t.kept+t.kept/4+minTrim }

func (t *Tree) keepOnly(needed map[groupID]bool) {
	maps.DeleteFunc(t.groups, func(id groupID, _ *Group) bool { return !needed[id] })
	t.kept = len(t.groups)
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

// Render returns a result row as JSON, with its includes, which must be ready. If they exceed the
// limit of bytes, so does the object, but it may lack some of them.
func (t *Tree) Render(r row.Row) []byte {
	return t.Related(r).Render(t.query, r, t.limits.Bytes)
}

type renderer struct {
	out  []byte
	most int
}

// none is the group of a parent whose link is NULL.
var none = &Group{complete: true, ready: true}

func (w *renderer) object(q *query.Query, r row.Row, groups []*Group) {
	w.out = q.Projection.AppendJSON(w.out, r)
	for i, n := range q.Nested {
		w.out[len(w.out)-1] = ','
		w.out = append(row.AppendJSON(w.out, row.Type{Kind: row.Text}, row.TextValue(n.Name)), ':')
		g := groups[i]
		if g == nil || len(w.out) > w.most {
			g = none
		}
		w.value(n, g)
		w.out = append(w.out, '}')
	}
}

func (w *renderer) value(n *nested, g *Group) {
	rows := g.shown(n)
	switch {
	case n.Kind == "count":
		w.out = strconv.AppendInt(w.out, g.total.Int(), 10)
	case n.Kind == "sum":
		w.out = row.AppendJSON(w.out, n.Type, g.total)
	case n.Kind == "many":
		w.out = append(w.out, '[')
		for i, m := range rows {
			if i > 0 {
				w.out = append(w.out, ',')
			}
			w.object(n.Query, m.row, m.below)
		}
		w.out = append(w.out, ']')
	case len(rows) == 0:
		w.out = append(w.out, "null"...)
	case n.Kind == "one":
		w.object(n.Query, rows[0].row, rows[0].below)
	default:
		w.out = row.AppendJSON(w.out, n.Type, rows[0].row[n.Column])
	}
}
