package hub

import (
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/hub/barrier"
)

// With [Options.Barrier], each publication and each reply of a join carries a ticket, and stays in
// the queue until the ticket has passed. So does everything behind it, which keeps the order. A
// connection is in one of three states:
//
//   - flowing: the front of its queue may be written. It becomes parked when that frame may not.
//   - parked: it waits for the next round of the barrier, or for the end of a hold. It flows again
//     when a frame with a ticket is written, and becomes stalled after stallAfter.
//   - stalled: urgent frames overtake the others, so that the client still gets pings and errors.

// stallAfter is how long a connection is parked before it is stalled.
const stallAfter = time.Second

// StallHandler is a [Handler] that wants to know when its connection's messages are withheld.
type StallHandler interface {
	// Stalled is called once when messages have waited a second for [Options.Barrier] or for the
	// end of a [Conn.Hold]. Until the wait ends, only [Conn.SendUrgent] reaches the peer. It must
	// not block.
	Stalled(c *Conn)
}

// withheld is the state of a connection at the barrier. It is guarded by the connection's lock.
type withheld struct {
	since   int64          // when the connection was parked, by Hub.now; zero while it flows
	heldAt  barrier.Ticket // the newest ticket that had passed when the first hold began
	holds   int32
	stalled bool
	listed  bool // in Hub.parked
	exempt  bool // the connection is a probe
}

// parkedConns are the connections to flush after the barrier's next round.
type parkedConns struct {
	mu    sync.Mutex // guards conns; taken after Conn.mu
	conns []*Conn
}

// clearedLocked returns the newest ticket whose frames may be written.
func (c *Conn) clearedLocked() barrier.Ticket {
	switch {
	case c.withheld.exempt:
		return ^barrier.Ticket(0)
	case c.withheld.holds > 0:
		return c.withheld.heldAt
	}
	return c.hub.opts.Barrier.Passed()
}

// takeLocked takes the frames of the next write out of the queue. If it returns none although the
// queue has some, the connection is parked.
func (c *Conn) takeLocked(dst []*frame) []*frame {
	if c.hub.opts.Barrier == nil {
		return c.queue.take(dst, flushBytes)
	}
	for {
		cleared := c.clearedLocked()
		ready, ticketed := c.countClearedLocked(cleared, cap(dst))
		if ticketed || c.queue.n == 0 {
			c.withheld.since = 0
			c.withheld.stalled = false
		}
		if ready > 0 || c.queue.n == 0 {
			return dst[:len(c.queue.take(dst[:0:ready], flushBytes))]
		}
		if c.withheld.stalled {
			dst = c.takeUrgentLocked(dst)
			if len(dst) > 0 {
				return dst
			}
		}
		c.parkLocked()
		// A round that ended just now may not have found the connection on the list.
		if c.clearedLocked() == cleared {
			return dst[:0]
		}
	}
}

// countClearedLocked counts the frames at the front of the queue that may be written, up to most,
// and reports whether one of them has a ticket.
func (c *Conn) countClearedLocked(cleared barrier.Ticket, most int) (ready int, ticketed bool) {
	for ready < min(most, int(c.queue.n)) {
		f := *c.queue.at(int32(ready))
		if f.ticket > cleared {
			break
		}
		ticketed = ticketed || f.ticket != 0
		ready++
	}
	return ready, ticketed
}

// takeUrgentLocked takes the first urgent frame out of the queue, if there is one.
func (c *Conn) takeUrgentLocked(dst []*frame) []*frame {
	for i := range c.queue.n {
		if f := *c.queue.at(i); f.urgent {
			c.queue.remove(i)
			return append(dst[:0], f)
		}
	}
	return dst[:0]
}

func (c *Conn) parkLocked() {
	if c.withheld.since == 0 {
		c.withheld.since = max(c.hub.now(), 1)
	}
	// A held connection is flushed by its release, and not by a round.
	if c.withheld.listed || c.withheld.holds > 0 {
		return
	}
	c.withheld.listed = true
	parked := &c.hub.parked
	parked.mu.Lock()
	defer parked.mu.Unlock()
	parked.conns = append(parked.conns, c)
}

// flushParked hands the parked connections to their workers.
func (h *Hub) flushParked() {
	h.parked.mu.Lock()
	conns := h.parked.conns
	h.parked.conns = nil
	h.parked.mu.Unlock()
	bufs := h.buffers()
	defer h.wake(bufs)
	for _, c := range conns {
		c.mu.Lock()
		c.withheld.listed = false
		wake := c.wantsFlushLocked()
		c.mu.Unlock()
		if wake {
			bufs[c.worker.index] = append(bufs[c.worker.index], c)
		}
	}
}

// checkStall is the sweep's look at a connection that may have been parked for too long.
func (c *Conn) checkStall(now int64) {
	if c.hub.opts.Barrier == nil {
		return
	}
	c.mu.Lock()
	w := &c.withheld
	if w.since == 0 || w.stalled || now-w.since < int64(stallAfter) {
		c.mu.Unlock()
		return
	}
	w.stalled = true
	wake := c.wantsFlushLocked()
	c.mu.Unlock()
	if wake {
		c.worker.add(c)
	}
	if h, ok := c.handler.(StallHandler); ok {
		h.Stalled(c)
	}
}

// SendUrgent is [Conn.Send] for a message that reveals nothing about any channel, and that may
// overtake the messages of a stalled connection: see [StallHandler].
func (c *Conn) SendUrgent(payload []byte) error {
	data, err := c.hub.frameMessage(c.form, payload)
	if err != nil {
		return err
	}
	return c.sendFrame(&frame{data: data, urgent: true})
}

// Hold withholds from the connection whatever has not yet passed [Options.Barrier], until release
// is called once. Release discards what was withheld from channels that the connection has left,
// and lets the rest go on. Without a barrier, a hold has no effect.
func (c *Conn) Hold() (release func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.withheld.holds == 0 {
		c.withheld.heldAt = c.hub.opts.Barrier.Passed()
		c.hub.opts.Barrier.EndLease() // Otherwise new data would get a ticket that has passed.
	}
	c.withheld.holds++
	return c.release
}

func (c *Conn) release() {
	c.mu.Lock()
	orphaned := false
	for i := int32(0); i < c.queue.n; {
		f := *c.queue.at(i)
		waits := f.ticket > c.withheld.heldAt
		if waits && (f.ch == &c.hub.left || f.skip != nil && f.skip.left) {
			c.queue.remove(i)
			continue
		}
		orphaned = orphaned || waits && f.joined != nil && f.joined.left
		i++
	}
	if orphaned {
		// The reply of a join may carry data, and the peer cannot do without it. The hold stays,
		// so that closing discards the reply.
		c.mu.Unlock()
		c.Close(1013, "access changed")
		return
	}
	c.withheld.holds--
	wake := c.wantsFlushLocked()
	c.mu.Unlock()
	if wake {
		c.worker.add(c)
	}
}

// discardWithheldLocked empties the queue of a closing connection from the first frame on that may
// not be written yet, except for urgent frames. No revocation would find the connection later.
func (c *Conn) discardWithheldLocked() {
	ready, _ := c.countClearedLocked(c.clearedLocked(), int(c.queue.n))
	for i := int32(ready); i < c.queue.n; {
		if (*c.queue.at(i)).urgent {
			i++
		} else {
			c.queue.remove(i)
		}
	}
}
