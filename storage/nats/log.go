package nats

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/stream"
)

// log is what a store knows of a log to which it appends. One goroutine at a time appends, while
// busy is true.
type log struct {
	name string

	queue []*adding     // guarded by Store.mu
	busy  bool          // guarded by Store.mu
	heard []*record     // what others have added while busy; guarded by Store.mu
	news  chan struct{} // has an element if there is something new in heard

	// Owned by the goroutine that appends, or guarded by Store.mu if there is none.
	seed string  // that of the stream when last was read; empty if it must be read again
	last *record // the newest as far as one knows

	// Keys are those of the last [stream.KeyWindow], the oldest first in order. All that are in
	// records before the sequence safe are in lists too.
	keys  map[key]known
	order []known
	safe  uint64

	purged uint64 // no record before this sequence is left
	mine   bool   // this store has added the newest record

	turn time.Duration // how long the next record waits, so that another store has its turn
}

// known is an append whose key the log remembers.
type known struct {
	key    key
	offset uint64
	time   int64
	seq    uint64 // of the record
}

// adding is an append that waits.
type adding struct {
	entry
	retain retention
	opts   stream.AppendOptions
	done   chan struct{} // closed when the rest is set

	result stream.Appended
	err    error
}

// Bounds of what a store remembers. Logs that nobody appends to make place.
const (
	maxLogs = 20_000
	maxKeys = 1_000_000
)

func (s *Store) enqueue(name string, a *adding) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended {
		return stream.ErrClosed
	}
	l := s.logs[name]
	if l == nil {
		l = &log{name: name, news: make(chan struct{}, 1)}
		s.logs[name] = l
	}
	l.queue = append(l.queue, a)
	if !l.busy {
		l.busy = true
		s.work.Go(func() { s.write(l) })
	}
	return nil
}

// takeBack takes an append out of the queue, unless its turn has come. So the queue has only
// appends for which somebody waits.
func (s *Store) takeBack(name string, a *adding) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if l := s.logs[name]; l != nil {
		l.queue = slices.DeleteFunc(l.queue, func(o *adding) bool { return o == a })
	}
}

// One record has at most so many entries, and so many bytes of data unless it has one entry.
const (
	maxGroup     = 1024
	maxGroupSize = 128 << 10
)

// takeLocked returns the appends that go into the next record. They keep the same.
func (l *log) takeLocked() []*adding {
	size := 0
	for i, a := range l.queue {
		if size += len(a.data); i == maxGroup || i > 0 && (size > maxGroupSize || a.retain != l.queue[0].retain) {
			group := l.queue[:i:i]
			l.queue = l.queue[i:]
			return group
		}
	}
	group := l.queue
	l.queue = nil
	return group
}

// write appends what waits, until there is nothing more.
func (s *Store) write(l *log) {
	for {
		s.mu.Lock()
		held := len(l.order)
		l.catchAllLocked()
		group := l.takeLocked()
		if len(group) == 0 {
			l.busy = false
			s.keys += len(l.order) - held
			s.forgetLocked()
			s.mu.Unlock()
			return
		}
		s.mu.Unlock()
		ctx, cancel := context.WithTimeout(s.life, s.opts.Timeout)
		tidy, err := s.add(ctx, l, group)
		for _, a := range group {
			if err != nil {
				a.result, a.err = stream.Appended{}, err
			}
			close(a.done)
		}
		if tidy {
			if err := s.tidy(ctx, l); err != nil { // the next one does it
				s.log.Debug("trimming a log failed", "name", l.name, "error", err)
			}
		}
		if l.turn > 0 {
			backoff.Sleep(ctx, l.turn)
		}
		cancel()
		s.mu.Lock()
		s.keys += len(l.order) - held
		s.mu.Unlock()
	}
}

// forgetLocked makes place if the store remembers too much.
func (s *Store) forgetLocked() {
	for name, l := range s.logs {
		if len(s.logs) <= maxLogs && s.keys <= maxKeys {
			return
		}
		if !l.busy {
			s.keys -= len(l.order)
			delete(s.logs, name)
		}
	}
}

// add appends a group. It reports whether the log should be tidied.
func (s *Store) add(ctx context.Context, l *log, group []*adding) (tidy bool, err error) {
	fresh := false // whether the server has just told what the newest record is
	for attempt := 0; ; attempt++ {
		c, err := s.connect(ctx)
		if err != nil {
			return false, s.failed("appending", err)
		}
		if l.seed != s.seed.Load().text {
			if err := s.load(ctx, l); err != nil {
				return false, s.failed("appending", err)
			}
			fresh = true
		}
		r, err := s.compose(ctx, c, l, group)
		if err != nil {
			return false, s.failed("appending", err)
		}
		if len(r.entries) > 0 {
			began := time.Now()
			r.seq, err = s.put(ctx, c, l.name, l.last.seq, r)
			if err == nil {
				l.turn = 0
				if !l.mine && r.time-l.last.time < 1000 { // somebody else appends too
					l.turn = min(time.Since(began), 20*time.Millisecond)
				}
				l.follow(r)
				l.mine = true
				s.give(r, l.name)
				return r.full(), nil
			}
			if isFull(err) {
				return true, s.failed("appending", err) // tidying may make room
			}
			if !isConflict(err) && !errors.Is(err, errNoStream) {
				l.seed = "" // the record may be there
				return false, s.failed("appending", err)
			}
			// Another node was faster. What it has added is on its way.
			if fresh = false; err != errNoStream && s.wait(ctx, l) {
				continue
			}
			if attempt > 2 && !backoff.Sleep(ctx, rand.N(20*time.Millisecond)) {
				return false, s.failed("appending", ctx.Err())
			}
		} else if fresh {
			return false, nil
		}
		if err := s.catchUp(ctx, c, l); err != nil {
			l.seed = ""
			return false, s.failed("appending", err)
		}
		fresh = true
	}
}

// echo is how long an append waits for the push of what another node has added, before it asks.
const echo = 50 * time.Millisecond

// maxHeard is how many records of others wait for the goroutine that appends.
const maxHeard = 16

// overhear takes a record that was pushed, if the store appends to its log too. So the next append
// knows what the log is like.
func (s *Store) overhear(name string, r *record) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.logs[name]
	switch {
	case l == nil:
	case !l.busy:
		held := len(l.order)
		l.catch(r)
		s.keys += len(l.order) - held
	case len(l.heard) < maxHeard:
		l.heard = append(l.heard, r)
		select {
		case l.news <- struct{}{}:
		default:
		}
	}
}

// catch takes a record that was pushed, and reports whether it is the next one.
func (l *log) catch(r *record) bool {
	if l.last == nil || len(r.older) == 0 || r.older[0].seq != l.last.seq {
		return false
	}
	l.follow(r)
	return true
}

func (l *log) catchAllLocked() (caught bool) {
	for _, r := range l.heard {
		caught = l.catch(r) || caught
	}
	l.heard = nil
	return caught
}

// wait returns when somebody else has added a record to a log. It reports false if no push tells.
func (s *Store) wait(ctx context.Context, l *log) bool {
	timer := time.NewTimer(echo)
	defer timer.Stop()
	for {
		s.mu.Lock()
		caught := l.catchAllLocked()
		s.mu.Unlock()
		if caught {
			return true
		}
		select {
		case <-l.news:
		case <-timer.C:
			return false
		case <-ctx.Done():
			return false
		}
	}
}

// compose makes the next record of a log, with those of the group that may be appended. The others
// get their results.
func (s *Store) compose(ctx context.Context, c *link, l *log, group []*adding) (*record, error) {
	now := s.now()
	l.expire(now)
	r := l.last.next(now)
	r.unsaved = 0
	if keys := l.unsaved(); len(keys) > 0 {
		r.unsaved = keys[0].seq
	}
	if r.retain != group[0].retain {
		// What the log does not keep stays away, even if it now keeps more.
		var err error
		if r.first, err = c.oldest(ctx, s.subject("log", l.name), l.last, now, r.retain); err != nil {
			return nil, err
		}
		r.retain = group[0].retain
	}
	epoch := s.epoch(r)
	added := map[key]uint64{}
	for _, a := range group {
		at := stream.Position{Offset: r.head(), Epoch: epoch}
		a.result, a.err = stream.Appended{Position: at}, nil
		if a.keyed {
			offset := added[a.key]
			if k, ok := l.keys[a.key]; ok {
				offset = k.offset
			}
			if offset > 0 {
				a.result.Offset, a.result.Duplicate = offset, true
				continue
			}
		}
		if !a.opts.Expects(at) {
			a.err = stream.ErrMoved
			continue
		}
		r.entries = append(r.entries, a.entry)
		a.result.Offset++
		if a.keyed {
			added[a.key] = a.result.Offset
		}
	}
	return r, nil
}

// give gives the entries of a record to the watchers of this store.
func (s *Store) give(r *record, name string) {
	epoch := s.epoch(r)
	for i, e := range r.entries {
		s.tails.Own(name, epoch, r.entry(i, e))
	}
}

// follow takes the record behind the last one.
func (l *log) follow(r *record) {
	if r.epoch != l.last.epoch {
		l.forget()
	}
	if r.unsaved > 0 {
		l.safe = max(l.safe, r.unsaved)
	} else {
		l.safe = max(l.safe, r.seq)
	}
	last := *r
	last.entries = slices.Clone(r.entries)
	for i, e := range r.entries {
		last.entries[i].data = nil
		if e.keyed {
			l.remember(known{e.key, r.offset + uint64(i) + 1, r.time, r.seq})
		}
	}
	l.last, l.mine = &last, false
}

func (l *log) forget() { l.keys, l.order, l.safe = nil, nil, 0 }

func (l *log) remember(k known) {
	if l.keys == nil {
		l.keys = map[key]known{}
	}
	l.keys[k.key] = k
	l.order = append(l.order, k)
}

// expire forgets the keys that are too old, or too many.
func (l *log) expire(now int64) {
	n := max(0, len(l.order)-stream.MaxKeys)
	for n < len(l.order) && now-l.order[n].time > stream.KeyWindow.Milliseconds() {
		n++
	}
	for _, k := range l.order[:n] {
		if l.keys[k.key] == k {
			delete(l.keys, k.key)
		}
	}
	l.order = l.order[n:]
}

// unsaved returns the keys that are in no list.
func (l *log) unsaved() []known {
	i, _ := slices.BinarySearchFunc(l.order, l.safe, func(k known, seq uint64) int { return cmp.Compare(k.seq, seq) })
	return l.order[i:]
}

// load reads what one must know to append to a log: its newest record, and the keys.
func (s *Store) load(ctx context.Context, l *log) error {
	l.forget()
	c, last, err := s.last(ctx, l.name)
	if err != nil {
		return err
	}
	l.seed, l.last = s.seed.Load().text, last
	if last.seq == 0 || s.now()-last.time > stream.KeyWindow.Milliseconds() {
		return nil
	}
	// A record is deleted when its keys are in a list. So the lists are read after the records.
	var records []*record
	if last.unsaved > 0 {
		if err := c.scan(ctx, s.subject("log", l.name), last.unsaved, last.seq-1, func(m message) (bool, error) {
			r, err := decode(m.Seq, m.Data)
			records = append(records, r)
			return true, err
		}); err != nil {
			return err
		}
	}
	if err := c.scan(ctx, s.subject("keys", l.name), 1, math.MaxUint64, func(m message) (bool, error) { return true, l.unlist(m.Data) }); err != nil {
		return err
	}
	for _, r := range append(records, last) {
		l.follow(r)
	}
	return nil
}

// catchUp reads what others have added to a log.
func (s *Store) catchUp(ctx context.Context, c *link, l *log) error {
	_, last, err := s.last(ctx, l.name)
	if err != nil {
		return err
	}
	if last.seq < l.last.seq {
		// The log has lost its end. Only what expires may go, and that was not appended to lately.
		if l.seed == s.seed.Load().text && s.now()-l.last.time < week.Milliseconds() {
			err = s.sow(ctx, c, true)
		}
		l.seed = ""
		return err
	}
	if last.seq > l.last.seq && len(last.older) > 0 && last.older[0].seq == l.last.seq {
		l.follow(last)
		s.give(last, l.name)
		return nil
	}
	if err := c.scan(ctx, s.subject("log", l.name), l.last.seq+1, last.seq, func(m message) (bool, error) {
		r, err := decode(m.Seq, m.Data)
		if err != nil || len(r.older) == 0 || r.older[0].seq != l.last.seq {
			return false, err
		}
		l.follow(r)
		s.give(r, l.name)
		return true, nil
	}); err != nil {
		return err
	}
	if l.last.seq != last.seq { // it was reset, or trimmed far
		l.seed = ""
	}
	return nil
}

// full reports whether a log should be tidied behind a record: after some records, some entries or
// some data.
func (r *record) full() bool {
	return r.number%64 == 63 || r.offset>>12 != r.head()>>12 || r.bytes>>20 != r.total()>>20
}

// tidy saves the keys of a log in a list, and deletes the records that nobody needs any more.
func (s *Store) tidy(ctx context.Context, l *log) error {
	c, err := s.connect(ctx)
	if err != nil {
		return err
	}
	// A full stream may have no room for the list. Only this store knows some keys then, which is
	// better than to stay full.
	if err := s.list(ctx, c, l); err != nil && !isFull(err) {
		return err
	}
	subject, last := s.subject("log", l.name), l.last
	first, err := c.oldest(ctx, subject, last, s.now(), last.retain)
	if err != nil {
		return err
	}
	front, err := c.find(ctx, subject, last, func(m mark) bool { return m.offset < first })
	if err != nil {
		return err
	}
	if front.seq > l.purged {
		if err := c.purge(ctx, subject, front.seq); err != nil {
			return err
		}
		l.purged = front.seq
	}
	last.first = first
	return nil
}

// sweep deletes what has expired in logs to which nobody appends any more, but for their newest
// records. The store that has added these does it.
func (s *Store) sweep(ctx context.Context, c *link) error {
	type idle struct {
		name   string
		before uint64
	}
	var logs []idle
	now := s.now()
	s.mu.Lock()
	for _, l := range s.logs {
		if l.busy || !l.mine || l.last.retain.age == 0 || l.purged == l.last.seq {
			continue
		}
		if life := max(int64(l.last.retain.age), stream.KeyWindow.Milliseconds()); now-l.last.time > life {
			l.purged = l.last.seq
			logs = append(logs, idle{l.name, l.purged})
		}
	}
	s.mu.Unlock()
	for _, l := range logs {
		if err := c.purge(ctx, s.subject("log", l.name), l.before); err != nil {
			return err
		}
	}
	return nil
}

// purge deletes the messages of a subject before a sequence.
func (l *link) purge(ctx context.Context, subject string, before uint64) error {
	str, err := l.js.Stream(ctx, l.name)
	if err != nil {
		return err
	}
	return str.Purge(ctx, jetstream.WithPurgeSubject(subject), jetstream.WithPurgeSequence(before))
}

// list saves the keys that are only in records.
func (s *Store) list(ctx context.Context, c *link, l *log) error {
	for some := range slices.Chunk(l.unsaved(), 8*maxGroup) {
		data := appendBytes([]byte{format}, []byte(l.last.epoch))
		for _, k := range some {
			data = append(data, k.key[:]...)
			data = binary.AppendUvarint(binary.AppendUvarint(data, k.offset), uint64(k.time))
		}
		m := &nats.Msg{Subject: s.subject("keys", l.name), Data: data, Header: nats.Header{}}
		m.Header.Set(jetstream.MsgTTLHeader, (stream.KeyWindow + time.Minute).String())
		if _, err := c.publish(ctx, m); err != nil {
			return err
		}
	}
	l.safe = l.last.seq + 1
	return nil
}

// unlist remembers the keys of a list, unless it is of an epoch that is over.
func (l *log) unlist(data []byte) error {
	d := decoder{rest: data}
	if d.take(1)[0] != format {
		return errForeign
	}
	if epoch := d.bytes(); string(epoch) != l.last.epoch {
		return nil
	}
	for len(d.rest) > 0 && !d.failed {
		var k known
		copy(k.key[:], d.take(len(k.key)))
		k.offset, k.time = d.number(), int64(d.number())
		if _, twice := l.keys[k.key]; !twice {
			l.remember(k)
		}
	}
	if d.failed {
		return errForeign
	}
	return nil
}
