package nest

import (
	"maps"
	"slices"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/depend"
	"github.com/tidewire/tidewire/internal/live/held"
	"github.com/tidewire/tidewire/internal/live/layout"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/query/tally"
)

// This file applies one changed row to the cells of one include. Take
//
//	include: {comments: {many: comment, by: task_id, order: id, limit: 3}}
//
// If comment 7 moves from task 1 to task 2, it is removed from the cell of task 1. It is then
// inserted into the cell of task 2, unless it sorts after the rows that this cell holds. For an
// include with count or sum, the two totals change in the same way.
//
// Terms:
//
//   - A cell holds the included rows of one parent, and its group is their current version. A
//     member is one of those rows. A group is complete if no further row belongs to it.
//   - The holders of a row are the cells that have it now. Its candidates are the cells that may
//     get it, which are found by its link, such as task_id, or through a junction table.
//   - A level has the cells of an include for one input, and a scope has the inner rows of their
//     subqueries.
//   - An include is folded if it shows a count or a sum. Its cell is uncounted once it has too many
//     rows to hold, and keeps only the total. Removing a row from that needs the row's old values.
//   - A cell becomes stale if memory cannot decide a change, and is then read alone. A level is
//     retired if its cells cannot be kept current, and its results are then read whole.
//   - A proof is a hidden include, with the rows by which a rule decides its parent.

// change is a change of one row, in the columns that an include was compiled for.
type change struct {
	key      row.Value
	old, now row.Row // nil for an insert and for a delete
	copied   bool    // now has passed [change.keep]
}

// keep cuts the new row down to what the include reads, before the first cell takes it.
func (c *change) keep(q *query.Query) {
	if !c.copied {
		c.now = held.Row(c.now, q.Reads)
		c.copied = true
	}
}

// apply applies a change of an include's related table or junction. One table may be both.
func (s *Store) apply(inc *include, ch *feed.Change) {
	if j := inc.Junction; j != nil {
		if c, ok := s.changeOf(inc, j.Rows.Query, ch); ok {
			s.applyJunction(inc, c)
		}
	}
	if c, ok := s.changeOf(inc, inc.Query, ch); ok {
		s.applyRelated(inc, c)
	}
}

// changeOf returns false if the change needs nothing more: it does not concern the query, or it has
// retired the include's cells.
func (s *Store) changeOf(inc *include, q *query.Query, ch *feed.Change) (c change, ok bool) {
	if ch.Table.Identity() != q.Table.Identity() {
		return c, false
	}
	c, fits := changeIn(q.Table, ch)
	if !fits || ch.Old == nil && ch.New == nil {
		if ch.Op == feed.Truncate && inc.Proof != nil { // Results revoke by their retired proofs.
			for _, emptied := range inc.allCells() {
				s.deleteMembers(emptied)
			}
		}
		s.retireAll(inc, !fits)
		return c, false
	}
	return c, !c.leaves(q.Reads)
}

// changeIn returns a change in the columns of a table. fits is false if the table was altered.
func changeIn(t *row.Table, ch *feed.Change) (c change, fits bool) {
	order, fits := layout.Of(t, ch.Table)
	if !fits {
		return c, false
	}
	c.old = order.Apply(ch.Old)
	c.now = order.Apply(ch.New)
	switch {
	case c.now != nil:
		c.key = t.KeyOf(c.now)
	case c.old != nil:
		c.key = t.KeyOf(c.old)
	}
	if ch.Op == feed.Update && c.old == nil {
		c.old = slices.Repeat(row.Row{row.AbsentValue()}, len(c.now))
	}
	return c, true
}

// leaves reports whether the change is an update that is known to leave some columns as they were.
func (c change) leaves(columns row.Mask) bool {
	return c.old != nil && c.now != nil && c.old.Complete(columns) && !columns.Differs(c.old, c.now)
}

// applyRelated takes the old row out of its holders, and offers the new row to its candidates.
func (s *Store) applyRelated(inc *include, c change) {
	q := inc.Query
	holders := inc.holdersOf(c.key)
	if holder := firstInUse(holders); holder != nil { // It has values that the feed may have left out.
		c.old = holder.group.rows[holder.indexOf(c.key)].row
		c.now = depend.Filled(q, c.now, c.old)
		if c.leaves(q.Reads) {
			return
		}
	}
	// An unmoved row stays in the same cells, at the same position.
	unmoved := c.leaves(q.Filter) && c.now.Complete(q.Reads) && q.SameOrder(c.old, c.now)
	for _, holder := range holders {
		c.keep(q)
		s.applyHeld(holder, c, unmoved)
	}
	if c.old != nil && len(inc.uncounted) > 0 {
		s.subtract(inc, c.old)
	}
	if c.now == nil {
		return
	}
	if unmoved && len(inc.uncounted) == 0 {
		return
	}
	// A row that is born in this transaction has no earlier related rows, so its own includes start
	// empty, without a read.
	born := c.old == nil && len(q.Nested) > 0 && s.isFirstVersion(q.Table)
	for _, candidate := range inc.candidates(c.now) {
		if unmoved && !inc.uncounted[candidate] || !candidate.mayTake(c.now) {
			continue
		}
		switch verdict := candidate.accepts(c.now); {
		case verdict == query.False:
		case verdict == query.True && c.now.Complete(q.Reads):
			c.keep(q)
			s.add(candidate, c.now, born)
		default:
			s.markStale(candidate)
		}
	}
}

// mayTake reports whether a cell is kept current, and holds rows up to the position of this one.
// That is cheaper to find out than whether the row meets its conditions.
func (c *cell) mayTake(r row.Row) bool {
	g, inc := c.group, c.level.include
	unused := c.level.retired && inc.Proof == nil // A new row of a proof can revoke.
	if g.stale || unused {
		return false
	}
	q := inc.Query
	hasEnd := !g.complete && !folded(inc.nested) && len(g.rows) > 0 && q.Order != nil
	return !hasEnd || !r.Complete(q.Reads) || q.Order.Compare(g.rows[len(g.rows)-1].row, r) >= 0
}

// firstInUse returns a cell that is not retired, or nil. A retired cell may have missed changes.
func firstInUse(cells []*cell) *cell {
	for _, c := range cells {
		if !c.level.retired {
			return c
		}
	}
	return nil
}

func (c *cell) indexOf(key row.Value) int {
	return slices.IndexFunc(c.group.rows, func(m *member) bool { return m.key == key })
}

// applyHeld replaces an unmoved row in a holder, and removes any other.
func (s *Store) applyHeld(c *cell, ch change, unmoved bool) {
	inc := c.level.include
	at := c.indexOf(ch.key)
	s.deleteMember(c, at)
	if unmoved {
		s.insertMember(c, at, s.newMember(c, ch.now, false))
	}
	s.recount(c)
	if inc.hasRule() && !ch.leaves(inc.Query.Filter) {
		s.noteChanges(c, Change{Row: RowID{inc.nested, ch.key}, Latest: ch.now})
	}
}

// noteChanges records changed rows that a rule may now hide, so that results can revoke them while
// they wait for a read.
func (s *Store) noteChanges(c *cell, changes ...Change) {
	switch {
	case s.draft != nil:
		s.draft.changes = append(s.draft.changes, changes...)
	case len(changes) > 0:
		s.changes[c] = append(s.changes[c], changes...)
	}
}

// candidates returns the cells to which a row of the related table may belong, each once.
func (inc *include) candidates(r row.Row) []*cell {
	if inc.Junction == nil {
		if key, known := inc.linkOf(r); known {
			return inc.byLink.list(key)
		}
		return inc.allCells()
	}
	value := inc.targetOf(r)
	if value.Kind() == row.Absent {
		return inc.allCells()
	}
	return slices.AppendSeq(inc.byTarget.list(value), maps.Keys(inc.unlinked))
}

func (inc *include) allCells() []*cell { return inc.byLink.listAll() }

// accepts says whether a row belongs to a cell that is among its candidates. Unknown means that
// only the database can tell.
func (c *cell) accepts(r row.Row) query.Truth {
	inc := c.level.include
	if !r.Complete(inc.Query.Filter) {
		return query.Unknown
	}
	verdict := c.pairsWith(r)
	if verdict == query.False { // The rules cost more.
		return verdict
	}
	if inc.Through && (inc.Junction == nil || inc.unlinked[c]) {
		verdict = query.Unknown
	}
	return min(verdict, c.scope.sets.Match(r))
}

// pairsWith is the part of [cell.accepts] that depends on the cell's parent.
func (c *cell) pairsWith(r row.Row) query.Truth {
	inc := c.level.include
	switch {
	case inc.linksSuffice || inc.Through && !inc.ReadsParent:
		return query.True
	case !r.Complete(inc.Query.Filter):
		return query.Unknown
	case !inc.Decided:
		return min(query.Unknown, c.relates(r))
	}
	return c.relates(r)
}

// relates says whether a row meets the include's conditions for the cell's parent, apart from those
// that [query.Bound.Match] cannot decide.
func (c *cell) relates(r row.Row) query.Truth {
	b := c.level.pairs()
	if b == nil {
		var err error
		b, err = c.level.include.Bind(c.level.root(), c.parent)
		if err != nil {
			return query.Unknown
		}
	}
	var room [24]row.Value
	pair := append(append(room[:0], r...), c.parent...)
	switch {
	case b.Match(pair) != query.True:
		return query.False
	case !b.Decides(pair):
		return query.Unknown
	}
	return query.True
}

// add adds a row that belongs to a cell.
func (s *Store) add(c *cell, r row.Row, born bool) {
	inc := c.level.include
	if folded(inc.nested) {
		s.addToTotal(c, r)
		return
	}
	rows, order := c.group.rows, inc.Query.Order
	at := len(rows)
	switch {
	case order != nil:
		at, _ = slices.BinarySearchFunc(rows, r, func(m *member, r row.Row) int { return order.Compare(m.row, r) })
	case at > 0:
		s.markStale(c) // Only the database knows the order.
		return
	}
	if at == len(rows) && !c.group.complete {
		return
	}
	s.insertMember(c, at, s.newMember(c, r, born))
	if most := s.capacity(inc.nested); len(c.group.rows) > most {
		s.deleteMember(c, most)
		s.setComplete(c, false)
		if inc.Query.Definition.Limit == 0 {
			s.markStale(c) // The read will report that the include is too large.
		}
	}
}

// addToTotal adds a row to a count or a sum. The cell holds the row too, until it has maxCounted
// rows and becomes uncounted.
func (s *Store) addToTotal(c *cell, r row.Row) {
	s.changeTotal(c, r, 1, tally.Add)
	switch g := c.group; {
	case !g.complete:
	case len(g.rows) == maxCounted:
		s.deleteMembers(c)
		s.setComplete(c, false)
	default:
		s.insertMember(c, len(g.rows), s.newMember(c, r, false))
	}
}

// subtract takes an old row out of the totals of the uncounted cells to which it belonged.
func (s *Store) subtract(inc *include, old row.Row) {
	cells := slices.Collect(maps.Keys(inc.uncounted))
	if inc.locates(old) {
		cells = inc.candidates(old)
	}
	for _, c := range cells {
		if !inc.uncounted[c] || c.group.stale || c.level.retired {
			continue
		}
		switch verdict := c.accepts(old); {
		case verdict == query.False:
		case verdict == query.True && old.Complete(inc.Query.Reads):
			s.changeTotal(c, old, -1, tally.Subtract)
		default:
			s.markStale(c)
		}
	}
}

// locates reports whether a row has the values by which its cells are found.
func (inc *include) locates(r row.Row) bool {
	if inc.Junction != nil {
		return inc.targetOf(r).Kind() != row.Absent
	}
	_, known := inc.linkOf(r)
	return known
}

// arithmetic is [tally.Add] or [tally.Subtract].
type arithmetic func(column, result row.Type, total, v row.Value) (row.Value, bool)

// changeTotal changes a count by a step, or a sum by the row's value.
func (s *Store) changeTotal(c *cell, r row.Row, step int64, compute arithmetic) {
	g, n := s.edit(c), c.nested()
	if n.Kind == "count" {
		g.total = row.IntValue(g.total.Int() + step)
		return
	}
	total, exact := compute(n.Query.Table.Columns[n.Column].Type, n.Type, g.total, r[n.Column])
	g.total = total
	g.stale = g.stale || !exact
}

// recount computes the total of a cell that has its rows.
func (s *Store) recount(c *cell) {
	if n := c.nested(); folded(n) {
		g := s.edit(c)
		total, exact := totalOf(n, g.rows)
		g.total = total
		g.stale = g.stale || !exact
	}
}

// totalOf returns the count or sum of rows. exact is false if only the database can add them.
func totalOf(n *nested, rows []*member) (total row.Value, exact bool) {
	if n.Kind == "count" {
		return row.IntValue(int64(len(rows))), true
	}
	for _, m := range rows {
		total, exact = tally.Add(n.Query.Table.Columns[n.Column].Type, n.Type, total, m.row[n.Column])
		if !exact {
			return row.Value{}, false
		}
	}
	return total, true
}
