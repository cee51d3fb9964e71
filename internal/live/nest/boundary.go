package nest

import (
	"time"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

// Boundary returns the first time at which the clock may change a group that the tree has had. The
// tree may be nil.
func (t *Tree) Boundary() query.Boundary {
	if t == nil {
		return query.Boundary{}
	}
	return t.boundary
}

// BoundaryAfter returns the first boundary of the present groups after a time. The tree may be nil.
func (t *Tree) BoundaryAfter(after time.Time) query.Boundary {
	if t == nil || !t.readsClock() {
		return query.Boundary{}
	}
	search := boundarySearch{after: after, seen: map[*scope]bool{}}
	for g := range t.groups.all() {
		search.visit(g)
	}
	return search.first
}

// noteBoundaries adds the boundaries of groups that come from the store. Such a group may be older
// than the tree, so its boundary may have passed.
func (t *Tree) noteBoundaries(groups []*Group) {
	if !t.readsClock() {
		return
	}
	search := boundarySearch{first: t.boundary, seen: map[*scope]bool{}}
	for _, g := range groups {
		search.visit(g)
	}
	t.boundary = search.first
}

func (t *Tree) readsClock() bool {
	clock := t.query.Clock
	return clock != nil && clock.InIncludes
}

// boundarySearch finds the first boundary of groups, and of those below them.
type boundarySearch struct {
	after time.Time // zero means the time at which each group's scope was read
	seen  map[*scope]bool
	first query.Boundary
}

func (s *boundarySearch) visit(g *Group) {
	if g == nil {
		return
	}
	for _, m := range g.rows {
		for _, lower := range m.below {
			s.visit(lower)
		}
	}
	n := g.cell.nested()
	clock := n.Query.Clock
	if clock == nil || g.scope == nil { // Without a scope, the group has yet to be read.
		return
	}
	sets, after := g.scope.loaded, s.after
	if after.IsZero() {
		after = sets.ReadAt
	}
	if ofScope := sets.Query().Clock; ofScope != nil && !s.seen[g.scope] {
		s.seen[g.scope] = true
		s.first = s.first.Or(ofScope.OfInnerRows(sets, after))
	}
	rows := func(yield func(row.Row) bool) {
		for _, m := range g.rows {
			if !yield(m.row) {
				return
			}
		}
	}
	s.first = s.first.Or(clock.OfOwnRows(rows, after))
	onlyTotal := folded(n) && !g.complete
	s.first.Partial = s.first.Partial || onlyTotal && clock.InOwnRows
}
