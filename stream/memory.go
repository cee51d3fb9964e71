package stream

import (
	"context"
	"crypto/rand"
	"errors"
	"hash/maphash"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

// MemoryOptions configures a [Memory].
type MemoryOptions struct {
	// MaxLogs bounds the number of logs. Beyond it, a log that has no watcher and was not used for
	// long is removed. Zero means 100,000.
	MaxLogs int
	// MaxBytes bounds the memory of all entries and keys. Beyond it, the largest logs lose their
	// older entries, and small logs keep theirs. Logs to which one client alone has appended
	// ([AppendOptions].Client) count as one. Zero means 256 MiB.
	MaxBytes int64
	// Now is the clock. Nil means [time.Now].
	Now func() time.Time
}

// Memory keeps logs in memory. They are lost when the process ends, which readers notice by the new
// epochs.
//
// It has no goroutine. Expired entries are freed when their log is used, or little by little by
// appends to other logs.
type Memory struct {
	maxLogs  int
	maxBytes int64
	now      func() time.Time
	bytes    atomic.Int64
	writers  writers

	first string       // the epoch of all names that never lost a log
	seed  maphash.Seed // for the buckets

	mu   sync.Mutex // guards below; taken before memoryLog.mu
	logs map[string]*memoryLog
	// removed counts the removed logs by the bucket of their names. It is nil while there are none.
	// A name without a log has the epoch of its bucket. So when a name loses its log, its epoch
	// changes, and only few other names are affected.
	removed []uint32
	annexes map[string]*Memory
}

// buckets is the number of groups of names that share an epoch while they have no log.
const buckets = 1 << 16

// NewMemory makes a store.
func NewMemory(opts MemoryOptions) *Memory {
	m := &Memory{maxLogs: opts.MaxLogs, maxBytes: opts.MaxBytes, now: opts.Now, logs: map[string]*memoryLog{}, first: NewEpoch(), seed: maphash.MakeSeed()}
	m.annexes = map[string]*Memory{}
	if m.maxLogs <= 0 {
		m.maxLogs = 100_000
	}
	if m.maxBytes <= 0 {
		m.maxBytes = 256 << 20
	}
	if m.now == nil {
		m.now = time.Now
	}
	return m
}

// Annex returns a second store, which lasts as long as this one and takes none of its room. The
// first call with a name makes it with opts, where a nil Now means this store's clock. Later calls
// return the same store. A node keeps the records of its row guards in annexes.
func (m *Memory) Annex(name string, opts MemoryOptions) *Memory {
	if opts.Now == nil {
		opts.Now = m.now
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.annexes[name] == nil {
		m.annexes[name] = NewMemory(opts)
	}
	return m.annexes[name]
}

// NewEpoch returns a new, random epoch.
func NewEpoch() string { return rand.Text()[:10] }

// epochLocked returns the epoch of a name without a log.
func (m *Memory) epochLocked(name string) string {
	if m.removed != nil {
		if n := m.removed[maphash.String(m.seed, name)%buckets]; n > 0 {
			return m.first + strconv.FormatUint(uint64(n), 36)
		}
	}
	return m.first
}

// lostLocked gives another epoch to a name that loses its log.
func (m *Memory) lostLocked(name string) {
	if m.removed == nil {
		m.removed = make([]uint32, buckets)
	}
	m.removed[maphash.String(m.seed, name)%buckets]++
}

// memoryLog is the log of one name. It exists while it has had an append, or is watched.
type memoryLog struct {
	name string

	// order is held while an entry is appended and the watchers are called. mu is held only for
	// moments, so that readers do not wait for watchers. order is taken before mu.
	order sync.Mutex

	mu       sync.Mutex // guards below
	epoch    string
	gone     bool // removed from the store: callers must look for the log again
	head     uint64
	entries  []Entry // the newest; those before start are trimmed
	start    int
	bytes    int64 // of the data of the kept entries
	held     int64 // its part of Memory.bytes
	writer   *writer
	keys     map[string]uint64
	keyAges  []keyAge // in the order of the appends; keys has the same keys
	retain   Retention
	used     time.Time
	watchers []*watcher
}

type keyAge struct {
	key string
	at  time.Time
}

type watcher struct{ f func(epoch string, e Entry) }

// About the memory that an entry and a key take besides their bytes.
const (
	entryOverhead = 64
	keyOverhead   = 128
)

// log returns the log of a name. If there is none, it creates one or returns nil.
func (m *Memory) log(name string, create bool) *memoryLog {
	m.mu.Lock()
	defer m.mu.Unlock()
	l := m.logs[name]
	if l == nil && create {
		for len(m.logs) >= m.maxLogs && m.evictLocked() {
		}
		l = &memoryLog{name: name, epoch: m.epochLocked(name), used: m.now()}
		m.logs[name] = l
	}
	return l
}

// Append implements [Store].
func (m *Memory) Append(ctx context.Context, name string, data []byte, opts AppendOptions) (Appended, error) {
	if err := Check(name, data, opts); err != nil {
		return Appended{}, err
	}
	if err := ctx.Err(); err != nil {
		return Appended{}, err
	}
	for {
		l := m.log(name, true)
		a, err := m.append(l, data, opts)
		switch {
		case err == nil:
			m.shrink(l)
			return a, nil
		case !errors.Is(err, errGone):
			return a, err
		}
	}
}

// errGone means that a log was removed in the meantime.
var errGone = errors.New("stream: the log is gone")

func (m *Memory) append(l *memoryLog, data []byte, opts AppendOptions) (Appended, error) {
	l.order.Lock()
	defer l.order.Unlock()
	now := m.now()
	l.mu.Lock()
	if l.gone {
		l.mu.Unlock()
		return Appended{}, errGone
	}
	l.used = now
	// Expired entries must not come back if the new retention is longer.
	grown := l.forgetKeysLocked(now, MaxKeys) + l.trimLocked(l.retain, now)
	if opts.Key != "" {
		if offset, known := l.keys[opts.Key]; known {
			epoch := l.epoch
			m.countLocked(l, grown)
			l.mu.Unlock()
			return Appended{Position{offset, epoch}, true}, nil
		}
	}
	if at := (Position{l.head, l.epoch}); !opts.Expects(at) {
		m.countLocked(l, grown)
		l.mu.Unlock()
		return Appended{Position: at}, ErrMoved
	}
	m.noteLocked(l, opts.Client)
	l.head++
	e := Entry{Offset: l.head, Time: now, Data: data}
	l.entries = append(l.entries, e)
	l.bytes += int64(len(data))
	grown += int64(len(data)) + entryOverhead
	if opts.Key != "" {
		grown += l.forgetKeysLocked(now, MaxKeys-1)
		if l.keys == nil {
			l.keys = map[string]uint64{}
		}
		l.keys[opts.Key] = l.head
		l.keyAges = append(l.keyAges, keyAge{opts.Key, now})
		grown += int64(len(opts.Key)) + keyOverhead
	}
	l.retain = opts.Retain
	grown += l.trimLocked(l.retain, now)
	a := Appended{Position: Position{l.head, l.epoch}}
	watchers := l.watchers // replaced, never changed
	m.countLocked(l, grown)
	l.mu.Unlock()
	for _, w := range watchers {
		w.f(a.Epoch, e)
	}
	return a, nil
}

// forgetKeysLocked forgets expired keys, and the oldest ones if there are more than keep. It
// returns the change of the memory in use.
func (l *memoryLog) forgetKeysLocked(now time.Time, keep int) (grown int64) {
	n := 0
	for n < len(l.keyAges) && (len(l.keyAges)-n > keep || now.Sub(l.keyAges[n].at) > KeyWindow) {
		delete(l.keys, l.keyAges[n].key)
		grown -= int64(len(l.keyAges[n].key)) + keyOverhead
		l.keyAges[n] = keyAge{}
		n++
	}
	l.keyAges = l.keyAges[n:]
	if len(l.keyAges) == 0 {
		l.keys, l.keyAges = nil, nil
	}
	return grown
}

// trimLocked removes the oldest entries that r does not keep and returns the change of the memory
// in use.
func (l *memoryLog) trimLocked(r Retention, now time.Time) (grown int64) {
	for l.start < len(l.entries) {
		e := &l.entries[l.start]
		over := r.Count > 0 && len(l.entries)-l.start > r.Count ||
			r.Age > 0 && now.Sub(e.Time) > r.Age ||
			r.Bytes > 0 && l.bytes > r.Bytes && l.start < len(l.entries)-1
		if !over {
			break
		}
		grown += l.dropLocked()
	}
	l.compactLocked()
	return grown
}

// dropLocked removes the oldest entry and returns the change of the memory in use.
func (l *memoryLog) dropLocked() (grown int64) {
	e := &l.entries[l.start]
	n := int64(len(e.Data))
	l.bytes -= n
	*e = Entry{}
	l.start++
	return -n - entryOverhead
}

// compactLocked frees the places of removed entries.
func (l *memoryLog) compactLocked() {
	switch {
	case l.start == len(l.entries):
		l.entries, l.start = nil, 0
	case l.start > 16 && l.start > len(l.entries)/2:
		l.entries = append(make([]Entry, 0, len(l.entries)-l.start+16), l.entries[l.start:]...)
		l.start = 0
	}
}

func (l *memoryLog) headLocked() Head {
	return Head{Position{l.head, l.epoch}, l.head - uint64(len(l.entries)-l.start) + 1}
}

// sample is how many logs are compared to choose the one that loses entries.
const sample = 16

// shrink brings the memory of all logs under its bound after l has grown. It compares some logs and
// takes entries from the one that counts most, so that small logs keep theirs.
func (m *Memory) shrink(l *memoryLog) {
	for m.bytes.Load() > m.maxBytes {
		m.mu.Lock()
		chosen := l
		size, most := m.weight(l)
		seen := 0
		for _, o := range m.logs { // in random order
			if n, counts := m.weight(o); counts > most || counts == most && n >= size {
				chosen, size, most = o, n, counts
			}
			if seen++; seen == sample {
				break
			}
		}
		m.mu.Unlock()
		if !m.halve(chosen) { // nothing is left
			return
		}
	}
}

// halve frees expired entries of a log and the older half of the rest. It reports whether there was
// something to free.
func (m *Memory) halve(l *memoryLog) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := m.now()
	freed := l.trimLocked(l.retain, now)
	if n := len(l.entries) - l.start; n > 0 {
		for range (n + 1) / 2 {
			freed += l.dropLocked()
		}
		l.compactLocked()
	} else {
		freed += l.forgetKeysLocked(now, len(l.keyAges)/2)
	}
	m.countLocked(l, freed)
	return freed != 0
}

// evictLocked compares some logs without watchers and removes the one that was used least recently,
// or one of a client that has more than half of all. It reports whether there was one.
func (m *Memory) evictLocked() bool {
	var oldest *memoryLog
	var since time.Time
	seen, greedy := 0, false
	for _, l := range m.logs { // in random order
		l.mu.Lock()
		idle, used, most := len(l.watchers) == 0, l.used, m.logsOfWriterLocked(l) > m.maxLogs/2
		l.mu.Unlock()
		if idle && (oldest == nil || most && !greedy || most == greedy && used.Before(since)) {
			oldest, since, greedy = l, used, most
		}
		if seen++; seen >= sample && oldest != nil || seen == 16*sample {
			break
		}
	}
	return oldest != nil && m.removeLocked(oldest)
}

// removeLocked removes a log, or returns false if the log has watchers.
func (m *Memory) removeLocked(l *memoryLog) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.watchers) > 0 {
		return false
	}
	l.gone = true
	m.freeLocked(l)
	delete(m.logs, l.name)
	m.lostLocked(l.name)
	return true
}

// freeLocked frees the contents of a log.
func (m *Memory) freeLocked(l *memoryLog) {
	m.countLocked(l, -l.held)
	m.disownLocked(l)
	l.head, l.entries, l.start, l.bytes, l.keys, l.keyAges = 0, nil, 0, 0, nil, nil
}

// Head implements [Store].
func (m *Memory) Head(ctx context.Context, name string) (Head, error) {
	p, err := m.Read(ctx, name, Position{}, 0)
	if errors.Is(err, ErrGap) { // the log begins later
		err = nil
	}
	return p.Head, err
}

// Read implements [Store].
func (m *Memory) Read(ctx context.Context, name string, after Position, limit int) (Page, error) {
	if err := CheckName(name); err != nil {
		return Page{}, err
	}
	if err := ctx.Err(); err != nil {
		return Page{}, err
	}
	m.mu.Lock()
	l := m.logs[name]
	epoch := m.epochLocked(name)
	m.mu.Unlock()
	if l == nil {
		p := Page{Head: Head{Position{0, epoch}, 1}}
		if !p.Head.Continues(after) {
			return p, ErrGap
		}
		return p, nil
	}
	now := m.now()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.used = now
	m.countLocked(l, l.trimLocked(l.retain, now))
	p := Page{Head: l.headLocked()}
	if !p.Head.Continues(after) {
		return p, ErrGap
	}
	from := l.start + int(after.Offset+1-p.Head.First)
	to, bytes := from, 0
	for to < len(l.entries) && to-from < limit {
		if bytes += len(l.entries[to].Data); bytes > MaxPageBytes && to > from {
			break
		}
		to++
	}
	p.Entries = slices.Clone(l.entries[from:to])
	return p, nil
}

// Trim implements [Store].
func (m *Memory) Trim(ctx context.Context, name string, r Retention) error {
	if err := CheckName(name); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	if l := m.log(name, false); l != nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		m.countLocked(l, l.trimLocked(r, m.now()))
	}
	return nil
}

// Reset implements [Store].
func (m *Memory) Reset(ctx context.Context, name string) error {
	if err := CheckName(name); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	l := m.logs[name]
	if l == nil || m.removeLocked(l) {
		return nil
	}
	l.mu.Lock() // the watchers stay
	defer l.mu.Unlock()
	m.freeLocked(l)
	m.lostLocked(name)
	l.epoch = m.epochLocked(name) // the same epoch that the name has when the watchers are gone
	return nil
}

// Watch implements [Store].
func (m *Memory) Watch(name string, f func(epoch string, e Entry)) (stop func(), err error) {
	if err := CheckName(name); err != nil {
		return nil, err
	}
	w := &watcher{f}
	for {
		l := m.log(name, true)
		l.mu.Lock()
		if l.gone {
			l.mu.Unlock()
			continue
		}
		l.watchers = append(append([]*watcher(nil), l.watchers...), w)
		l.mu.Unlock()
		return sync.OnceFunc(func() { m.unwatch(l, w) }), nil
	}
}

// unwatch removes a watcher. After it returns, w is not called.
func (m *Memory) unwatch(l *memoryLog, w *watcher) {
	l.order.Lock()
	defer l.order.Unlock()
	m.mu.Lock()
	defer m.mu.Unlock()
	l.mu.Lock()
	kept := make([]*watcher, 0, len(l.watchers))
	for _, o := range l.watchers {
		if o != w {
			kept = append(kept, o)
		}
	}
	l.watchers = kept
	// A log that was only watched can go without a trace: its epoch is that of a name without a
	// log, unless a log of its bucket was removed since.
	unused := len(kept) == 0 && l.head == 0 && !l.gone
	if unused {
		l.gone = true
		delete(m.logs, l.name)
	}
	l.mu.Unlock()
}
