package hub

import (
	"math/bits"
	"sync"

	"github.com/tidewire/tidewire/internal/hub/barrier"
)

// Publish queues a message for the members of a channel and returns the number of members for which
// it was queued. It never waits for a socket. If it returns [ErrTooLarge], no member gets the
// message.
func (h *Hub) Publish(channel string, m Message) (int, error) {
	ch := h.channels.get(channel)
	if ch == nil {
		return 0, nil
	}
	return h.fanOut(ch, &m)
}

// Broadcast queues a message for every connection.
func (h *Hub) Broadcast(m Message) (int, error) {
	return h.fanOut(&h.everyone, &m)
}

// fanStats counts what one publication did. It is added to the counters of the hub at the end.
type fanStats struct{ queued, dropped, conflated uint64 }

// wakeBatch is how many connections a fan-out hands to a worker at once.
const wakeBatch = 32

// fanBuffers are the connections with new messages that a fan-out has not yet handed over, by
// worker.
type fanBuffers [][]*Conn

func (h *Hub) fanOut(ch *channel, m *Message) (int, error) {
	var st fanStats
	err := h.queueAll(ch, m, &st)
	h.stats.published.Add(1)
	h.stats.queued.Add(st.queued)
	if st.dropped > 0 {
		h.stats.dropped.Add(st.dropped)
		ch.dropped.Add(st.dropped)
		if h.opts.OnDrop != nil {
			h.opts.OnDrop(ch.name, st.dropped)
		}
	}
	if st.conflated > 0 {
		h.stats.conflated.Add(st.conflated)
	}
	return int(st.queued), err
}

// queueAll queues a publication for every member. If it is too large in the form of one member, no
// member gets it.
func (h *Hub) queueAll(ch *channel, m *Message, st *fanStats) error {
	mask := m.Mask
	if mask == 0 {
		mask = Everyone
	}
	ch.order.Lock()
	defer ch.order.Unlock() // Encode may panic
	seq := ch.seq.Add(1)
	enc := encodings{at: h.now(), ticket: h.opts.Barrier.Take()}
	ch.meter.add(enc.at)
	if err := h.encodeAll(ch, m, &enc); err != nil {
		return err
	}
	if m.Offset != 0 {
		ch.last.Store(m.Offset)
	}
	bufs := h.buffers()
	defer h.wake(bufs)
	ch.each(func(s *Sub) bool {
		c := s.conn
		if c == m.Except || s.since >= seq {
			return true
		}
		f := enc.frameFor(c)
		if f == nil {
			return true
		}
		if m.Instead != nil {
			if f = h.instead(c, f, m); f == nil {
				return true
			}
		}
		c.mu.Lock()
		if s.left || c.closing != nil || s.mask&mask == 0 {
			c.mu.Unlock()
			return true
		}
		deliver, replay := true, false
		if f.policy == CatchUp && s.pos == nil {
			f = enc.yielding(f)
		}
		if s.pos != nil && m.Tag != "" && m.Tag != s.pos.Tag {
			// Offsets of two logs cannot be compared, so only a read can tell what comes next.
			deliver = false
			replay = !s.pos.Behind && c.behindLocked(s)
		} else if v := c.valveLocked(ch); v != nil {
			deliver = false
			replay = v.holdLocked(s, f, st)
		} else if s.pos != nil && m.Offset != 0 {
			deliver, replay = c.admitLocked(s, f, st)
		}
		if deliver {
			c.deliverLocked(s, f, st)
		}
		delay := m.FlushInterval > 0 && c.mayDelayLocked()
		wake := !delay && c.wantsFlushLocked()
		c.mu.Unlock()
		if delay {
			h.delay(s, m.FlushInterval)
		}
		if replay {
			c.replay(s)
		}
		if wake {
			w := c.worker.index
			bufs[w] = append(bufs[w], c)
			if len(bufs[w]) == wakeBatch {
				h.workers[w].add(bufs[w]...)
				bufs[w] = bufs[w][:0]
			}
		}
		return true
	})
	return nil
}

// encodings are the frames of one publication, by form. A form that does not get the publication
// has none. Compressed frames are made when they are first needed.
type encodings struct {
	plain, deflated [MaxForms]*frame
	strict, yields  *frame // see yielding
	at              int64  // see frame.at
	ticket          barrier.Ticket
}

// encodeAll encodes a publication for every form that a member has. This comes before the first
// delivery, since the publication must fit for all members.
func (h *Hub) encodeAll(ch *channel, m *Message, enc *encodings) error {
	for used := ch.forms.used.Load(); used != 0; used &= used - 1 {
		form := Form(bits.TrailingZeros32(used))
		payload := m.Encode(form)
		if payload == nil {
			continue
		}
		data, err := h.frameMessage(form, payload)
		if err != nil {
			return err
		}
		h.stats.encoded.Add(1)
		enc.plain[form] = &frame{data: data, ch: ch, key: m.Key, mask: m.Mask, policy: m.Policy, untold: m.Untold, offset: m.Offset, at: enc.at}
		enc.plain[form].ticket = enc.ticket
	}
	return nil
}

func (enc *encodings) frameFor(c *Conn) *frame {
	f := enc.plain[c.form]
	if f == nil || !c.deflate {
		return f
	}
	if enc.deflated[c.form] == nil {
		enc.deflated[c.form] = deflated(f)
	}
	return enc.deflated[c.form]
}

// yielding returns a frame under CatchUp as it is for members without a position: under DropOldest.
func (enc *encodings) yielding(f *frame) *frame {
	if enc.strict != f {
		g := *f
		g.policy = DropOldest
		enc.strict, enc.yields = f, &g
	}
	return enc.yields
}

// instead returns the frame that a connection gets in place of f. That is f itself if there is no
// other, or if no queue could hold the other. It is nil if the connection gets nothing.
func (h *Hub) instead(c *Conn, f *frame, m *Message) *frame {
	payload := m.Instead(c)
	switch {
	case payload == nil:
		return f
	case len(payload) == 0:
		return nil
	}
	data, err := h.frameMessage(c.form, payload)
	if err != nil {
		return f
	}
	g := *f
	g.data = data
	return &g
}

var fanPool sync.Pool

func (h *Hub) buffers() fanBuffers {
	if b, ok := fanPool.Get().(*fanBuffers); ok && len(*b) == len(h.workers) {
		return *b
	}
	b := make(fanBuffers, len(h.workers))
	for i := range b {
		b[i] = make([]*Conn, 0, wakeBatch)
	}
	return b
}

// wake hands the connections that are left in b to their workers.
func (h *Hub) wake(b fanBuffers) {
	for i, cs := range b {
		if len(cs) > 0 {
			h.workers[i].add(cs...)
		}
		clear(cs[:cap(cs)])
		b[i] = cs[:0]
	}
	fanPool.Put(&b)
}
