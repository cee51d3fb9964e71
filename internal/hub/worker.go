package hub

import (
	"cmp"
	"errors"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

// errBlocked is returned by [link.write] when the kernel takes no more for now.
var errBlocked = errors.New("hub: would block")

// link is the socket of a connection. There is one implementation for epoll and a portable one.
type link interface {
	// start begins to read.
	start()
	// write sends p. A link that does not block may take only a part: it then returns errBlocked
	// with the number of bytes, and the worker calls arm.
	write(p []byte) (int, error)
	// arm asks for a call of worker.writable when the socket takes bytes again.
	arm()
	// blocks reports whether write may wait. Then a goroutine of its own must call it, not the
	// worker.
	blocks() bool
	// closeWrite closes our direction. The peer reads all that was written, and then the end.
	closeWrite()
	// close closes the socket. It may be called from any goroutine, more than once.
	close()
}

const (
	flushFrames = 256      // frames taken for one write
	flushBytes  = 64 << 10 // bytes joined for one write
	flushWrites = 16       // writes to one connection in a turn
)

// worker writes to the sockets of its connections. Nothing else writes to them.
type worker struct {
	hub   *Hub
	index int // in hub.workers

	mu    sync.Mutex // guards below
	list  []*Conn    // connections with something to do
	asked bool       // wake was sent and not yet taken
	stop  bool
	wake  chan struct{}

	// Owned by run.
	spare []*Conn
	batch batch

	written  atomic.Uint64 // frames given to the kernel
	bytes    atomic.Uint64
	syscalls atomic.Uint64
	timeable atomic.Uint64 // writes that had a publication

	sweepMu sync.Mutex // guards slots
	slots   [sweepSlots][]*Conn

	reader reader // of the platform
}

// batch is the working memory of one flush.
type batch struct {
	frames  []*frame
	scratch []byte
}

func newWorker(h *Hub, index int) *worker {
	return &worker{hub: h, index: index, wake: make(chan struct{}, 1), batch: newBatch()}
}

func newBatch() batch {
	// scratch grows when needed, since each blocked writer holds one
	return batch{frames: make([]*frame, 0, flushFrames)}
}

// add puts connections on the list. The caller has just marked them as dirty.
func (w *worker) add(cs ...*Conn) {
	w.mu.Lock()
	w.list = append(w.list, cs...)
	ask := !w.asked
	w.asked = true
	w.mu.Unlock()
	if ask {
		w.wake <- struct{}{} // does not wait: asked was false, so the channel is empty
	}
}

// run flushes until stopped.
func (w *worker) run() {
	for range w.wake {
		w.mu.Lock()
		list := w.list
		w.list, w.asked = w.spare[:0], false
		stop := w.stop
		w.mu.Unlock()
		for i, c := range list {
			w.flush(c)
			list[i] = nil
		}
		w.spare = list
		if stop {
			return
		}
	}
}

func (w *worker) finish() {
	w.mu.Lock()
	w.stop = true
	ask := !w.asked
	w.asked = true
	w.mu.Unlock()
	if ask {
		w.wake <- struct{}{}
	}
}

// writable is called by the reader when an armed socket takes bytes again.
func (w *worker) writable(c *Conn) {
	c.mu.Lock()
	c.blocked = false
	wake := c.wantsFlushLocked()
	c.mu.Unlock()
	if wake {
		w.add(c)
	}
}

// flush writes what waits for c.
func (w *worker) flush(c *Conn) {
	if !c.link.blocks() {
		if c.drain(&w.batch) {
			w.add(c) // the others come first
		}
		return
	}
	c.hub.wg.Go(func() {
		b := batches.Get().(*batch)
		defer batches.Put(b)
		for c.drain(b) {
		}
	})
}

// batches serves the writer goroutines of the portable path.
var batches = sync.Pool{New: func() any { return new(newBatch()) }}

// drain writes until the queue is empty, the kernel takes no more, or the turn of the connection is
// over. It reports true in the last case: then the caller must come back. The connection stays
// dirty meanwhile, so that no other goroutine writes.
func (c *Conn) drain(b *batch) (more bool) {
	for range flushWrites {
		c.mu.Lock()
		if c.closing != nil && c.state == stateOpen {
			// The queue has overflown. The publisher could not close the connection under its
			// locks.
			c.mu.Unlock()
			c.shut(Reason{}, true)
			continue
		}
		if c.state == stateClosed {
			c.mu.Unlock()
			return false
		}
		rest := c.rest
		c.rest = nil
		if rest == nil {
			b.frames = c.takeLocked(b.frames)
			if len(b.frames) == 0 {
				c.inflight, c.inflightN = 0, 0
				c.emptied()
				return false
			}
			n := 0
			for _, f := range b.frames {
				if f.skip != nil {
					c.skipMark(f)
				}
				n += len(f.data)
			}
			c.inflight, c.inflightN = int32(n), int32(len(b.frames))
		}
		behind := c.wantsReplayLocked()
		c.mu.Unlock()
		if behind {
			c.replayBehind()
		}

		if !c.writeOut(b, rest) {
			return false
		}
	}
	return true
}

// emptied is called when everything is written. If the connection is closing, it closes our
// direction of the socket. It is called with c.mu held and releases it, since closeWrite may wait.
func (c *Conn) emptied() {
	c.dirty = false
	c.dropRun = 0
	closing, behind := c.closing, c.behind > 0
	if closing == nil || closing.flushed {
		c.mu.Unlock()
		if behind && closing == nil {
			c.replayBehind()
		}
		return
	}
	closing.flushed = true
	c.mu.Unlock()
	c.link.closeWrite()
	c.mu.Lock()
	if closing.answered {
		c.closeLocked()
	}
	c.mu.Unlock()
}

// writeOut writes rest, or the frames of b if rest is nil, with one system call. It reports whether
// to go on.
func (c *Conn) writeOut(b *batch, rest *remainder) bool {
	frames, off := b.frames, 0
	if rest != nil {
		frames, off = rest.frames, rest.off
	}
	p := frames[0].data[off:]
	if len(frames) > 1 {
		b.scratch = append(b.scratch[:0], p...)
		for _, f := range frames[1:] {
			if len(b.scratch)+len(f.data) > flushBytes {
				break
			}
			b.scratch = append(b.scratch, f.data...)
		}
		p = b.scratch
	}
	n, err := c.link.write(p)
	w := c.worker
	w.syscalls.Add(1)
	w.bytes.Add(uint64(n))

	// Count whole frames, and keep the others.
	done := 0
	off += n
	for done < len(frames) && off >= len(frames[done].data) {
		off -= len(frames[done].data)
		done++
	}
	w.written.Add(uint64(done))
	w.sample(c, frames[:done])
	if err == nil && done == len(frames) {
		clear(b.frames)
		return true
	}
	if err != nil && !errors.Is(err, errBlocked) {
		if errors.Is(err, os.ErrDeadlineExceeded) {
			c.hub.stats.writeTimeouts.Add(1)
		}
		clear(b.frames)
		c.lost(err)
		return false
	}

	kept := make([]*frame, len(frames)-done)
	copy(kept, frames[done:])
	clear(b.frames)
	left := -off
	for _, f := range kept {
		left += len(f.data)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.rest = &remainder{frames: kept, off: off}
	c.inflight, c.inflightN = int32(left), int32(len(kept))
	if err == nil {
		return true
	}
	if c.state == stateOpen && (rest == nil || n > 0) { // closing ends after lingerTime even if the peer reads on
		c.waitSince = c.hub.now()
	}
	c.dirty, c.blocked = false, true
	c.link.arm()
	return false
}

// skipMark makes the bytes of a mark, whose count is final now. It is called with c.mu held.
func (c *Conn) skipMark(f *frame) {
	s := f.skip
	if s.marker == f {
		s.marker = nil
	}
	s.skipped += uint64(f.missed)
	if payload := c.hub.opts.Skipped(c.form, s.ch.name, uint64(f.missed)); payload != nil {
		f.data = c.framing().Message(nil, payload)
	}
}

// lost ends a connection whose socket has failed.
func (c *Conn) lost(error) {
	c.shut(Reason{Code: 1006, Text: "connection lost"}, false)
	c.mu.Lock()
	c.closeLocked()
	c.mu.Unlock()
}

// closeLocked closes the socket.
func (c *Conn) closeLocked() {
	if c.state == stateClosed {
		return
	}
	c.state = stateClosed
	c.queue.clear()
	c.rest = nil
	c.inflight, c.inflightN = 0, 0
	c.link.close()
	c.hub.forget(c)
}

// The sweep looks at every connection once in a round, one slot after the other, so that its work
// is spread evenly. No connection has a timer of its own.
const (
	sweepSlots    = 64
	sweepTogether = 64 // connections that are looked at without a pause
)

func (w *worker) sweepAdd(c *Conn) {
	w.sweepMu.Lock()
	defer w.sweepMu.Unlock()
	s := &w.slots[c.id%sweepSlots]
	c.slot = int32(len(*s))
	*s = append(*s, c)
}

func (w *worker) sweepRemove(c *Conn) {
	w.sweepMu.Lock()
	defer w.sweepMu.Unlock()
	s := &w.slots[c.id%sweepSlots]
	last := len(*s) - 1
	if c.slot < 0 || last < 0 || int(c.slot) > last || (*s)[c.slot] != c {
		return
	}
	moved := (*s)[last]
	(*s)[c.slot] = moved
	moved.slot = c.slot
	(*s)[last] = nil
	*s = (*s)[:last]
	c.slot = -1
}

// sweep checks the connections of one slot.
func (w *worker) sweep(slot int, buf []*Conn) []*Conn {
	w.sweepMu.Lock()
	buf = append(buf[:0], w.slots[slot]...)
	w.sweepMu.Unlock()
	now := w.hub.now()
	for i, c := range buf {
		c.check(now)
		buf[i] = nil
	}
	return buf
}

// check sends a ping if one is due, and closes the connection if it is dead, stuck or idle for too
// long.
func (c *Conn) check(now int64) {
	o := &c.hub.opts
	c.mu.Lock()
	c.checkPositionsLocked(now)
	state, overflown := c.state, c.closing != nil
	stuck := c.blocked && now-c.waitSince > int64(o.WriteTimeout)
	behind := c.wantsReplayLocked()
	slow := c.slowLocked()
	lingered := state == stateClosing && now-c.waitSince > int64(lingerTime)
	if lingered {
		c.closeLocked()
	}
	c.mu.Unlock()
	if state != stateOpen {
		return
	}
	c.checkStall(now)
	if h, ok := c.handler.(SlowHandler); slow && ok {
		h.Slow(c)
	}
	if behind {
		c.replayBehind()
	}
	if overflown { // and the worker waits for the socket
		c.shut(Reason{}, true)
		return
	}
	if stuck {
		c.hub.stats.writeTimeouts.Add(1)
		c.lost(nil)
		return
	}
	if c.framing().Read != nil && now-c.lastRead.Load() > int64(o.PongTimeout) {
		c.hub.stats.pongTimeouts.Add(1)
		c.lost(nil)
		return
	}
	if l := c.idle.Load(); l != nil && now-cmp.Or(l.from, c.lastMsg.Load()) > int64(l.after) {
		c.Close(l.code, l.text)
		return
	}
	if now-c.lastPing >= int64(o.HeartbeatInterval) {
		c.lastPing = now
		c.ping()
	}
}

// lingerTime is how long a closing connection waits for the close of the peer.
const lingerTime = time.Second
