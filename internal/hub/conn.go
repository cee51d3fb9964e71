package hub

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

// ErrQueueFull means that a direct message found the connection's queue full. The connection is
// closed with 1013.
var ErrQueueFull = errors.New("hub: queue full")

// Handler gets what happens on one connection.
type Handler interface {
	// Message gets each text or binary message, in order. It runs on the event loop and must not
	// block. data is valid until it returns.
	Message(c *Conn, binary bool, data []byte)
	// Closed is called once, as the last call for this connection. By then the connection has left
	// all its channels, and its tasks and Message have returned. It runs on the task pool.
	Closed(c *Conn, reason Reason)
}

// Reason says why a connection ended.
type Reason struct {
	// Code is the close code that was sent or received, of those that WebSocket defines. 1006 means
	// that the connection was lost.
	Code uint16
	// Text is the reason in words.
	Text string
	// Remote is true if the peer asked for the close.
	Remote bool
}

// Abrupt reports whether the connection was lost without a close.
func (r Reason) Abrupt() bool { return r.Code == 1006 }

type connState uint8

const (
	stateOpen    connState = iota
	stateClosing           // leaves its channels; a close is on its way
	stateClosed            // the socket is closed
)

// Conn is one connection. Its methods may be called from any goroutine.
type Conn struct {
	// Set before Start, then read-only.
	hub     *Hub
	worker  *worker
	link    link
	handler Handler
	id      uint64
	form    Form
	deflate bool // both sides agreed on permessage-deflate

	backlogged bool // at the last sweep, which owns it

	in *inbound // owned by the reader; nil between whole messages

	lastRead atomic.Int64 // when bytes last came, by Hub.now
	lastMsg  atomic.Int64 // when a message last came
	idle     atomic.Pointer[idleLimit]
	lastPing int64 // owned by the sweep

	slot int32        // place in the sweep; guarded by worker.sweepMu
	half atomic.Int32 // 2 once the socket is closed and the handler was told

	mu        sync.Mutex // guards below; held for moments, never during I/O
	state     connState
	dirty     bool   // on the worker's list, or being written
	blocked   bool   // the kernel takes no more for now
	handling  bool   // the handler has a message
	behind    uint32 // memberships that wait for a replay, or get one
	turns     uint32 // replays that were started when there was room again
	dropRun   uint32 // publications dropped since the queue was last empty
	inflight  int32  // bytes that the worker has taken and the kernel has not
	inflightN int32  // the same in frames
	waitSince int64  // when the kernel last took something while blocked, or when closing began
	withheld  withheld
	queue     queue
	rest      *remainder
	self      Sub // membership in Hub.everyone
	subs      subSet
	valves    *Valve // the first of a list, which is nearly always empty
	lanes     *laneSet
	closing   *closing
}

// remainder is the part of a write that the kernel did not take.
type remainder struct {
	frames []*frame
	off    int // bytes of the first frame that were written
}

type closing struct {
	reason   Reason
	left     bool // it has left its channels
	answered bool // the peer's close frame has come
	flushed  bool // everything is written
	told     bool // the handler was told, or is being told

	missed map[string]uint64 // by channel, after an overflow
}

type idleLimit struct {
	after time.Duration
	code  uint16
	text  string
	from  int64 // when it began, by Hub.now; zero means with the last message
}

// ID is unique among the connections of a hub.
func (c *Conn) ID() uint64 { return c.id }

// Form is the form given to [Hub.Upgrade] or [Hub.Attach].
func (c *Conn) Form() Form { return c.form }

// Handler is the handler given to [Conn.Start].
func (c *Conn) Handler() Handler { return c.handler }

// SetIdle closes the connection with code and text when no message has come for d. Answers to pings
// do not count. It replaces the earlier limit; zero removes it.
func (c *Conn) SetIdle(d time.Duration, code uint16, text string) {
	c.lastMsg.Store(c.hub.now())
	c.limit(idleLimit{after: d, code: code, text: text})
}

// CloseAfter closes the connection with code and text when d has passed, whatever comes. It
// replaces the limit of [Conn.SetIdle], and the other way round; zero removes it.
func (c *Conn) CloseAfter(d time.Duration, code uint16, text string) {
	c.limit(idleLimit{d, code, text, c.hub.now()})
}

func (c *Conn) limit(l idleLimit) {
	if l.after <= 0 {
		c.idle.Store(nil)
		return
	}
	c.idle.Store(&l)
}

// SetMask says which broadcasts reach the connection: those whose mask has a bit in common with m.
// Without it all of them do.
func (c *Conn) SetMask(m Mask) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.self.mask = m
}

// Send queues a text message for this connection alone. If the queue is full, it closes the
// connection and returns [ErrQueueFull], since an answer must not be missing without notice. If no
// queue could hold the message, it returns [ErrTooLarge] and the connection stays open.
func (c *Conn) Send(payload []byte) error {
	data, err := c.hub.frameMessage(c.form, payload)
	if err != nil {
		return err
	}
	return c.sendFrame(&frame{data: data})
}

func (c *Conn) sendFrame(f *frame) error {
	c.mu.Lock()
	if c.closing != nil {
		c.mu.Unlock()
		return ErrClosed
	}
	if c.withheld.stalled && !f.urgent {
		// The frame waits for the end of the stall, even if those before it are dropped.
		f.ticket = c.hub.opts.Barrier.Take()
	}
	full := !c.makeRoomLocked(len(f.data))
	if full {
		c.overflowLocked()
	} else {
		c.queue.push(f)
	}
	wake := c.wantsFlushLocked()
	c.mu.Unlock()
	if wake {
		c.worker.add(c)
	}
	if full {
		return ErrQueueFull
	}
	return nil
}

// ping queues a ping, also if the queue is full: most policies keep a connection whose queue is
// full. At most one ping waits.
func (c *Conn) ping() {
	ping := c.framing().ping
	if ping == nil {
		return
	}
	c.mu.Lock()
	if c.closing == nil && !c.queue.holds(ping) {
		c.queue.push(ping)
	}
	wake := c.wantsFlushLocked()
	c.mu.Unlock()
	if wake {
		c.worker.add(c)
	}
}

// wantsFlushLocked marks the connection as dirty. It reports whether the caller must then put the
// connection on the worker's list.
func (c *Conn) wantsFlushLocked() bool {
	if c.dirty || c.blocked {
		return false
	}
	c.dirty = true
	return true
}

// deliverLocked queues a publication for a member, as the policy says, and counts the result in st.
func (c *Conn) deliverLocked(s *Sub, f *frame, st *fanStats) {
	if f.policy == Latest {
		// The new one goes to the end, so that the publications which are left keep their order.
		if i := c.queue.find(f); i >= 0 {
			st.conflated++
			c.takeOutLocked(i, s, 0)
		}
	}
	for !c.admitsLocked(f) {
		switch {
		case f.policy == Disconnect && c.makeRoomLocked(len(f.data)):
		case f.policy == Disconnect:
			st.dropped++
			c.overflowLocked()
			return
		case c.fewOwnLocked(f) && c.evictLocked(f.ch):
		case f.policy != DropNewest && c.dropOwnLocked(s, f):
			st.dropped++
		default:
			st.dropped++
			c.missLocked(s, f)
			return
		}
	}
	c.queue.push(f)
	s.sentLocked(f.offset)
	s.marker = nil // the next publication that s misses needs a mark behind f
	st.queued++
}

// missLocked counts a publication that s misses, in a mark at the end of the queue.
func (c *Conn) missLocked(s *Sub, f *frame) {
	if f.untold {
		s.skipped++
		return
	}
	if c.hub.opts.Skipped != nil {
		if s.marker == nil {
			if i := c.markFromLocked(c.queue.n, -1, s); i >= 0 {
				s.marker = *c.queue.at(i)
			}
		}
		if s.marker == nil {
			s.marker = &frame{skip: s, ticket: f.ticket}
			c.queue.push(s.marker)
		}
		s.marker.missed++
	}
	if f.policy != DropNewest {
		return
	}
	c.dropRun++
	if limit := c.hub.opts.MaxDropped; limit > 0 && int(c.dropRun) >= limit {
		c.overflowLocked()
	}
}

// overflowLocked gives up a connection that is too slow. It drops what waits; the worker closes the
// connection, since the caller may hold other locks.
func (c *Conn) overflowLocked() {
	if c.closing == nil {
		c.closing = &closing{reason: Reason{Code: 1013, Text: "backpressure"}, missed: c.missedLocked()}
		c.hub.stats.slowCloses.Add(1)
		c.queue.clear()
		c.blocked = false // so that the worker sees it
	}
}

// Close ends the connection. The connection leaves all its channels, and what is queued is written,
// followed by a close. The socket is closed when the peer has answered, at the latest after a
// second. Only the first call has an effect.
func (c *Conn) Close(code uint16, text string) {
	c.shut(Reason{Code: code, Text: text}, true)
}

// shut begins to close a connection. After an overflow the reason remains the overflow.
func (c *Conn) shut(reason Reason, sendClose bool) {
	c.mu.Lock()
	if c.state != stateOpen {
		c.mu.Unlock()
		return
	}
	c.state = stateClosing
	if c.closing == nil {
		c.closing = &closing{reason: reason}
	}
	closing := c.closing
	closing.answered = closing.answered || reason.Remote
	c.waitSince = c.hub.now()
	c.discardWithheldLocked()
	if last := c.framing().Close; !sendClose {
		c.queue.clear()
	} else if last != nil {
		c.queue.push(&frame{data: last(closing.reason)})
	}
	subs := c.subs.clear()
	c.self.left = true
	for _, s := range subs {
		s.left = true
	}
	wake := c.wantsFlushLocked()
	c.mu.Unlock()

	c.hub.detach(c, subs)
	if wake {
		c.worker.add(c)
	}
	c.mu.Lock()
	closing.left = true
	c.mu.Unlock()
	c.finish()
}

// Join makes the connection a member of a channel. If reply is not nil, the connection gets it
// before any publication of the channel, and then every publication that follows it. Joining again
// changes only the mask.
func (c *Conn) Join(name string, mask Mask, reply []byte) error {
	_, err := c.join(name, mask, reply, nil)
	return err
}

// join makes a membership, with a position if log is not nil. If it returns a membership, the
// caller must call c.replay with it.
func (c *Conn) join(name string, mask Mask, reply []byte, log *LogOptions) (replay *Sub, err error) {
	var data []byte
	if reply != nil {
		if data, err = c.hub.frameMessage(c.form, reply); err != nil {
			return nil, err
		}
	}
	ch, err := c.hub.channels.hold(name)
	if err != nil {
		return nil, err
	}
	defer c.hub.channels.release(ch)

	c.mu.Lock()
	if c.closing != nil {
		c.mu.Unlock()
		return nil, ErrClosed
	}
	s := c.subs.get(name)
	fresh := s == nil
	if fresh {
		if c.subs.len() >= c.hub.opts.MaxChannelsPerConn {
			c.mu.Unlock()
			return nil, ErrConnChannelLimit
		}
		s = &Sub{conn: c, ch: ch}
	}
	s.mask = mask
	if log != nil && c.placeLocked(s, *log) {
		replay = s
	}
	if fresh {
		c.subs.add(s)
		// A fan-out that finds the new member waits for c.mu, so the reply comes first.
		ch.add(s)
	}
	wake := false
	full := data != nil && !c.makeRoomLocked(len(data))
	switch {
	case full:
		c.overflowLocked()
		wake = c.wantsFlushLocked()
	case data != nil:
		c.queue.push(&frame{data: data, joined: s, ticket: c.hub.opts.Barrier.Take()})
		wake = c.wantsFlushLocked()
	}
	c.mu.Unlock()
	if wake {
		c.worker.add(c)
	}
	if full {
		return nil, ErrQueueFull
	}
	return replay, nil
}

// Leave ends a membership and reports whether there was one. After it returns, no publication of
// the channel is queued for this connection. What was queued before is still delivered.
func (c *Conn) Leave(name string) bool {
	c.mu.Lock()
	s := c.subs.remove(name)
	if s == nil {
		c.mu.Unlock()
		return false
	}
	s.left = true
	if s.pos != nil && s.pos.Behind {
		c.behind--
	}
	c.disownLocked(s.ch)
	c.mu.Unlock()
	if s.ch.remove(s) == 0 {
		c.hub.channels.drop(s.ch, 0)
	}
	return true
}

// Open reports whether the connection is not closing.
func (c *Conn) Open() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.closing == nil
}

// Joined reports whether the connection is a member of the channel.
func (c *Conn) Joined(name string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.subs.get(name) != nil
}

// Skipped returns how many publications of a channel the connection was told that it missed.
func (c *Conn) Skipped(name string) uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s := c.subs.get(name); s != nil {
		return s.skipped
	}
	return 0
}

// Channels returns the names of the channels of the connection, in no particular order.
func (c *Conn) Channels() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.subs.names()
}

// Buffered returns the number of messages and bytes that wait for the connection.
func (c *Conn) Buffered() (messages, bytes int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return int(c.queue.n + c.inflightN), int(c.queue.bytes + c.inflight)
}

// Kept is [Conn.Buffered] without what yields to others.
func (c *Conn) Kept() (messages, bytes int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.keptLocked()
}
