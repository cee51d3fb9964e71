package nest

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
)

// Group is one version of the related rows of the parents that have the same values.
type Group struct {
	cell  *cell
	scope *scope // under which the rows were read; nil if they never were
	rows  []*member
	total row.Value // of count and sum
	// complete means that there are no other rows. Otherwise unknown rows follow the last, or a
	// total stands in place of all rows.
	complete bool
	// stale means that rows may be missing, or that the total may be wrong. The rows that it has
	// are current all the same.
	stale bool
	// ready means that neither the group nor one of a row that it shows is stale.
	ready bool
}

// member is a related row. It is immutable, so versions of a group share it, and so do the cells of
// an include that has none below it.
type member struct {
	key   row.Value
	row   row.Row
	below []*Group // for each include of the row; nil where a link is NULL
}

func (g *Group) shown(n *nested) []*member {
	if limit := n.Query.Definition.Limit; limit > 0 && limit < len(g.rows) {
		return g.rows[:limit]
	}
	return g.rows
}

// cell is the place of a group in a store.
type cell struct {
	// These never change, except that a store may take over the cell of a draft.
	level  *level
	key    row.Value
	parent row.Row

	group   *Group
	editing bool // group is a copy that nobody else has seen
	// sharesRows means that the copy has the array of an earlier version. That cannot see a row
	// which is appended, and most edits of a total do no more.
	sharesRows bool
	records    []record // the junction rows, unless the cell is among the unlinked
	scope      *scope
	fetch      *Fetch // that is reading it

	leases bag[*Lease]
	uppers bag[*cell]
	turn
}

// record is a row of a junction.
type record struct{ key, target row.Value }

// These estimate what a cell takes without rows, and what it spends on each row and junction row,
// with their places in the indexes.
const (
	cellBytes   = 480
	memberBytes = 180
	recordBytes = 260
)

func (c *cell) nested() *nested { return c.level.include.nested }

// cellOf returns the cell of a parent, or nil if a link is NULL. A new cell is stale, unless born
// says that the parent is new and a foreign key rules out older rows. The key may not have been
// enforced at all times, so an [Audit] verifies such a cell. Other cells may be derived: see
// [Store.derive].
func (s *Store) cellOf(n *nested, depth int, in inputs, parent row.Row, born bool) *cell {
	key, linked := parentKey(n, parent)
	if !linked {
		return nil
	}
	l := s.levelOf(n, depth, in)
	if c := l.cells.get(groupID{n, key}); c != nil {
		return c
	}
	c := s.newCell(l, key, parent)
	if born && l.include.Owned && s.anyParentScope(l) != nil {
		s.setScope(c, l.scope)
		c.group.stale = false
		s.enqueue(c, true)
	} else {
		s.derive(c)
	}
	return c
}

// newCell makes a stale cell without rows. It is freed at the end of the step if nothing holds it.
func (s *Store) newCell(l *level, key row.Value, parent row.Row) *cell {
	c := &cell{key: key, parent: parent, group: new(Group)}
	s.place(c, l)
	return c
}

// place makes c a new cell of a level. Only its key, its parent and the memory of its group remain.
func (s *Store) place(c *cell, l *level) {
	*c = cell{level: l, key: c.key, parent: c.parent, group: c.group, editing: true}
	*c.group = Group{cell: c, complete: true, stale: true}
	if l.include.Kind == "count" {
		c.group.total = row.IntValue(0)
	}
	l.cells.put(c)
	if !s.unindexed {
		l.include.byLink.add(l.include.linkOfParent(c.parent), c)
	}
	c.round = s.round
	s.verified.push(c)
	s.cells++
	s.ledger.Add(cellBytes)
	s.edited[l.include.depth] = append(s.edited[l.include.depth], c)
	s.released = append(s.released, c)
}

// edit returns the cell's group for changing it. The end of the step publishes it.
func (s *Store) edit(c *cell) *Group {
	if !c.editing {
		next := *c.group
		c.group = &next
		c.sharesRows = true
		if !folded(c.nested()) || len(c.nested().Query.Nested) > 0 {
			c.copyRows()
		}
		c.editing = true
		depth := c.level.include.depth
		s.edited[depth] = append(s.edited[depth], c)
	}
	return c.group
}

// copyRows lets an edit change the rows in place.
func (c *cell) copyRows() {
	if g := c.group; c.sharesRows {
		g.rows = append(make([]*member, 0, len(g.rows)+1), g.rows...) // Most edits add one.
		c.sharesRows = false
	}
}

func (s *Store) setScope(c *cell, sc *scope) {
	s.replaceScope(&c.scope, sc)
	s.edit(c).scope = sc
}

func (s *Store) markStale(c *cell) {
	if !c.group.stale {
		s.edit(c).stale = true
	}
}

// newMember returns a row with the cells of its own includes.
func (s *Store) newMember(c *cell, r row.Row, born bool) *member {
	inc := c.level.include
	if last := inc.lastLeaf; last != nil && &last.row[0] == &r[0] {
		return last
	}
	m := &member{key: inc.Query.Table.KeyOf(r), row: r}
	if len(inc.Query.Nested) == 0 {
		inc.lastLeaf = m
	}
	for _, n := range inc.Query.Nested {
		var g *Group
		if lower := s.cellOf(n, inc.depth+1, c.level.inputs, r, born); lower != nil {
			g = lower.group
		}
		m.below = append(m.below, g)
	}
	return m
}

// insertMember puts a row into a cell, and into the indexes.
func (s *Store) insertMember(c *cell, at int, m *member) {
	g, l := s.edit(c), c.level
	if at < len(g.rows) {
		c.copyRows()
	}
	g.rows = slices.Insert(g.rows, at, m)
	if !s.unindexed {
		bytes := l.include.indexMember(m.key, c)
		s.ledger.Hold(m.row, bytes)
	}
	for _, lower := range m.below {
		if lower != nil {
			lower.cell.uppers.add(c)
		}
	}
	if l.include.Junction != nil {
		if l.targets == nil {
			l.targets = map[row.Value]target{}
		}
		value := l.include.targetOf(m.row)
		l.targets[value] = target{row: m.row, cells: l.targets[value].cells + 1}
	}
}

func (s *Store) deleteMember(c *cell, at int) {
	g := s.edit(c)
	s.unindex(c, g.rows[at])
	c.copyRows()
	g.rows = slices.Delete(g.rows, at, at+1)
}

func (s *Store) deleteMembers(c *cell) {
	g := s.edit(c)
	for _, m := range g.rows {
		s.unindex(c, m)
	}
	g.rows = nil
}

// unindex undoes what insertMember has done outside the group.
func (s *Store) unindex(c *cell, m *member) {
	l := c.level
	if !s.unindexed {
		bytes := l.include.unindexMember(m.key, c)
		s.ledger.Release(m.row, bytes)
	}
	for _, lower := range m.below {
		if lower != nil {
			lower.cell.uppers.remove(c)
			s.released = append(s.released, lower.cell)
		}
	}
	if l.include.Junction == nil {
		return
	}
	value := l.include.targetOf(m.row)
	t := l.targets[value]
	t.cells--
	l.targets[value] = t
	if t.cells == 0 {
		delete(l.targets, value)
	}
}

// setComplete says whether a cell has all its rows.
func (s *Store) setComplete(c *cell, complete bool) {
	inc := c.level.include
	s.edit(c).complete = complete
	delete(inc.uncounted, c)
	if complete || !folded(inc.nested) {
		return
	}
	inc.uncounted[c] = true
	if s.oldRows != nil && inc.releaseOldRows == nil {
		inc.releaseOldRows = s.oldRows.Need(inc.Query.Table, inc.Query.Reads)
	}
}

// publish freezes the group of an edited cell, and passes it on to the cell's holders. The cells
// below it have been published.
func (s *Store) publish(c *cell) {
	g, n := c.group, c.nested()
	c.editing = false
	if !g.complete && !folded(n) && len(g.rows) < n.Query.Definition.Limit {
		g.stale = true
	}
	g.ready = !g.stale
	if len(n.Query.Nested) > 0 {
		for i, m := range g.rows {
			g.rows[i] = m.latest()
		}
		g.ready = g.ready && !slices.ContainsFunc(g.shown(n), func(m *member) bool { return !allReady(m.below) })
	}
	changes := s.changes[c]
	delete(s.changes, c)
	for upper := range c.uppers.all() {
		s.edit(upper)
		s.noteChanges(upper, changes...)
	}
	for l := range c.leases.all() {
		l.changed = append(l.changed, c)
		l.pending.Changes = append(l.pending.Changes, changes...)
		s.touch(l)
	}
}

// latest returns the member with the present groups of its cells.
func (m *member) latest() *member {
	if !slices.ContainsFunc(m.below, func(g *Group) bool { return g != nil && g != g.cell.group }) {
		return m
	}
	groups := slices.Clone(m.below)
	for i, g := range groups {
		if g != nil {
			groups[i] = g.cell.group
		}
	}
	return m.with(groups)
}

// with returns the same row with other groups.
func (m *member) with(below []*Group) *member { return &member{key: m.key, row: m.row, below: below} }

func allReady(groups []*Group) bool {
	return !slices.ContainsFunc(groups, func(g *Group) bool { return g != nil && !g.ready })
}

// freeReleased frees the released cells that nothing holds, and then those that only they held.
func (s *Store) freeReleased() {
	for s.draft == nil {
		for i := 0; i < len(s.released); i++ {
			if c := s.released[i]; c.unheld() && !s.idle.keep(c, s.round) {
				s.free(c)
			}
		}
		s.released = nil
		evicted := s.idle.evict(s.round)
		if evicted == nil {
			return
		}
		if evicted.unheld() {
			s.free(evicted)
		}
	}
	s.released = nil
}

// stored reports whether the cell has not been freed.
func (c *cell) stored() bool { return c.level.cells.get(c.id()) == c }

// unheld reports whether the cell is in its store, and no lease or other cell holds it.
func (c *cell) unheld() bool {
	return c.stored() && c.leases.empty() && c.uppers.empty()
}

func (s *Store) free(c *cell) {
	l := c.level
	for _, m := range c.group.rows {
		s.unindex(c, m)
	}
	c.setRecords(nil, true)
	s.replaceScope(&c.scope, nil)
	delete(l.include.uncounted, c)
	l.include.byLink.remove(l.include.linkOfParent(c.parent), c)
	l.cells.remove(c.id())
	s.queueOf(c).remove(c)
	s.cells--
	s.ledger.Add(-cellBytes)
	if l.cells.size == 0 {
		s.dropLevel(l)
	}
}
