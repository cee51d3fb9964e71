package hub

import (
	"slices"
)

// Valve holds back what one channel publishes to one connection, while the other members get it.
// It belongs to the name of a channel, not to a membership, so it also covers one that begins
// later. Its methods may be called from any goroutine.
//
// It holds at most half of what the connection's queue does, and the member is told how many
// further publications it has missed. Publications of a log are not held: the member is behind, and
// whoever reads the log for it decides when it gets them.
type Valve struct {
	conn    *Conn
	channel string

	// Guarded by the connection's mu.
	next  *Valve
	held  []heldFrame
	bytes int
	count uint64
}

// heldFrame is a publication behind a valve, or a run of publications for which it had no room.
type heldFrame struct {
	to     *Sub
	frame  *frame // has no data if missed is not zero
	missed int
	number uint64 // the valve's count after the last of its publications
}

// CloseValve begins to hold back what a channel publishes to the connection.
func (c *Conn) CloseValve(channel string) *Valve {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.valves = &Valve{conn: c, channel: channel, next: c.valves}
	return c.valves
}

// valveLocked returns the valve of a channel, or nil.
func (c *Conn) valveLocked(ch *channel) *Valve {
	v := c.valves
	for v != nil && v.channel != ch.name {
		v = v.next
	}
	return v
}

// holdLocked keeps a publication from a member. If replay is true, the caller must call c.replay(s)
// without the lock.
func (v *Valve) holdLocked(s *Sub, f *frame, st *fanStats) (replay bool) {
	c := v.conn
	if s.pos != nil && f.offset != 0 {
		if s.pos.Behind || f.offset <= s.pos.Offset {
			return false
		}
		return c.behindLocked(s)
	}
	v.count++
	last := len(v.held) - 1
	fits := len(v.held) < c.hub.opts.QueueMessages/2 && v.bytes+len(f.data) <= c.hub.opts.QueueBytes/2
	if fits || last < 0 {
		v.held = append(v.held, heldFrame{to: s, frame: f, number: v.count})
		v.bytes += len(f.data)
		return false
	}
	st.dropped++
	switch {
	case f.untold:
		s.skipped++
	case v.held[last].missed > 0 && v.held[last].to == s:
		v.held[last].missed++
		v.held[last].number = v.count
	default:
		// The policy is not that of the publication, because the connection is not to blame.
		v.held = append(v.held, heldFrame{to: s, frame: &frame{policy: DropOldest, ticket: f.ticket}, missed: 1, number: v.count})
	}
	return false
}

// Count returns how many publications have reached the valve so far.
func (v *Valve) Count() uint64 {
	v.conn.mu.Lock()
	defer v.conn.mu.Unlock()
	return v.count
}

// Release delivers those that had reached it when Count returned count.
func (v *Valve) Release(count uint64) {
	v.conn.mu.Lock()
	v.deliverAndUnlock(count)
}

// Open delivers all that it holds, and removes the valve.
func (v *Valve) Open() {
	v.conn.mu.Lock()
	v.removeLocked()
	v.deliverAndUnlock(v.count)
}

// Discard removes the valve, and drops what it holds.
func (v *Valve) Discard() {
	v.conn.mu.Lock()
	defer v.conn.mu.Unlock()
	v.removeLocked()
	v.held = nil
}

func (v *Valve) removeLocked() {
	for link := &v.conn.valves; *link != nil; link = &(*link).next {
		if *link == v {
			*link = v.next
			return
		}
	}
}

// deliverAndUnlock queues the held publications up to a count, as their policies say.
func (v *Valve) deliverAndUnlock(count uint64) {
	c := v.conn
	var st fanStats
	n := 0
	for ; n < len(v.held) && v.held[n].number <= count; n++ {
		h := v.held[n]
		v.bytes -= len(h.frame.data)
		switch {
		case h.to.left || c.closing != nil:
		case h.missed == 0:
			c.deliverLocked(h.to, h.frame, &st)
		default:
			for range h.missed {
				c.missLocked(h.to, h.frame)
			}
		}
	}
	v.held = slices.Delete(v.held, 0, n)
	wake := n > 0 && c.wantsFlushLocked()
	c.mu.Unlock()
	c.hub.stats.queued.Add(st.queued)
	c.hub.stats.dropped.Add(st.dropped)
	c.hub.stats.conflated.Add(st.conflated)
	if wake {
		c.worker.add(c)
	}
}
