package hub

import "github.com/gobwas/ws"

// inbound is what a reader keeps of a connection between two reads. It exists only while a message
// is incomplete.
type inbound struct {
	partial []byte // what the framing has not taken yet

	// The fragments of a WebSocket message so far.
	message []byte
	op      ws.OpCode // of the first fragment, or zero
	deflate bool      // the message is compressed
}

// discarding stands for the state of a connection of which nothing more is of interest. What comes
// is still read: closing a socket with unread bytes would take our last words from the peer.
var discarding = new(inbound)

// partialRoom is what may stand around an incomplete message, beside [Options.MaxMessageBytes].
const partialRoom = 64

// feed takes bytes that came from the peer and hands over whole messages. It may change data, and
// keeps nothing of it. One goroutine at a time calls it for a connection.
func (c *Conn) feed(data []byte) {
	c.lastRead.Store(c.hub.now())
	read := c.framing().Read
	if c.in == discarding || read == nil {
		return
	}
	if c.in != nil && len(c.in.partial) > 0 {
		c.in.partial = append(c.in.partial, data...)
		data = c.in.partial
	}
	taken, end := read(c, data)
	rest := data[taken:]
	if end == nil && len(rest) > c.hub.opts.MaxMessageBytes+partialRoom {
		end = tooBig
	}
	switch {
	case end != nil:
		c.in = discarding
		c.endRead(*end)
	case len(rest) > 0:
		in := c.incomplete()
		if taken > 0 || len(in.partial) == 0 { // else it is all there
			in.partial = append(in.partial[:0], rest...) // rest may be its tail
		}
	case c.in != nil && c.in.op != 0:
		c.in.partial = nil
	default:
		c.in = nil
	}
}

var tooBig = &Reason{Code: 1009, Text: "message too big"}

// incomplete returns the state of an incomplete message, made if there is none.
func (c *Conn) incomplete() *inbound {
	if c.in == nil {
		c.in = new(inbound)
	}
	return c.in
}

// Receive gives a message from the peer to the handler, unless the connection is closing. It is for
// [Framing.Read] alone. payload is valid until it returns.
func (c *Conn) Receive(binary bool, payload []byte) {
	if len(payload) > c.hub.opts.MaxMessageBytes {
		c.Close(tooBig.Code, tooBig.Text)
		return
	}
	c.lastMsg.Store(c.lastRead.Load())
	c.mu.Lock()
	c.handling = c.closing == nil
	open := c.handling
	c.mu.Unlock()
	if !open {
		return
	}
	c.hub.stats.received.Add(1)
	c.guard(func() { c.handler.Message(c, binary, payload) })
	c.mu.Lock()
	c.handling = false
	closing := c.closing != nil
	c.mu.Unlock()
	if closing {
		c.finish()
	}
}

// endRead closes the connection after the last that is read from it: a fault, or the peer's close,
// which may be the answer to ours.
func (c *Conn) endRead(r Reason) {
	if !r.Remote {
		c.Close(r.Code, r.Text)
		return
	}
	c.mu.Lock()
	if c.closing == nil {
		c.mu.Unlock()
		c.shut(r, true)
		return
	}
	c.closing.answered = true // the socket closes as soon as all is written
	if c.closing.flushed {
		c.closeLocked()
	}
	c.mu.Unlock()
}
