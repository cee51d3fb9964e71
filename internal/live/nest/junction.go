package nest

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/held"
)

// applyJunction applies a change of the junction of a through.
func (s *Store) applyJunction(inc *include, c change) {
	q := inc.Junction.Rows.Query
	if c.now != nil && !c.now.Complete(q.Reads) {
		s.retireAll(inc, false)
		return
	}
	holders := inc.byRecord.list(c.key)
	witness := firstInUse(holders)
	if witness != nil && c.now != nil && inc.holdsAsIs(witness, c) {
		return
	}
	for _, holder := range holders {
		s.unlink(holder, c.key)
	}
	if c.old != nil {
		s.staleUnlinked(inc, c.old, witness)
	}
	if c.now == nil {
		return
	}
	key, _ := inc.linkOf(c.now)
	if key.IsNull() {
		return
	}
	for _, cell := range inc.byLink.list(key) {
		s.link(cell, inc.recordOf(c.now))
	}
}

func (inc *include) recordOf(r row.Row) record {
	j := inc.Junction
	table := j.Rows.Query.Table
	target := row.Canonical(r[j.Related], table.Columns[j.Related].Type.Collation)
	return record{key: held.Value(table.KeyOf(r)), target: held.Value(target)}
}

// holdsAsIs reports whether an update leaves a junction row with the same parent and target.
func (inc *include) holdsAsIs(holder *cell, c change) bool {
	key, _ := inc.linkOf(c.now)
	return key == inc.linkOfParent(holder.parent) && slices.Contains(holder.records, inc.recordOf(c.now))
}

// staleUnlinked marks the cells that may have had a junction row without keeping it. witness is a
// cell that kept it, or nil.
func (s *Store) staleUnlinked(inc *include, old row.Row, witness *cell) {
	key, known := inc.linkOf(old)
	if witness != nil {
		key = inc.linkOfParent(witness.parent)
		known = true
	}
	for c := range inc.unlinked {
		if !known || key == inc.linkOfParent(c.parent) {
			s.markStale(c)
		}
	}
}

// refersTo reports whether a junction row of the cell has a target. Several may have the same.
func (c *cell) refersTo(target row.Value) bool {
	return slices.ContainsFunc(c.records, func(r record) bool { return r.target == target })
}

func (s *Store) link(c *cell, r record) {
	inc := c.level.include
	switch {
	case c.group.stale || c.level.retired:
		return
	case inc.unlinked[c] || len(c.records) == maxRecords:
		s.markStale(c)
		return
	}
	repeated := c.refersTo(r.target)
	c.addRecord(r)
	if repeated || r.target.IsNull() {
		return
	}
	// A row of another cell has passed the include's conditions, unless these read the parent.
	if t, known := c.level.targets[r.target]; known && !inc.ReadsParent {
		s.add(c, t.row, false)
	} else {
		s.markStale(c)
	}
}

func (s *Store) unlink(c *cell, key row.Value) {
	inc := c.level.include
	at := slices.IndexFunc(c.records, func(r record) bool { return r.key == key })
	target := c.records[at].target
	c.deleteRecord(at)
	if c.refersTo(target) {
		return
	}
	at = slices.IndexFunc(c.group.rows, func(m *member) bool { return inc.targetOf(m.row) == target })
	switch {
	case at >= 0:
		s.deleteMember(c, at)
		s.recount(c)
	case inc.uncounted[c]:
		s.markStale(c) // the target may be hidden, and then was not counted
	}
}

func (c *cell) addRecord(r record) {
	inc := c.level.include
	if !c.refersTo(r.target) {
		inc.byTarget.add(r.target, c)
	}
	inc.byRecord.add(r.key, c)
	inc.ledger.Add(recordBytes)
	c.records = append(c.records, r)
}

func (c *cell) deleteRecord(at int) {
	inc, r := c.level.include, c.records[at]
	c.records = slices.Delete(c.records, at, at+1)
	inc.byRecord.remove(r.key, c)
	inc.ledger.Add(-recordBytes)
	if !c.refersTo(r.target) {
		inc.byTarget.remove(r.target, c)
	}
}

// setRecords replaces the junction rows of a cell. If they are not known, it has none.
func (c *cell) setRecords(records []record, known bool) {
	inc := c.level.include
	for at := range slices.Backward(c.records) {
		c.deleteRecord(at)
	}
	delete(inc.unlinked, c)
	if !known {
		inc.unlinked[c] = true
		return
	}
	c.records = slices.Grow(c.records, len(records))
	for _, r := range records {
		c.addRecord(r)
	}
}
