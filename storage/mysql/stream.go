package mysql

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
)

// stream is the state of one replication connection, which its decoder shares with the sink, reads
// and probes. It is safe for concurrent use.
type stream struct {
	// Set by newStream, then read-only.
	d     *Database
	start logEnd
	// life ends with the stream. Its cause says why.
	life context.Context
	end  context.CancelCauseFunc
	// renewal wakes the keeper of the past.
	renewal chan struct{}
	recent  recentGroups
	// loadedBy is set before the stream begins: see [loadPause].
	loadedBy time.Time

	mu      sync.Mutex // guards below
	changed signal
	// decoded is the end of the last transaction or other event that the decoder has finished.
	decoded place
	// statements counts those that may have altered a table.
	statements int
	group      groupState
	windows    map[*window]bool
	// queue has what the sink has not finished. The first element is the stream's reset.
	queue       []queued
	queuedBytes int
}

// groupState says whether the decoder is inside a transaction. It goes from between to inside, from
// there perhaps to incomplete, and then back to between.
type groupState uint8

const (
	between    groupState = iota
	inside                // The decoder reads the rows of all followed tables.
	incomplete            // It skips those of a table that was added after the transaction's start.
)

// queued is a transaction for the sink. Without one, it stands for the reset.
type queued struct {
	tx      *feed.Tx
	resetTo place
	bytes   int
	after   place // the sink has everything up to here while this is the first in the queue
}

// window collects the transactions that are decoded after a place, up to a size.
type window struct {
	// The stream's lock guards these. Only the owner of the window changes from.
	from        place
	txs         []*feed.Tx
	bytesLeft   int
	hasOverflow bool
}

// signal wakes all who wait for a change. Its owner's lock guards it.
type signal struct{ waiters chan struct{} }

func (s *signal) next() <-chan struct{} {
	if s.waiters == nil {
		s.waiters = make(chan struct{})
	}
	return s.waiters
}

func (s *signal) notify() {
	if s.waiters != nil {
		close(s.waiters)
		s.waiters = nil
	}
}

// sinkPatience is how long the decoder waits for room in the queue. A sink that reads waits for
// the decoder in turn, so the wait must end.
const sinkPatience = 10 * time.Second

var (
	errEnded       = errors.New("mysql: the stream has ended")
	errOtherServer = errors.New("mysql: another server has taken over, or the binary log was reset")
)

func (d *Database) newStream(ctx context.Context, start logEnd) *stream {
	s := &stream{
		d: d, start: start, renewal: make(chan struct{}, 1),
		decoded: start.at, windows: map[*window]bool{}, queue: []queued{{resetTo: start.at}},
	}
	s.recent.add(groupEnd{at: start.at})
	s.life, s.end = context.WithCancelCause(ctx)
	return s
}

// beginWith puts some changes behind the reset of a stream that has not begun. Their position is
// the stream's start, so every read includes them, and the reset must be just before that.
func (s *stream) beginWith(changes []feed.Change) {
	at := s.start.at
	tx := &feed.Tx{Position: at.position(), ID: uint64(at), Changes: changes}
	s.queue = []queued{{resetTo: at - 1}, {tx: tx}}
}

// await waits until isDone, which is called with the lock, returns true. It returns errEnded if the
// stream ends first.
func (s *stream) await(ctx context.Context, isDone func() bool) error {
	for {
		s.mu.Lock()
		if isDone() {
			s.mu.Unlock()
			return nil
		}
		changed := s.changed.next()
		s.mu.Unlock()
		select {
		case <-changed:
		case <-s.life.Done():
			return errEnded
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (s *stream) decodedSoFar() place {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.decoded
}

func (s *stream) awaitDecoded(ctx context.Context, at place) error {
	return s.await(ctx, func() bool { return s.decoded >= at })
}

// deliveredLocked returns the place up to which the sink has received everything.
func (s *stream) deliveredLocked() place {
	if len(s.queue) > 0 {
		return s.queue[0].after
	}
	return s.decoded
}

// readEnd is [Database.readLogEnd] for the stream's server. It ends the stream, and returns
// errEnded, if another one answers.
func (s *stream) readEnd(ctx context.Context, db querier, before string) (place, error) {
	decoded := s.decodedSoFar()
	end, err := s.d.readLogEnd(ctx, db, before)
	if err == nil && (end.server != s.start.server || end.at < decoded) {
		s.end(errOtherServer)
		return 0, errEnded
	}
	return end.at, err
}

// catchUp waits until the decoder has passed the present end of the log, or the stream has ended.
func (s *stream) catchUp(ctx context.Context) error {
	end, err := s.readEnd(ctx, s.d.pool, "")
	if err == nil {
		err = s.awaitDecoded(ctx, end)
	}
	return unlessEnded(err)
}

func unlessEnded(err error) error {
	if errors.Is(err, errEnded) {
		return nil
	}
	return err
}

func (s *stream) statementCount() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.statements
}

// countStatement returns the tables against which the decoder must check a statement.
func (s *stream) countStatement() *tableSet {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.statements++
	return s.d.tables.Load()
}

// replaceTables makes the decoder follow more tables from its next transaction on. It reports
// false, and does nothing, if the count of statements is no longer the given one.
func (s *stream) replaceTables(next *tableSet, statements int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.statements != statements {
		return false
	}
	s.d.tables.Store(next)
	if s.group == inside {
		s.group = incomplete
	}
	s.requestRenewal()
	return true
}

// requestRenewal makes the keeper of the past take its next snapshot early.
func (s *stream) requestRenewal() {
	select {
	case s.renewal <- struct{}{}:
	default:
	}
}

// awaitTables waits until each later read includes the transactions that lack a followed table.
func (s *stream) awaitTables(ctx context.Context) error {
	return unlessEnded(s.await(ctx, func() bool { return s.group != incomplete }))
}

// beginGroup returns the tables to decode in the transaction that begins.
func (s *stream) beginGroup() *tableSet {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.group = inside
	return s.d.tables.Load()
}

// advance records that the decoder has finished a transaction, or an event outside of any.
// changes may be empty.
func (s *stream) advance(to place, changes []feed.Change, bytes int) error {
	if len(changes) > 0 {
		if err := s.awaitRoom(); err != nil {
			return err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(changes) > 0 {
		tx := &feed.Tx{Position: to.position(), ID: uint64(to), Changes: changes}
		s.queue = append(s.queue, queued{tx: tx, bytes: bytes, after: s.decoded})
		s.queuedBytes += bytes
		for w := range s.windows {
			w.add(tx, bytes)
		}
	}
	s.decoded = max(s.decoded, to)
	s.group = between
	s.changed.notify()
	return nil
}

// awaitRoom waits until the queue is below its limit. It may then take one transaction of any size.
func (s *stream) awaitRoom() error {
	hasRoom := func() bool { return s.queuedBytes < s.d.opts.MaxTransaction }
	s.mu.Lock()
	isFull := !hasRoom()
	s.mu.Unlock()
	if !isFull {
		return nil
	}
	ctx, cancel := context.WithTimeoutCause(s.life, sinkPatience, fmt.Errorf("the sink has not made room for %s", sinkPatience))
	defer cancel()
	if s.await(ctx, hasRoom) != nil {
		return context.Cause(ctx)
	}
	return nil
}

// deliver passes the queue to the sink until the stream has ended and the queue is empty.
func (s *stream) deliver(sink feed.Sink, reason string) {
	_, acceptsInvalidate := sink.(feed.InvalidatingSink)
	var next queued
	takeNext := func() bool {
		if len(s.queue) > 0 {
			next = s.queue[0]
		}
		return len(s.queue) > 0
	}
	for s.await(context.Background(), takeNext) == nil {
		switch {
		case next.tx == nil:
			sink.Reset(next.resetTo.position(), reason)
		case !acceptsInvalidate && hasInvalidation(next.tx):
			sink.Reset(next.tx.Position, "the log lacks the rows of a transaction, or they are too many")
		default:
			sink.Commit(next.tx)
		}
		s.mu.Lock()
		s.queue[0] = queued{}
		s.queue = s.queue[1:]
		s.queuedBytes -= next.bytes
		s.changed.notify()
		s.mu.Unlock()
	}
}

// hasInvalidation relies on [transaction.finish], which puts them last.
func hasInvalidation(tx *feed.Tx) bool { return tx.Changes[len(tx.Changes)-1].Op == feed.Invalidate }

// openWindow returns a window, and the tables whose changes it will have in full. The caller must
// close it.
func (s *stream) openWindow() (*window, *tableSet) {
	s.mu.Lock()
	defer s.mu.Unlock()
	w := &window{from: s.decoded, bytesLeft: s.d.opts.MaxTransaction}
	s.windows[w] = true
	if s.group == incomplete {
		return w, &tableSet{}
	}
	return w, s.d.tables.Load()
}

// narrow makes a window begin at a later place.
func (s *stream) narrow(w *window, from place) {
	s.mu.Lock()
	defer s.mu.Unlock()
	w.from = from
	w.txs = slices.DeleteFunc(w.txs, func(tx *feed.Tx) bool { return place(tx.ID) <= from })
}

func (s *stream) closeWindow(w *window) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.windows, w)
}

// drain takes the transactions that a window has collected, and reports whether those are all.
func (s *stream) drain(w *window) (txs []*feed.Tx, isComplete bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	txs = w.txs
	w.txs = nil
	return txs, !w.hasOverflow
}

func (w *window) add(tx *feed.Tx, bytes int) {
	if place(tx.ID) <= w.from {
		return
	}
	w.bytesLeft -= bytes
	if w.bytesLeft < 0 {
		w.hasOverflow = true
		w.txs = nil
		return
	}
	w.txs = append(w.txs, tx)
}
