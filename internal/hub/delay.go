package hub

import "time"

// delayed is the members of a channel whose writes wait for [Message.FlushInterval]. The channel's
// order lock guards it.
type delayed struct{ subs []*Sub }

// mayDelayLocked reports whether the queue is so short that it can wait without filling up.
func (c *Conn) mayDelayLocked() bool {
	o := &c.hub.opts
	return c.closing == nil && c.behind == 0 &&
		int(c.queue.n) < min(flushFrames, o.QueueMessages/8) && int(c.queue.bytes) < min(flushBytes, o.QueueBytes/8)
}

// delay has a member's connection flushed with the channel's next batch, even if it leaves before.
// The caller holds the channel's order lock.
func (h *Hub) delay(s *Sub, interval time.Duration) {
	if s.delayed {
		return
	}
	ch := s.ch
	if ch.delayed == nil {
		ch.delayed = &delayed{}
		time.AfterFunc(interval, func() { h.flushDelayed(ch) })
	}
	s.delayed, ch.delayed.subs = true, append(ch.delayed.subs, s)
}

func (h *Hub) flushDelayed(ch *channel) {
	ch.order.Lock()
	defer ch.order.Unlock()
	for _, s := range ch.delayed.subs {
		s.delayed = false
		c := s.conn
		c.mu.Lock()
		wake := c.queue.n > 0 && c.wantsFlushLocked()
		c.mu.Unlock()
		if wake {
			c.worker.add(c)
		}
	}
	ch.delayed = nil
}
