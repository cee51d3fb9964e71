package hub

import "errors"

// A channel may have a log. Then its publications have offsets, and a member has a position in the
// log ([Conn.JoinLog]). The member gets each publication after its position once and in order.
//
// A member is either live or behind. While it is behind, it gets no live publications. The hub
// reads the log through [Options.ReadLog] as the queue of the connection drains, and replays what
// is missing. The member is live again when it has everything that was published. A member is
// behind
//   - when it joins,
//   - when a publication of the policy [CatchUp] finds no room,
//   - when a publication does not follow the last one, and
//   - after [Hub.Rewind].

// LogOptions says where in a channel's log a membership begins.
type LogOptions struct {
	// Offset is that of the last publication that the member has already. It counts as
	// acknowledged.
	Offset uint64
	// Tag names the log that Offset belongs to: see [Position].
	Tag string
	// Window, if not zero, says that the member acknowledges ([Conn.Ack]). With this many
	// publications unacknowledged it has no room for more, however empty its queue is.
	Window int
	// Strict ends the connection of a member that acknowledges late while more waits for it, as
	// [Disconnect] does with the next publication.
	Strict bool
}

// Replayed is one publication from a log, encoded for one member.
type Replayed struct {
	// Offset is the position of the member after this publication.
	Offset uint64
	// Payload is the text message, which must fit into a queue. Nil only moves the position.
	Payload []byte
	// Moved says that this is no publication. It tells the member that its position is now Offset
	// in the log with Tag, and that the publications between will not come.
	Moved bool
	Tag   string
}

// Position is where a member is in its channel's log.
type Position struct {
	Offset uint64 // of the last publication that was queued, or that the member was told it missed
	Tag    string // names the log that Offset belongs to; only Options.ReadLog reads it
	Sent   uint64 // the last offset that was queued
	Acked  uint64 // the last offset that was acknowledged
	Window int    // see LogOptions; zero if the member does not acknowledge
	Behind bool   // the member gets nothing live until a replay has brought what is missing
	Slow   bool   // an acknowledgement is late

	Outstanding uint64 // publications sent and not acknowledged; set by Conn.Position and Hub.Positions
}

// position is a Position with the state of its replay. The lock of the connection guards it.
type position struct {
	Position
	generation uint32 // rises when what a replay has read is no longer for this position
	replaying  bool   // a replay was started, and has not ended
	floor      uint64 // up to here the member was told of a loss, and acknowledges nothing
	missed     uint64 // up to here what is not acknowledged was dropped, and never will be
	failed     bool   // the log could not be read; the sweep tries again
	strict     bool   // see LogOptions
	turn       uint32 // when a replay was last started, by Conn.turns
	unacked    int64  // when the wait for the next acknowledgement began, by Hub.now
}

// outstanding is the number of publications that were sent and not acknowledged.
func (p *position) outstanding() uint64 {
	if base := max(p.Acked, p.floor, p.missed); p.Sent > base {
		return p.Sent - base
	}
	return 0
}

func (p *position) view() Position {
	v := p.Position
	v.Outstanding = p.outstanding()
	return v
}

// windowFull reports whether the member must acknowledge before it gets more.
func (p *position) windowFull() bool {
	n := p.outstanding()
	return p.Window > 0 && n > 0 && (p.Slow || n >= uint64(p.Window))
}

// sentLocked notes that the publication with this offset was queued.
func (s *Sub) sentLocked(offset uint64) {
	p := s.pos
	if p == nil || offset == 0 {
		return
	}
	if p.Window > 0 && p.outstanding() == 0 {
		p.unacked, p.missed = s.conn.hub.now(), offset-1
	}
	p.Sent = offset
}

// admitLocked decides whether a member gets a publication of the log live. If replay is true, the
// caller must call c.replay(s) without the lock.
func (c *Conn) admitLocked(s *Sub, f *frame, st *fanStats) (deliver, replay bool) {
	p := s.pos
	if p.Behind || f.offset <= p.Offset {
		return false, false
	}
	if f.offset > p.Offset+1 { // this hub has missed one
		c.hub.stats.gaps.Add(1)
		return false, c.behindLocked(s)
	}
	full := p.windowFull()
	if f.policy == CatchUp && (full || c.logFullLocked(len(f.data)) || !c.makeRoomLocked(len(f.data))) {
		c.hub.stats.catchUps.Add(1)
		c.behindLocked(s)
		p.replaying = false // it starts when there is room
		return false, false
	}
	p.Offset = f.offset
	if !full {
		return true, false
	}
	st.dropped++
	if f.policy == Disconnect {
		c.overflowLocked()
		return false, false
	}
	c.missLocked(s, f)
	return false, false
}

// behindLocked stops live delivery to a member. It reports whether the caller must call c.replay(s)
// without the lock.
func (c *Conn) behindLocked(s *Sub) (replay bool) {
	if !s.pos.Behind {
		s.pos.Behind = true
		c.behind++
	}
	if s.pos.replaying {
		return false
	}
	s.pos.replaying = true
	return true
}

// JoinLog is [Conn.Join] for a channel with a log. After reply the member gets all publications
// that follow the position. A member that joins again gets a new position.
func (c *Conn) JoinLog(name string, mask Mask, reply []byte, o LogOptions) error {
	s, err := c.join(name, mask, reply, &o)
	if err == nil && s != nil {
		c.replay(s)
	}
	return err
}

// placeLocked sets the position of a member. It reports whether the caller must call c.replay(s).
func (c *Conn) placeLocked(s *Sub, o LogOptions) (replay bool) {
	if c.hub.opts.ReadLog == nil {
		return false
	}
	if s.pos == nil {
		s.pos = &position{}
	}
	p := s.pos
	p.generation++ // a replay in progress is for the old position
	p.Position = Position{Offset: o.Offset, Tag: o.Tag, Sent: o.Offset, Acked: o.Offset, Window: o.Window, Behind: p.Behind}
	p.floor, p.missed, p.strict = 0, 0, o.Strict
	// The member is behind even if nothing is missing, since only the log can tell.
	return c.behindLocked(s)
}

// Ack notes that a member has handled all publications up to offset. It reports false if the
// connection is no member that acknowledges.
func (c *Conn) Ack(name string, offset uint64) bool {
	c.mu.Lock()
	s := c.subs.get(name)
	if s == nil || s.pos == nil || s.pos.Window == 0 {
		c.mu.Unlock()
		return false
	}
	p := s.pos
	replay := false
	// An offset beyond Sent may come from a log that was lost meanwhile.
	if offset = min(offset, p.Sent); offset > max(p.Acked, p.floor) {
		p.Acked = offset
		p.unacked = c.hub.now()
		p.Slow = p.Slow && p.outstanding() > 0
		if p.Behind && !p.windowFull() {
			replay = c.behindLocked(s)
		}
	}
	c.mu.Unlock()
	if replay {
		c.replay(s)
	}
	return true
}

// Position returns the position of the connection in the log of a channel. It reports false if
// there is none.
func (c *Conn) Position(name string) (Position, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s := c.subs.get(name); s != nil && s.pos != nil {
		return s.pos.view(), true
	}
	return Position{}, false
}

// Positions calls f for every member of a channel that has a position.
func (h *Hub) Positions(channel string, f func(*Conn, Position)) {
	ch := h.channels.get(channel)
	if ch == nil {
		return
	}
	ch.each(func(s *Sub) bool {
		s.conn.mu.Lock()
		pos, open := s.pos, !s.left
		var p Position
		if pos != nil {
			p = pos.view()
		}
		s.conn.mu.Unlock()
		if open && pos != nil {
			f(s.conn, p)
		}
		return true
	})
}

// Rewind says that the log of a channel was lost, so that its offsets begin anew, or that its next
// publications cannot be published. All members are behind then, and [Options.ReadLog] tells each
// its new position.
func (h *Hub) Rewind(channel string) {
	ch := h.channels.get(channel)
	if ch == nil {
		return
	}
	ch.order.Lock()
	defer ch.order.Unlock()
	ch.last.Store(0)
	ch.each(func(s *Sub) bool {
		c := s.conn
		c.mu.Lock()
		replay := false
		if s.pos != nil && !s.left {
			s.pos.generation++
			replay = c.behindLocked(s)
		}
		c.mu.Unlock()
		if replay {
			c.replay(s)
		}
		return true
	})
}

// replay starts a replay for a member, in the lane of the channel. The caller has just set
// replaying.
func (c *Conn) replay(s *Sub) {
	if c.Go(s.ch.name, func() { c.catchUp(s) }) {
		return
	}
	c.mu.Lock()
	s.pos.replaying = false // the sweep tries again
	c.mu.Unlock()
}

// replayBehind starts a replay for a membership that is behind and waits for room: the one that has
// waited longest. So a channel that always has more to send leaves room to the others.
func (c *Conn) replayBehind() {
	var next *Sub
	c.mu.Lock()
	c.subs.each(func(s *Sub) {
		if p := s.pos; p != nil && p.Behind && !p.replaying && !p.failed && !p.windowFull() && (next == nil || p.turn < next.pos.turn) {
			next = s
		}
	})
	if next != nil {
		c.turns++
		next.pos.turn = c.turns
		next.pos.replaying = true
	}
	c.mu.Unlock()
	if next != nil {
		c.replay(next)
	}
}

const (
	// replayPage is how many publications are read from a log at once.
	replayPage = 64
	// emptyPages is how often in a row the log may return nothing though something was published.
	// After that the hub pauses. A few times are normal, since a publication may follow the read.
	emptyPages = 8
)

var errLogStale = errors.New("hub: the log does not hold what was published")

// catchUp replays the log to a member until the member is live again or has no room.
func (c *Conn) catchUp(s *Sub) {
	for empty := 0; ; {
		c.mu.Lock()
		if s.left || c.closing != nil {
			c.mu.Unlock()
			return
		}
		if s.pos.windowFull() || c.logFullLocked(1) {
			s.pos.replaying = false
			c.mu.Unlock()
			return
		}
		at, generation := s.pos.Position, s.pos.generation
		s.pos.failed = false
		c.mu.Unlock()
		next, end, err := c.hub.opts.ReadLog(c, s.ch.name, at, replayPage)
		if len(next) > 0 {
			empty = 0
		} else if empty++; empty > emptyPages {
			err = errLogStale
		}
		if err != nil {
			c.mu.Lock()
			s.pos.replaying, s.pos.failed = false, true
			c.mu.Unlock()
			return
		}
		if !c.replayPage(s, next, end, generation) {
			return
		}
	}
}

// replayPage queues publications from the log while there is room. It reports whether to read on.
func (c *Conn) replayPage(s *Sub, next []Replayed, end bool, generation uint32) (more bool) {
	frames := make([]*frame, len(next))
	ticket := c.hub.opts.Barrier.Take()
	for i, r := range next {
		frames[i] = &frame{ch: s.ch, policy: CatchUp, ticket: ticket}
		if r.Payload != nil {
			data, err := c.hub.frameMessage(c.form, r.Payload)
			if err != nil { // ReadLog must not return this, and would do so again
				c.hub.opts.Logger.Error("skipping a message during replay", "channel", s.ch.name, "offset", r.Offset, "error", err)
			}
			frames[i].data = data
		}
	}
	c.mu.Lock()
	p := s.pos
	if s.left || c.closing != nil {
		c.mu.Unlock()
		return false
	}
	if p.generation != generation { // they are of another log, or for an old position
		c.mu.Unlock()
		return true
	}
	full := false
	replayed := uint64(0)
	for i, f := range frames {
		if full = p.windowFull() || f.data != nil && (c.logFullLocked(len(f.data)) || !c.makeRoomLocked(len(f.data))); full {
			break
		}
		switch {
		case next[i].Moved:
			if next[i].Tag != p.Tag {
				p.Acked = 0 // of another log
			}
			p.Tag, p.Sent, p.floor, p.missed, p.Slow = next[i].Tag, next[i].Offset, next[i].Offset, 0, false
		case f.data != nil:
			s.sentLocked(next[i].Offset)
		}
		p.Offset = next[i].Offset
		if f.data != nil {
			c.queue.push(f)
			replayed++
		}
	}
	s.marker = nil
	// A publication may have been appended after the read. It sets ch.last before any member gets
	// it. So either it is seen here, or it finds this member live.
	live := !full && end && p.Offset >= s.ch.last.Load()
	if live {
		p.Behind = false
		c.behind--
	}
	if full || live {
		p.replaying = false
	}
	wake := replayed > 0 && c.wantsFlushLocked()
	others := live && c.wantsReplayLocked()
	c.mu.Unlock()
	if others {
		c.replayBehind()
	}
	c.hub.stats.replayed.Add(replayed)
	if wake {
		c.worker.add(c)
	}
	return !full && !live
}

// checkPositionsLocked marks memberships as slow that have not acknowledged for
// [Options.AckTimeout]. They have no room for the next publication. It lets logs be read again that
// could not be read.
func (c *Conn) checkPositionsLocked(now int64) {
	c.subs.each(func(s *Sub) {
		p := s.pos
		if p == nil {
			return
		}
		p.failed = false
		if p.Window > 0 && !p.Slow && p.outstanding() > 0 && now-p.unacked > int64(c.hub.opts.AckTimeout) {
			p.Slow = true
			c.hub.stats.slowAcks.Add(1)
			if p.strict && p.Behind {
				c.overflowLocked()
			}
		}
	})
}
