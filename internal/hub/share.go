package hub

// What a connection's queue holds is of two kinds. Publications under DropOldest and Latest yield:
// a newer one makes them worth little, and whoever declared the channel has said so. Everything
// else is kept: answers, publications from a log, and those under Disconnect and DropNewest.
//
//   - What yields makes room for what is kept, and if that is not enough the newest publications under DropNewest
//     do. So a feed that is faster than the line neither closes a
//     connection because of an answer, nor stops a channel with a log.
//   - On a connection with several memberships, what yields takes three eighths of the queue at most, so that
//     nothing waits long behind it.
//   - A publication that yields or may be dropped takes the place of one that yields on another channel, as long as
//     few of its own channel wait. So each channel has a part of the queue, however busy others are.
//   - What is replayed from logs takes half of the queue at most, not counting what yields.
//
// Marks do not count. Between two messages of a channel there is at most one.

// yieldShare and logShare are parts of the queue, ownShare is the part of one channel that may take
// from others.
const (
	yieldShare = 3.0 / 8
	logShare   = 1.0 / 2
	ownShare   = 1.0 / 8
)

// yields reports whether a frame makes room for what is kept.
func (f *frame) yields() bool {
	return f.ch != nil && (f.policy == DropOldest || f.policy == Latest)
}

// fitsLocked reports whether the queue has room for one more frame, of n bytes. What the worker has
// taken and not yet written counts.
func (c *Conn) fitsLocked(n int) bool {
	o := &c.hub.opts
	return int(c.queue.n-c.queue.marks+c.inflightN) < o.QueueMessages && int(c.queue.bytes+c.inflight)+n <= o.QueueBytes
}

// admitsLocked reports whether a publication has room as its kind may take it.
func (c *Conn) admitsLocked(f *frame) bool {
	if !c.fitsLocked(len(f.data)) {
		return false
	}
	if !f.yields() || c.subs.len() < 2 || c.queue.yield.n == 0 {
		return true
	}
	o, waiting := &c.hub.opts, c.queue.yield
	return int(waiting.n) < max(1, int(float64(o.QueueMessages)*yieldShare)) &&
		int(waiting.bytes)+len(f.data) <= int(float64(o.QueueBytes)*yieldShare)
}

// makeRoomLocked drops what yields, and then the newest that may be dropped, until n bytes fit that
// are kept. It reports whether they do.
func (c *Conn) makeRoomLocked(n int) bool {
	for !c.fitsLocked(n) {
		if !c.evictLocked(nil) && !c.evictNewestLocked() {
			return false
		}
	}
	return true
}

// evictNewestLocked drops the newest publication under DropNewest, and reports whether there was
// one.
func (c *Conn) evictNewestLocked() bool {
	for i := c.queue.n - 1; i >= 0; i-- {
		if f := *c.queue.at(i); f.ch != nil && f.policy == DropNewest {
			c.dropLocked(i, c.subOf(f.ch))
			c.hub.stats.dropped.Add(1)
			return true
		}
	}
	return false
}

// evictLocked drops the oldest publication that yields on the busiest channel, but for one that is
// excepted. It reports whether there was one.
func (c *Conn) evictLocked(except *channel) bool {
	busiest := c.busiestLocked()
	if busiest == nil || busiest == except {
		return false
	}
	for i := range c.queue.n {
		if f := *c.queue.at(i); f.ch == busiest && f.yields() {
			c.dropLocked(i, c.subOf(f.ch))
			c.hub.stats.dropped.Add(1)
			return true
		}
	}
	return false
}

// busiestLocked returns the channel that has more than half of what yields, if there is one, and
// otherwise some channel of it.
func (c *Conn) busiestLocked() (ch *channel) {
	if c.queue.yield.n == 0 {
		return nil
	}
	votes := 0
	for i := range c.queue.n {
		switch f := *c.queue.at(i); {
		case !f.yields():
		case votes == 0:
			ch, votes = f.ch, 1
		case f.ch == ch:
			votes++
		default:
			votes--
		}
	}
	return ch
}

// disownLocked is for the publications that wait when a membership ends. If they are dropped, a
// later membership of the channel is not told.
func (c *Conn) disownLocked(ch *channel) {
	for i := range c.queue.n {
		if f := *c.queue.at(i); f.ch == ch {
			left := *f // other queues hold f
			left.ch = &c.hub.left
			c.queue.set(i, &left)
		}
	}
}

// subOf returns the membership of a channel, or nil.
func (c *Conn) subOf(ch *channel) *Sub {
	if ch == &c.hub.everyone {
		return &c.self
	}
	return c.subs.get(ch.name)
}

// dropOwnLocked drops the oldest waiting publication of the same kind as f, for a member that gets
// f instead. It reports whether there was one.
func (c *Conn) dropOwnLocked(s *Sub, f *frame) bool {
	for i := range c.queue.n {
		if old := *c.queue.at(i); old.ch == f.ch && old.policy == f.policy && old.mask == f.mask {
			c.dropLocked(i, s)
			return true
		}
	}
	return false
}

// dropLocked drops a publication that waits for a member, and notes that the member misses it. s is
// nil if it is one no more.
func (c *Conn) dropLocked(i int32, s *Sub) {
	f := *c.queue.at(i)
	if s == nil {
		c.queue.remove(i)
		return
	}
	if p := s.pos; p != nil && f.offset != 0 && f.offset == p.Sent {
		p.missed, p.Slow = f.offset, false
	}
	switch {
	case f.untold:
		s.skipped++
		c.takeOutLocked(i, s, 0)
	case c.hub.opts.Skipped == nil:
		c.queue.remove(i)
	default:
		c.takeOutLocked(i, s, 1)
	}
}

// takeOutLocked takes a publication out of the queue, and counts it missed times. The marks beside
// it become one. So between two marks of a member there is always a publication of the channel, and
// a queue has few more marks than publications.
func (c *Conn) takeOutLocked(i int32, s *Sub, missed uint32) {
	before, behind := int32(-1), int32(-1)
	if c.queue.marks > 0 {
		before, behind = c.markFromLocked(i, -1, s), c.markFromLocked(i, 1, s)
	}
	switch {
	case before >= 0 && behind >= 0:
		(*c.queue.at(behind)).missed += (*c.queue.at(before)).missed + missed
		c.queue.remove(i)
		c.queue.remove(before)
		return
	case before >= 0:
		(*c.queue.at(before)).missed += missed
	case behind >= 0:
		(*c.queue.at(behind)).missed += missed
	case missed > 0:
		c.queue.set(i, &frame{skip: s, missed: missed, ticket: (*c.queue.at(i)).ticket})
		return
	}
	c.queue.remove(i)
}

// markFromLocked returns where the next mark of a member stands from a place on, in steps of 1 or
// -1. It is -1 if a publication of the channel comes first, or nothing.
func (c *Conn) markFromLocked(i, step int32, s *Sub) int32 {
	for i += step; i >= 0 && i < c.queue.n; i += step {
		switch f := *c.queue.at(i); {
		case f.skip == s:
			return i
		case f.ch == s.ch:
			return -1
		}
	}
	return -1
}

// fewOwnLocked reports whether few publications of a frame's channel wait, so that it may take the
// place of what yields on others.
func (c *Conn) fewOwnLocked(f *frame) bool {
	if c.queue.yield.n == 0 {
		return false
	}
	own, most := 0, max(1, int(float64(c.hub.opts.QueueMessages)*ownShare))
	for i := range c.queue.n {
		if (*c.queue.at(i)).ch == f.ch {
			if own++; own >= most {
				return false
			}
		}
	}
	return true
}

// logFullLocked reports whether replays have taken their share, so that n more bytes must wait. The
// rest is for answers. A message that takes half of the queue or more by itself may follow a little
// that waits, as long as a sixteenth is left.
func (c *Conn) logFullLocked(n int) bool {
	o := &c.hub.opts
	waiting, bytes := c.keptLocked()
	room := max(int(float64(o.QueueBytes)*logShare), min(n+o.QueueBytes/16, o.QueueBytes-o.QueueBytes/16))
	return waiting > 0 && (waiting >= int(float64(o.QueueMessages)*logShare) || bytes+n > room)
}

// wantsReplayLocked reports whether members are behind and there is room for a good part of what
// they lack.
func (c *Conn) wantsReplayLocked() bool {
	if c.behind == 0 || c.closing != nil {
		return false
	}
	waiting, bytes := c.keptLocked()
	return waiting <= c.hub.opts.QueueMessages/8 && bytes <= c.hub.opts.QueueBytes/8 && !c.logFullLocked(1)
}

// keptLocked returns how much of the queue is taken by what does not yield. What the worker has
// taken counts.
func (c *Conn) keptLocked() (messages, bytes int) {
	q := &c.queue
	return int(q.n - q.marks - q.yield.n + c.inflightN), int(q.bytes - q.yield.bytes + c.inflight)
}
