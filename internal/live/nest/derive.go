package nest

import (
	"slices"

	"github.com/tidewire/tidewire/internal/query"
)

// maxSiblings bounds the cells whose conditions are compared with that of a new one.
const maxSiblings = 256

// derive fills a new cell from a sibling that has all its rows, if there is one. Siblings have the
// same links and input, and differ in what the include's where reads of the parent. For example,
// the messages with id > parent.last_read are among those of every lower last_read.
//
// The sibling has not yet received the present transaction, which is then applied to both.
func (s *Store) derive(c *cell) {
	inc := c.level.include
	if !inc.Derivable || inc.Query.Clock != nil || s.draft != nil || c.level.pairs() == nil {
		return
	}
	from := c.widerSibling()
	isUndecided := func(m *member) bool { return c.relates(m.row) == query.Unknown }
	if from == nil || slices.ContainsFunc(from.group.rows, isUndecided) {
		return
	}
	s.setScope(c, from.scope)
	s.enqueue(c, from.presumed)
	c.group.stale = false
	for _, m := range from.group.rows {
		if c.relates(m.row) == query.True {
			s.insertMember(c, len(c.group.rows), m)
		}
	}
	s.recount(c)
}

// widerSibling returns a cell that is known to have all rows of this one, or nil.
func (c *cell) widerSibling() *cell {
	inc := c.level.include
	compared := 0
	for other := range inc.byLink.get(inc.linkOfParent(c.parent)).all() {
		if other.level != c.level || other.group.stale || !other.group.complete {
			continue
		}
		if c.level.pairs().ImpliesFor(c.parent, other.parent) {
			return other
		}
		compared++
		if compared == maxSiblings {
			break
		}
	}
	return nil
}
