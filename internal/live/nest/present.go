package nest

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

// A result that waits for the database shows old groups, while the store follows the feed. To
// revoke in time, such a result pins the proofs of what it shows. It then learns of their changes,
// even if no present row needs them any more.

// Present has the store's groups for the proofs that differ from those which a result shows.
type Present map[groupID]*Group

// unknown stands for a proof that the store does not have.
var unknown = &Group{complete: true, stale: true}

// noInput is what a proof reads of an input.
const noInput = "{}"

// of returns the present version of a proof, which may be nil.
func (p Present) of(g *Group) *Group {
	if len(p) > 0 && g != nil && p[g.id()] != nil {
		return p[g.id()]
	}
	return g
}

// NewPin returns a lease that belongs to no tree, and holds proofs until it is closed.
func (s *Store) NewPin(owner any) *Lease {
	return &Lease{Owner: owner, store: s, cells: map[*cell]struct{}{}}
}

// Pin holds the proofs below the groups of some rows, and returns those that have changed.
func (l *Lease) Pin(rows []Related) Present {
	present, seen := Present{}, map[*Group]bool{}
	var visit func(groups Related)
	visit = func(groups Related) {
		for _, g := range groups {
			if g == nil || seen[g] {
				continue
			}
			seen[g] = true
			if proofOf(g.cell.nested()) == nil {
				for _, m := range g.rows {
					visit(m.below)
				}
			} else if now := l.pin(g); !sameProof(g, now) {
				present[g.id()] = now
			}
		}
	}
	for _, groups := range rows {
		visit(groups)
	}
	return present
}

// pin holds the cell of a proof, and returns its present group.
func (l *Lease) pin(shown *Group) *Group {
	c, original := l.store.proofCell(shown.id()), shown.cell
	inc := original.level.include
	follows := l.store.includes[inc.nested] == inc && original.stored()
	switch {
	case follows && (c == nil || c.group.stale): // A retired cell knows more than an unread one.
		c = original
	case c == nil && inc.drafted: // The read could not join the feed, and is being repeated.
		return shown
	case c == nil:
		return unknown
	}
	l.add(c)
	return c.group
}

// PinMoved adds the proofs to which an update has moved a shown row of q.
func (l *Lease) PinMoved(q *query.Query, shown, latest row.Row, present Present) {
	for _, n := range q.Nested {
		before, _ := parentKey(n, shown)
		key, linked := parentKey(n, latest)
		if !provesOwnRule(n) || !linked || key == before {
			continue
		}
		id := groupID{n, key}
		present[id] = unknown
		if c := l.store.proofCell(id); c != nil {
			l.add(c)
			present[id] = c.group
		}
	}
}

// proofCell returns the cell in use for a proof, or nil.
func (s *Store) proofCell(id groupID) *cell {
	inc := s.includes[id.include]
	if inc == nil || inc.levels[noInput] == nil {
		return nil
	}
	return inc.levels[noInput].cells.get(id)
}

// sameProof reports whether two versions of a proof decide alike. Either may be nil.
func sameProof(a, b *Group) bool {
	if a == b || a == nil || b == nil {
		return a == b
	}
	sameRow := func(x, y *member) bool {
		return slices.Equal(x.row, y.row) && slices.EqualFunc(x.below, y.below, sameProof)
	}
	return a.stale == b.stale && a.complete == b.complete && slices.EqualFunc(a.rows, b.rows, sameRow)
}
