// Package stream keeps an append-only log for each name. It is the one mechanism behind the history
// of channels and the event logs of objects.
//
// # Offsets and epochs
//
// The entries of a log have the offsets 1, 2, 3 and so on, without gaps. Entries never change; the
// oldest ones may be trimmed. The epoch of a log is an opaque text that changes when the log is
// lost or reset, so offsets can only be compared within one epoch. A name without entries has an
// epoch too, and the head 0. Reading it leaves nothing in memory.
//
// # Durability
//
// Append returns when the entry is as durable as the store makes it: in this process's memory
// ([Memory]), or synced to disk. If Append fails late, the entry may have been added all the same.
// Repeat the call with the same [AppendOptions.Key]: the entry is then added once.
//
// # Ordering
//
// [Store.Watch] delivers each entry once, in the order of the offsets, after the entry is durable
// and before its Append returns. Appends of one goroutine to one name keep their order.
//
// # Recovery
//
// [Store.Read] returns either exactly the entries that follow a position, or [ErrGap] with the
// head. It never hides a gap.
//
// # Bounds
//
// A log keeps what its [Retention] allows, which is checked at each append and read. An expired
// entry is never read. A log remembers the keys of its appends for [KeyWindow], but at most the
// newest [MaxKeys]. A store refuses an entry larger than [MaxEntryBytes] and a name longer than
// [MaxNameBytes].
package stream

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"sync"
	"time"
)

// Bounds of every store.
const (
	MaxNameBytes  = 512
	MaxKeyBytes   = 256
	MaxEntryBytes = 1 << 20
	// MaxPageBytes bounds the data of a page, unless one entry alone is larger.
	MaxPageBytes = 256 << 10
	// KeyWindow is how long the key of an append is remembered. MaxKeys is how many keys a log
	// remembers.
	KeyWindow = 2 * time.Minute
	MaxKeys   = 100_000
)

// Errors of every store.
var (
	// ErrGap means that the log does not have all entries that follow a position: they were trimmed
	// or have expired, or the position is of another epoch or ahead of the log.
	ErrGap = errors.New("stream: the log does not continue this position")
	// ErrInvalid means that a name, a key or an entry is empty where it must not be, or too long.
	ErrInvalid = errors.New("stream: invalid")
	// ErrMoved means that a log is not where [AppendOptions].Expect says.
	ErrMoved = errors.New("stream: the log is at another position")
	// ErrClosed means that the store was closed.
	ErrClosed = errors.New("stream: closed")
)

// Position is a place in a log: right behind the entry with the offset. Offset 0 is before the
// first entry.
type Position struct {
	Offset uint64
	// Epoch may be empty in an argument: then it is not checked.
	Epoch string
}

// Head is the end of a log, with the beginning of the entries that it keeps.
type Head struct {
	Position
	// First is the offset of the oldest entry, or Offset+1 if there is none.
	First uint64
}

// is reports whether p, as an argument, names the position q.
func (p Position) is(q Position) bool {
	return p.Offset == q.Offset && (p.Epoch == "" || p.Epoch == q.Epoch)
}

// Expects reports whether an append may go behind a position.
func (o AppendOptions) Expects(at Position) bool { return o.Expect == nil || o.Expect.is(at) }

// Continues reports whether the log has everything that follows p.
func (h Head) Continues(p Position) bool {
	return (p.Epoch == "" || p.Epoch == h.Epoch) && p.Offset <= h.Offset && p.Offset+1 >= h.First
}

// Entry is one entry of a log. Its data are shared and must not be changed.
type Entry struct {
	Offset uint64
	Time   time.Time // when it was appended, by the store's clock
	Data   []byte
}

// Page is the result of a read.
type Page struct {
	// Entries follow the position without a gap.
	Entries []Entry
	// Head is the head of the log at the time of the read.
	Head Head
}

// Ends reports whether the page reaches the end of the log. after is the offset behind which it was
// read.
func (p Page) Ends(after uint64) bool {
	if n := len(p.Entries); n > 0 {
		after = p.Entries[n-1].Offset
	}
	return after >= p.Head.Offset
}

// Retention bounds what a log keeps. A zero field bounds nothing.
type Retention struct {
	Count int           // entries
	Age   time.Duration // since the append
	Bytes int64         // of data; the newest entry always stays
}

// AppendOptions are the optional parts of an append.
type AppendOptions struct {
	// Key makes the append idempotent: nothing is appended if the log remembers the key. An empty
	// key has no effect.
	Key string
	// Expect appends only if the log is at this position. Otherwise the error is [ErrMoved], and
	// [Appended] has the position where it is. Nil does not ask. A key that the log remembers comes
	// first, so an append that is repeated finds its entry.
	Expect *Position
	// Retain bounds the log from this append on. The zero value keeps everything.
	Retain Retention
	// Client names the client that appends. Empty means the application. A store may use it to
	// choose what it loses when it is full: see [Memory].
	Client string
	// Lasting is for entries that should outlive a failover. A store that may wait for replicas
	// does it for these.
	Lasting bool
}

// Appended is the result of an append.
type Appended struct {
	// Position is the place behind the entry.
	Position
	// Duplicate is true if the log remembered the key. The position is then that of the first
	// append.
	Duplicate bool
}

// Store keeps logs. Its methods may be used concurrently. Tidewire's own pass
// internal/testenv/streamtest.
type Store interface {
	// Append adds an entry. The store keeps data, so the caller must not change it afterwards.
	Append(ctx context.Context, name string, data []byte, opts AppendOptions) (Appended, error)
	// Head returns the head of a log.
	Head(ctx context.Context, name string) (Head, error)
	// Read returns entries behind a position: at most limit entries and [MaxPageBytes] of data, but
	// at least one entry if there is one. [Page.Ends] says whether there are more. With [ErrGap],
	// the page has only the head.
	Read(ctx context.Context, name string, after Position, limit int) (Page, error)
	// Trim removes the oldest entries until the log is within r.
	Trim(ctx context.Context, name string, r Retention) error
	// Reset removes a log. Later entries of the name have another epoch.
	Reset(ctx context.Context, name string) error
	// Watch calls f for each later entry of a name, in the order of the offsets, whichever client
	// of the store appends it. The next append to the name waits until f returns. f must not call
	// the store.
	//
	// A store that learns of appends over a network may miss some. The offsets then have a gap, or
	// the epoch changes, and the missing entries can be read.
	//
	// After stop has returned, f is not called. f must not call stop.
	Watch(name string, f func(epoch string, e Entry)) (stop func(), err error)
}

// Finding is something that keeps a server from being fit for a [Store], or soon will.
type Finding struct {
	What string
	Fix  string
	// Later means that the store works for now.
	Later bool
}

// Check checks an append against the bounds of every store.
func Check(name string, data []byte, opts AppendOptions) error {
	switch {
	case len(data) > MaxEntryBytes:
		return fmt.Errorf("%w: an entry of %d bytes, more than %d", ErrInvalid, len(data), MaxEntryBytes)
	case len(opts.Key) > MaxKeyBytes:
		return fmt.Errorf("%w: a key of %d bytes, more than %d", ErrInvalid, len(opts.Key), MaxKeyBytes)
	}
	return CheckName(name)
}

// CheckName checks a name against the bounds of every store.
func CheckName(name string) error {
	if name == "" || len(name) > MaxNameBytes {
		return fmt.Errorf("%w: a name has 1 to %d bytes", ErrInvalid, MaxNameBytes)
	}
	return nil
}

// Last returns the newest n entries of a log, or all of them if there are fewer.
func Last(ctx context.Context, s Store, name string, n int) (Page, error) {
	for {
		h, err := s.Head(ctx, name)
		if err != nil || n <= 0 {
			return Page{Head: h}, err
		}
		after := Position{Offset: h.First - 1, Epoch: h.Epoch}
		if kept := h.Offset - after.Offset; kept > uint64(n) {
			after.Offset = h.Offset - uint64(n)
		}
		p, err := s.Read(ctx, name, after, n)
		for err == nil && !p.Ends(after.Offset) && len(p.Entries) < n {
			var more Page
			more, err = s.Read(ctx, name, Position{p.Entries[len(p.Entries)-1].Offset, h.Epoch}, n-len(p.Entries))
			p.Entries = append(p.Entries, more.Entries...)
			p.Head = more.Head
		}
		if !errors.Is(err, ErrGap) { // the log was trimmed between the two calls
			return p, err
		}
	}
}

const (
	// followPage is how many entries Follow reads at once.
	followPage = 256
	// Follow takes up to handedEntries new entries, with up to handedBytes of data, from the
	// store's hand.
	handedEntries = 16
	handedBytes   = 64 << 10
)

// handed are the entries that a store has handed to a follower. Entries that come while the
// consumer is busy are read from the store later, as they may be trimmed until then.
type handed struct {
	wake chan struct{} // has an element if there is something new

	mu      sync.Mutex // guards below
	busy    bool
	entries []handedEntry
	bytes   int
	more    bool // the store has others behind them
}

type handedEntry struct {
	epoch string
	Entry
}

func (h *handed) put(epoch string, e Entry) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.busy && !h.more && len(h.entries) < handedEntries && h.bytes+len(e.Data) <= handedBytes {
		h.entries = append(h.entries, handedEntry{epoch, e})
		h.bytes += len(e.Data)
	} else {
		h.more = true
	}
	select {
	case h.wake <- struct{}{}:
	default:
	}
}

func (h *handed) take() (entries []handedEntry, more bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	entries, more = h.entries, h.more
	h.entries, h.bytes, h.more = nil, 0, false
	return entries, more
}

func (h *handed) setBusy(busy bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.busy = busy
}

// Follow yields the entries behind a position, once each and in order, and waits for more. It ends
// with an error, which it yields without an entry: that of ctx, or [ErrGap] if entries are missing.
// A slow consumer loses nothing that the log keeps, and a fast one seldom reads the store.
func Follow(ctx context.Context, s Store, name string, after Position) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		h := &handed{wake: make(chan struct{}, 1)}
		stop, err := s.Watch(name, h.put)
		if err != nil {
			yield(Entry{}, err)
			return
		}
		defer stop()
		give := func(e Entry) bool {
			after.Offset = e.Offset
			h.setBusy(true)
			defer h.setBusy(false)
			return yield(e, nil)
		}
		for behind := true; ; {
			if behind {
				h.take() // the store has them too
				page, err := s.Read(ctx, name, after, followPage)
				if err != nil {
					yield(Entry{}, err)
					return
				}
				// A position without an epoch accepts any. From the first page on, the epoch must
				// stay the same.
				after.Epoch = page.Head.Epoch
				behind = !page.Ends(after.Offset)
				for i, e := range page.Entries {
					page.Entries[i] = Entry{} // frees the entry, as a consumer may take long
					if !give(e) {
						return
					}
				}
				continue
			}
			select {
			case <-h.wake:
			case <-ctx.Done():
			}
			if err := ctx.Err(); err != nil {
				yield(Entry{}, err)
				return
			}
			var entries []handedEntry
			entries, behind = h.take()
			for i, e := range entries {
				entries[i] = handedEntry{}
				if e.epoch != after.Epoch || e.Offset > after.Offset+1 {
					behind = true // the store tells whether something is missing
					break
				}
				if e.Offset > after.Offset && !give(e.Entry) {
					return
				}
			}
		}
	}
}
