// Package nest keeps the included rows and aggregates of one live result, and writes them into its
// rows. [Load] reads them in the result's snapshot. [Tree.Apply] then applies what it can decide in
// memory; for anything else, the result is read again.
package nest

import (
	"slices"

	"github.com/tidewire/tidewire/live/internal/depend"
	"github.com/tidewire/tidewire/live/query"
	"github.com/tidewire/tidewire/live/row"
)

// Tree is the nested data of one result. It is not safe for concurrent use.
type Tree struct {
	root    *query.Bound
	levels  []*level // by [query.Nested.Index]
	limits  Limits
	bytes   int
	changed map[*group]bool
	edits   []edit // since Settle
}

// Limits bound a tree: the rows of a many without a limit, and the bytes of all rows.
type Limits struct{ Rows, Bytes int }

// level is one include.
type level struct {
	*query.Nested
	keyer  row.Table // its key is the parent's columns that name a group
	groups map[row.Value]*group
	sets   *query.Sets
	totals bool // a group has a total in place of its rows
}

// group is the related rows of all parents that have the same values.
type group struct {
	parent   row.Row
	rows     []member
	complete bool      // otherwise unknown rows follow the last
	total    row.Value // of count and sum
}

type member struct {
	key row.Value
	row row.Row
}

const (
	// spare rows behind a limit replace those that leave.
	spare = 4
	// maxCounted bounds the rows of which a count or a sum keeps the keys. With them, a delete that
	// has only a key finds its group.
	maxCounted = 200
)

func (l *level) folded() bool { return l.Kind == "count" || l.Kind == "sum" }

// capacity returns the most rows that a group keeps.
func (t *Tree) capacity(l *level) int {
	switch limit := l.Query.Definition.Limit; {
	case l.folded():
		return maxCounted
	case limit > 0:
		return limit + spare
	}
	return t.limits.Rows
}

// none is the group of a parent whose foreign key is NULL.
var none = &group{complete: true}

// groupOf returns nil if the parent's related rows were not read.
func (l *level) groupOf(parent row.Row) *group {
	if slices.ContainsFunc(l.Links, func(link query.Link) bool { return parent[link.Parent].IsNull() }) {
		return none
	}
	return l.groups[l.keyer.KeyOf(parent)]
}

// Apply applies a change of an include's table. now is nil after a delete. It returns false if the
// result has to be read again; call [Tree.Rollback] then.
func (t *Tree) Apply(index int, key row.Value, now row.Row, inserted bool) bool {
	l := t.levels[index]
	q := l.Query
	held, placed := false, false
	for _, g := range l.groups {
		i := slices.IndexFunc(g.rows, func(m member) bool { return m.key == key })
		if i < 0 {
			continue
		}
		old := g.rows[i].row
		held, now = true, depend.Filled(q, now, old)
		switch {
		case now != nil && !now.Complete(q.Reads):
			return false
		case now != nil && !q.Reads.Differs(old, now):
			placed = true
		case l.Kind == "sum":
			return false
		case now != nil && !q.Filter.Differs(old, now) && q.SameOrder(old, now):
			t.splice(g, i, i+1, member{key, now})
			placed = true
		default:
			t.remove(l, g, i)
		}
	}
	switch {
	case placed:
		return true
	case l.totals && !inserted && (!held || l.Through || len(l.Parent) > len(l.Links)): // it may be part of a total
		return false
	}
	return now == nil || now.Complete(q.Reads) && t.place(l, member{key, now})
}

func (t *Tree) remove(l *level, g *group, i int) {
	t.splice(g, i, i+1)
	if l.Kind == "count" {
		g.total = row.IntValue(g.total.Int() - 1)
	}
}

// place adds a row to the groups that it belongs to.
func (t *Tree) place(l *level, m member) bool {
	visible := l.sets.Match(m.row)
	for _, g := range l.groups {
		if visible == query.False || l.unrelated(g.parent, m.row) {
			continue
		}
		b, err := l.Bind(t.root, g.parent)
		if err == nil && b.Match(m.row) != query.True {
			continue
		}
		if err != nil || visible != query.True || !l.Exact || l.Kind == "sum" || !t.insert(l, g, m) {
			return false
		}
	}
	return true
}

// unrelated is a quick test that saves binding the query for most groups.
func (l *level) unrelated(parent, child row.Row) bool {
	return slices.ContainsFunc(l.Links, func(link query.Link) bool {
		a, b, typ := parent[link.Parent], child[link.Child], l.Query.Table.Columns[link.Child].Type
		return a.Kind() == b.Kind() && typ.Equatable() == nil && row.Compare(a, b, typ.Collation) != 0
	})
}

func (t *Tree) insert(l *level, g *group, m member) bool {
	at := len(g.rows)
	switch order := l.Query.Order; {
	case l.Kind == "count":
		t.splice(g, at, at)
		g.total = row.IntValue(g.total.Int() + 1)
	case order != nil:
		at, _ = slices.BinarySearchFunc(g.rows, m, func(a, b member) int { return order.Compare(a.row, b.row) })
	case at > 0:
		return false
	}
	if at == len(g.rows) && !g.complete {
		return true
	}
	t.splice(g, at, at, m)
	if most := t.capacity(l); len(g.rows) > most {
		t.splice(g, most, len(g.rows))
		g.complete = false
		return l.Query.Definition.Limit > 0
	}
	return true
}

// Revoke removes, ahead of a read, the rows that newer sets of the includes deny. latest returns
// the last known version of a row, or nil if it is deleted. A total that only the database can
// correct becomes that of no rows.
func (t *Tree) Revoke(sets []*query.Sets, latest func(index int, key row.Value, r row.Row) row.Row) {
	for index, l := range t.levels {
		revocation := sets[index].RevokedSince(l.sets)
		revoked := func(m member) bool { return revocation.Row(m.row, latest(index, m.key, m.row)) }
		for _, g := range l.groups {
			switch {
			case l.folded() && !g.complete && revocation.Related(l.Links, g.parent), l.Kind == "sum" && slices.ContainsFunc(g.rows, revoked):
				t.splice(g, 0, len(g.rows))
				g.total = none.total
			case l.Kind != "sum":
				for i, m := range slices.Backward(g.rows) {
					if Denied(revocation, sets[index], m.row, latest(index, m.key, m.row)) {
						t.remove(l, g, i)
					}
				}
			}
		}
	}
}

// Denied reports whether a shown row has to leave ahead of a read: an access rule may have revoked
// it, and it is certain not to be in the result. A row that was only deleted, unlinked or filtered
// out stays, so that its transaction shows whole. latest is its new version, or nil.
func Denied(revocation *query.Revocation, sets *query.Sets, shown, latest row.Row) bool {
	if !revocation.Row(shown, latest) {
		return false
	}
	return latest == nil || sets.Match(latest) == query.False
}

// Changed reports whether the nested data of a result row has changed since [Tree.Settle].
func (t *Tree) Changed(r row.Row) bool { return len(t.changed) > 0 && t.changedBelow(t.root.Query, r) }

func (t *Tree) changedBelow(q *query.Query, r row.Row) bool {
	return slices.ContainsFunc(q.Nested, func(n *query.Nested) bool {
		g := t.levels[n.Index].groupOf(r)
		return g == nil || t.changed[g] || n.Query.Nested != nil && slices.ContainsFunc(g.shown(n), func(m member) bool { return t.changedBelow(n.Query, m.row) })
	})
}
