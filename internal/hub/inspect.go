package hub

import (
	"sync/atomic"
	"time"
)

const (
	meterWindow = int64(5 * time.Second)
	meterBits   = 20
	meterMax    = 1<<meterBits - 1
)

// meter counts events in the current and the previous window. Both counts and the window's number
// share one word, because every channel has a meter. It allows one writer at a time.
type meter struct{ word atomic.Uint64 }

func (m *meter) counts(now int64) (previous, current uint64) {
	w := m.word.Load()
	switch (uint64(now/meterWindow) - w>>(2*meterBits)) & (1<<(64-2*meterBits) - 1) {
	case 0:
		return w >> meterBits & meterMax, w & meterMax
	case 1:
		return w & meterMax, 0
	}
	return 0, 0
}

func (m *meter) add(now int64) {
	previous, current := m.counts(now)
	m.word.Store(uint64(now/meterWindow)<<(2*meterBits) | previous<<meterBits | min(current+1, meterMax))
}

func (m *meter) perSecond(now int64) float64 {
	previous, current := m.counts(now)
	return float64(previous+current) / time.Duration(meterWindow+now%meterWindow).Seconds()
}

// ChannelStats describes a channel since it got its first member.
type ChannelStats struct {
	Name    string
	Members int
	// Rate is the publications per second over the last 5 to 10 seconds.
	Rate float64
	// Dropped counts deliveries that met a full queue.
	Dropped uint64
}

// ScanChannels calls f for every channel with members, in no particular order.
func (h *Hub) ScanChannels(f func(ChannelStats)) {
	var batch []*channel
	for i := range h.channels.shards {
		s := &h.channels.shards[i]
		batch = batch[:0]
		s.mu.RLock()
		for _, ch := range s.m {
			batch = append(batch, ch)
		}
		s.mu.RUnlock()
		prefetch(batch)
		now := h.now()
		for _, ch := range batch {
			if n := int(ch.n.Load()); n > 0 {
				f(ChannelStats{ch.name, n, ch.meter.perSecond(now), ch.dropped.Load()})
			}
		}
	}
}

// prefetch loads channels and their names into the CPU's cache. A scan is bound by cache misses,
// and they overlap only in a loop as short as this one.
//
//go:noinline
func prefetch(batch []*channel) (sum int64) {
	for _, ch := range batch {
		if ch.name != "" {
			sum += int64(ch.name[0]) + ch.n.Load()
		}
	}
	return sum
}

// EachMember calls f for every member of a channel, in no particular order.
func (h *Hub) EachMember(channel string, f func(*Conn)) {
	if ch := h.channels.get(channel); ch != nil {
		ch.each(func(s *Sub) bool {
			f(s.conn)
			return true
		})
	}
}

// Backlog returns how many publications of a channel are queued for the connection, and how many it
// has missed, whether or not it was notified yet.
func (c *Conn) Backlog(channel string) (queued int, missed uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closing != nil {
		return 0, c.closing.missed[channel]
	}
	s := c.subs.get(channel)
	if s == nil {
		return 0, 0
	}
	missed = s.skipped
	for i := range c.queue.n {
		if f := *c.queue.at(i); f.skip == s {
			missed += uint64(f.missed)
		} else if f.ch == s.ch {
			queued++
		}
	}
	return queued, missed
}

// missedLocked returns what each channel will have lost once the queue is discarded.
func (c *Conn) missedLocked() map[string]uint64 {
	missed := map[string]uint64{}
	c.subs.each(func(s *Sub) { missed[s.ch.name] = s.skipped })
	for i := range c.queue.n {
		if f := *c.queue.at(i); f.skip != nil {
			missed[f.skip.ch.name] += uint64(f.missed)
		} else if f.ch != nil {
			missed[f.ch.name]++
		}
	}
	return missed
}

// SlowHandler is an optional extension of [Handler].
type SlowHandler interface {
	// Slow is called about once a second while the socket is full or a quarter of the queue is in
	// use. It must not block.
	Slow(c *Conn)
}

// slowLocked reports whether this sweep and the previous one both found a backlog.
func (c *Conn) slowLocked() bool {
	o, before := &c.hub.opts, c.backlogged
	c.backlogged = c.blocked || int(c.queue.n+c.inflightN) > o.QueueMessages/4 || int(c.queue.bytes+c.inflight) > o.QueueBytes/4
	return before && c.backlogged
}
