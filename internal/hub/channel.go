package hub

import (
	"errors"
	"hash/maphash"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
)

// Errors of joining.
var (
	// ErrChannelLimit means that the hub holds [Options.MaxChannels] channels.
	ErrChannelLimit = errors.New("hub: too many channels")
	// ErrConnChannelLimit means that the connection holds [Options.MaxChannelsPerConn] memberships.
	ErrConnChannelLimit = errors.New("hub: too many channels on one connection")
	// ErrClosed means that the connection is closed or closing.
	ErrClosed = errors.New("hub: connection closed")
)

// chunkSize is the number of members in a full chunk: a join or a leave copies at most one chunk.
const chunkSize = 64

// channel is a set of members.
//
// A fan-out reads the table and its chunks without mu. The slice of a chunk is never changed, only
// replaced. A new member goes into a chunk with room, and stays in that chunk. When most of the
// table is empty, a new table takes its place. A fan-out that still reads the old table finds there
// every member that was there when it began.
type channel struct {
	name string

	// order is held while a publication is queued for all members, so that all of them see the same
	// order. It is never held during I/O. seq numbers the publications.
	order sync.Mutex
	seq   atomic.Uint64
	last  atomic.Uint64 // the offset of the last publication that had one, set before any member gets it

	meter   meter // written under order
	dropped atomic.Uint64

	delayed *delayed // nil unless a batch is waiting

	forms tally

	mu    sync.Mutex // guards below; taken after a connection's lock, never before
	table atomic.Pointer[[]*chunk]
	room  []*chunk     // chunks with fewer than chunkSize members
	n     atomic.Int64 // ScanChannels reads it without mu
	holds int32        // reservations and joins in progress; the channel stays while there are any
	dead  bool
}

type chunk struct {
	subs   atomic.Pointer[[]*Sub]
	inRoom bool // guarded by channel.mu
}

// Sub is the membership of one connection in one channel.
type Sub struct {
	conn  *Conn
	ch    *channel
	chunk *chunk // guarded by ch.mu
	// since is channel.seq when it joined. A fan-out that began earlier leaves it out: otherwise a
	// member that rejoins could get one message twice.
	since uint64

	// Guarded by conn.mu.
	pos    *position // in the channel's log, or nil
	marker *frame    // the last mark in the queue, while no publication of the channel follows it
	mask   Mask
	left   bool

	delayed bool // it is in ch.delayed; guarded by ch.order

	skipped uint64 // what the connection was told that it missed; guarded by conn.mu
}

// tally counts the members of a channel by their form. It rises before a fan-out can meet a member
// and falls after none can any more, so a fan-out meets no form that it did not see in used.
type tally struct {
	used   atomic.Uint32 // a bit for each form with members
	counts []int32       // by form, as long as the highest one needs; guarded by channel.mu
}

func (t *tally) add(f Form) {
	for len(t.counts) <= int(f) {
		t.counts = append(t.counts, 0)
	}
	t.counts[f]++
	t.used.Or(1 << f)
}

func (t *tally) remove(f Form) {
	if t.counts[f]--; t.counts[f] == 0 {
		t.used.And(^(1 << f))
	}
}

// add makes s a member.
func (ch *channel) add(s *Sub) {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	ch.forms.add(s.conn.form)
	s.since = ch.seq.Load()
	var k *chunk
	if n := len(ch.room); n > 0 {
		k = ch.room[n-1]
	} else {
		k = &chunk{inRoom: true}
		k.subs.Store(new([]*Sub))
		var table []*chunk
		if t := ch.table.Load(); t != nil {
			table = *t
		}
		// A fan-out with the old slice never reads past its length, so both may share an array.
		table = append(table, k)
		ch.table.Store(&table)
		ch.room = append(ch.room, k)
	}
	old := *k.subs.Load()
	next := make([]*Sub, len(old)+1)
	copy(next, old)
	next[len(old)] = s
	k.subs.Store(&next)
	s.chunk = k
	if len(next) == chunkSize {
		k.inRoom = false
		ch.room = ch.room[:len(ch.room)-1]
	}
	ch.n.Add(1)
}

// remove ends a membership and returns the number of members left.
func (ch *channel) remove(s *Sub) int {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	k := s.chunk
	if k == nil {
		return int(ch.n.Load())
	}
	s.chunk = nil
	old := *k.subs.Load()
	next := make([]*Sub, 0, len(old)-1)
	for _, o := range old {
		if o != s {
			next = append(next, o)
		}
	}
	k.subs.Store(&next)
	if !k.inRoom {
		k.inRoom = true
		ch.room = append(ch.room, k)
	}
	ch.n.Add(-1)
	if t := *ch.table.Load(); len(t) > 4 && int(ch.n.Load()) < len(t)*chunkSize/4 {
		ch.rebuildLocked(t)
	}
	ch.forms.remove(s.conn.form)
	return int(ch.n.Load())
}

// rebuildLocked puts the members of a sparse table into a new one, which then replaces it in one
// step, so that no fan-out misses a member.
func (ch *channel) rebuildLocked(old []*chunk) {
	all := make([]*Sub, 0, int(ch.n.Load()))
	for _, k := range old {
		all = append(all, *k.subs.Load()...)
	}
	table := make([]*chunk, 0, len(all)/chunkSize+1)
	ch.room = nil
	for part := range slices.Chunk(all, chunkSize) {
		k := &chunk{inRoom: len(part) < chunkSize}
		k.subs.Store(new(slices.Clone(part)))
		for _, s := range part {
			s.chunk = k
		}
		if k.inRoom {
			ch.room = append(ch.room, k)
		}
		table = append(table, k)
	}
	ch.table.Store(&table)
}

func (ch *channel) size() int {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	return int(ch.n.Load())
}

// each calls f for every member, without a lock, until f returns false.
func (ch *channel) each(f func(*Sub) bool) {
	t := ch.table.Load()
	if t == nil {
		return
	}
	for _, k := range *t {
		for _, s := range *k.subs.Load() {
			if !f(s) {
				return
			}
		}
	}
}

// channelMap finds channels by name. It has shards, so that joins to different channels seldom wait
// for each other.
type channelMap struct {
	seed   maphash.Seed
	shards [64]channelShard
	count  atomic.Int64
	max    int64
	free   string // Options.FreePrefix
}

type channelShard struct {
	mu sync.RWMutex
	m  map[string]*channel
	_  [64]byte
}

func (cm *channelMap) init(limit int64, free string) {
	cm.seed = maphash.MakeSeed()
	cm.max, cm.free = limit, free
}

// counts reports whether a channel counts against the limit.
func (cm *channelMap) counts(name string) bool {
	return cm.free == "" || !strings.HasPrefix(name, cm.free)
}

func (cm *channelMap) shard(name string) *channelShard {
	return &cm.shards[maphash.String(cm.seed, name)&63]
}

func (cm *channelMap) get(name string) *channel {
	s := cm.shard(name)
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.m[name]
}

// hold returns the channel of a name, made if necessary. The channel stays in the map until
// release.
func (cm *channelMap) hold(name string) (*channel, error) {
	s := cm.shard(name)
	s.mu.Lock()
	defer s.mu.Unlock()
	ch := s.m[name]
	if ch == nil {
		if cm.counts(name) && cm.count.Add(1) > cm.max {
			cm.count.Add(-1)
			return nil, ErrChannelLimit
		}
		ch = &channel{name: name}
		if s.m == nil {
			s.m = make(map[string]*channel)
		}
		s.m[name] = ch
	}
	ch.mu.Lock()
	ch.holds++
	ch.mu.Unlock()
	return ch, nil
}

// release ends a hold.
func (cm *channelMap) release(ch *channel) { cm.drop(ch, 1) }

// drop ends a number of holds, and removes the channel if it has neither holds nor members.
func (cm *channelMap) drop(ch *channel, holds int32) {
	s := cm.shard(ch.name)
	s.mu.Lock()
	defer s.mu.Unlock()
	ch.mu.Lock()
	defer ch.mu.Unlock()
	ch.holds -= holds
	if ch.holds == 0 && ch.n.Load() == 0 && !ch.dead {
		ch.dead = true
		delete(s.m, ch.name)
		if cm.counts(ch.name) {
			cm.count.Add(-1)
		}
	}
}
