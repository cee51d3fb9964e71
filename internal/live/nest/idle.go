package nest

import "container/list"

// maxIdleBytes bounds the proofs that nothing holds, by their estimated size when they were
// released.
const maxIdleBytes = 8 << 20

// idleProofs are the proofs that are kept although nothing holds them, the longest unused first.
// They still follow the feed. A result that has fallen behind pins them from here, and they route
// the next row of the same channel or project without a read. The zero value keeps none.
type idleProofs struct {
	users  int // see [Store.KeepProofs]
	order  list.List
	places map[*cell]*list.Element
	bytes  int
}

type idleProof struct {
	cell  *cell
	bytes int
	round int32 // in which it was last used
}

// keep takes a cell that nothing holds, and reports whether it did.
func (p *idleProofs) keep(c *cell, round int32) bool {
	if p.users == 0 || proofOf(c.nested()) == nil || c.group.stale {
		p.remove(c)
		return false
	}
	if p.refresh(c, round) {
		return true
	}
	if p.places == nil {
		p.places = map[*cell]*list.Element{}
	}
	idle := &idleProof{cell: c, bytes: cellBytes + memberBytes*len(c.group.rows) + c.weight(), round: round}
	p.places[c] = p.order.PushBack(idle)
	p.bytes += idle.bytes
	return true
}

// refresh notes that a cell was used, and reports whether it is among the idle ones.
func (p *idleProofs) refresh(c *cell, round int32) bool {
	place := p.places[c]
	if place == nil {
		return false
	}
	place.Value.(*idleProof).round = round
	p.order.MoveToBack(place)
	return true
}

func (p *idleProofs) remove(c *cell) {
	if place := p.places[c]; place != nil {
		p.bytes -= p.order.Remove(place).(*idleProof).bytes
		delete(p.places, c)
	}
}

// evict removes and returns a cell that is beyond the bound or was unused for a whole round, or
// nil. Something may hold it again by now.
func (p *idleProofs) evict(round int32) *cell {
	if p.order.Len() == 0 {
		return nil
	}
	oldest := p.order.Front().Value.(*idleProof)
	if p.users > 0 && p.bytes <= maxIdleBytes && oldest.round >= round-1 {
		return nil
	}
	p.remove(oldest.cell)
	return oldest.cell
}

// KeepProofs changes the number of results that rely on proofs. Without any, none is kept idle.
func (s *Store) KeepProofs(results int) {
	s.idle.users += results
	s.freeReleased()
}

// FreeIdle frees the proofs that nothing holds.
func (s *Store) FreeIdle() {
	users := s.idle.users
	s.KeepProofs(-users)
	s.idle.users = users
}
