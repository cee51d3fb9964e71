package nest

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

// Lease holds the cells of one result, and collects what happens to them.
type Lease struct {
	// Owner is the caller's.
	Owner any

	store  *Store
	query  *query.Query
	tree   *Tree
	inputs inputs
	cells  map[*cell]struct{}

	touched bool    // it is in the store's list
	changed []*cell // whose groups the next update has
	pending Update
}

func (s *Store) newLease(r *Request) *Lease {
	return &Lease{store: s, query: r.bound.Query, inputs: r.inputs, cells: map[*cell]struct{}{}}
}

// Update is what has happened to the includes of a result.
type Update struct {
	// Outdated means that the result has to be read whole.
	Outdated bool
	// Altered means that a change did not fit the description of its table.
	Altered bool
	// Changes are those of included rows that an access rule may have revoked.
	Changes []Change

	groups []*Group
}

// Change is the latest version of an included row, which is nil after a delete.
type Change struct {
	Row    RowID
	Latest row.Row
}

// RowID names an included row.
type RowID struct {
	Include *query.Nested
	Key     row.Value
}

// Empty reports whether the update has nothing for a tree.
func (u *Update) Empty() bool { return len(u.groups)+len(u.Changes) == 0 }

// Hold makes the next update have the groups of a row that the present transaction may bring into
// the result. inserted says that it inserts the row.
func (l *Lease) Hold(parent row.Row, inserted bool) {
	born := inserted && l.store.isFirstVersion(l.query.Table)
	l.hold(parent, born)
	l.store.touch(l)
}

// HoldLate is [Lease.Hold] for rows of earlier transactions. It is called between transactions.
func (l *Lease) HoldLate(parents []row.Row) {
	for _, parent := range parents {
		l.hold(parent, false)
	}
	l.store.endStep() // only new cells were edited, so no other lease is touched
}

func (l *Lease) hold(parent row.Row, born bool) {
	for _, n := range l.query.Nested {
		if slices.ContainsFunc(n.Parent, func(column int) bool { return parent[column].Kind() == row.Absent }) {
			continue // the value is unchanged, so the result has the group if it has the row
		}
		if c := l.store.cellOf(n, 0, l.inputs, parent, born); c != nil {
			l.add(c)
			l.changed = append(l.changed, c)
		}
	}
}

func (l *Lease) add(c *cell) {
	if _, held := l.cells[c]; !held {
		l.cells[c] = struct{}{}
		c.leases.add(l)
	}
}

func (l *Lease) remove(c *cell) {
	delete(l.cells, c)
	c.leases.remove(l)
	l.store.released = append(l.store.released, c)
}

// Take returns what has happened since the last call.
func (l *Lease) Take() *Update {
	u := l.pending
	u.groups = make([]*Group, len(l.changed))
	for i, c := range l.changed {
		u.groups[i] = c.group
	}
	l.pending = Update{}
	l.changed = nil
	return &u
}

// Trim releases the cells that the result no longer needs, and takes their groups out of its tree.
// rows are those of the result, and queued are the updates that the tree has yet to receive. Trim
// does nothing if the lease is nil, or belongs to a later read than the tree.
func (l *Lease) Trim(t *Tree, rows []row.Row, queued []*Update) {
	if l == nil || l.tree != t {
		return
	}
	needed := make(map[groupID]bool, len(l.cells))
	for _, r := range rows {
		for _, n := range l.query.Nested {
			key, _ := parentKey(n, r)
			needed[groupID{n, key}] = true
		}
	}
	for _, u := range queued {
		for _, g := range u.groups {
			needed[g.id()] = true
		}
	}
	for c := range l.cells {
		if !needed[c.id()] {
			l.remove(c)
		}
	}
	l.store.freeReleased()
	t.keepOnly(needed)
}

// Close releases all cells. The lease may be nil.
func (l *Lease) Close() {
	if l == nil {
		return
	}
	for c := range l.cells {
		l.remove(c)
	}
	l.store.freeReleased()
}
