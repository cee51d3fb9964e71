package nest

// queue is a list of cells in the order in which audits take them. The zero value is empty.
type queue struct{ first, last *cell }

// turn is the place of a cell in one of its store's two queues. Every cell has one.
type turn struct {
	previous, next *cell
	round          int32 // in which it entered the queue
	// presumed means that the cell began empty without a read, and names its queue.
	presumed bool
}

func (s *Store) queueOf(c *cell) *queue {
	if c.presumed {
		return &s.presumed
	}
	return &s.verified
}

// allCells returns the cells of all includes. It needs no index.
func (s *Store) allCells() []*cell {
	all := make([]*cell, 0, s.cells)
	for _, q := range []queue{s.verified, s.presumed} {
		for c := q.first; c != nil; c = c.next {
			all = append(all, c)
		}
	}
	return all
}

// enqueue moves a cell to the end of the queue of presumed cells, or to that of the others.
func (s *Store) enqueue(c *cell, presumed bool) {
	s.queueOf(c).remove(c)
	c.presumed = presumed
	c.round = s.round
	s.queueOf(c).push(c)
}

func (q *queue) push(c *cell) {
	c.previous = q.last
	if q.last == nil {
		q.first = c
	} else {
		q.last.next = c
	}
	q.last = c
}

func (q *queue) remove(c *cell) {
	if c.previous == nil {
		q.first = c.next
	} else {
		c.previous.next = c.next
	}
	if c.next == nil {
		q.last = c.previous
	} else {
		c.next.previous = c.previous
	}
	c.previous, c.next = nil, nil
}
