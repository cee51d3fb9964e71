package durable

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/wire"
)

const (
	// batchBytes bounds a write of several values. As many may wait for it.
	batchBytes = 256 << 10
	// attemptTimeout bounds a request, and pollTimeout a long poll, which takes 20 s.
	attemptTimeout = 5 * time.Second
	pollTimeout    = 30 * time.Second
	// A silent writer renews its lease, and learns of a stop, at growing intervals between these.
	shortestRenewal = 250 * time.Millisecond
	longestRenewal  = time.Second
	// batchPause is how long a writer with a lease sends no batches after a node has taken none.
	batchPause = 2 * time.Second
)

// ErrClosed is returned by [Writer.Write] after Close or Fail.
var ErrClosed = errors.New("durable: the writer is closed")

// Writer appends to one stream. Its methods may be used concurrently. It must be ended with
// [Writer.Close] or [Writer.Fail].
type Writer struct {
	opts     Options
	name     string
	producer string
	ctx      context.Context
	stop     context.CancelCauseFunc
	work     sync.WaitGroup
	leased   bool

	// Owned by send.
	aloneUntil time.Time // Until then, each write is a request of its own.
	seq        int

	wake chan struct{} // has an element if there may be something to send; never closed

	mu      sync.Mutex // guards below
	drained *sync.Cond // signals room in the queue, and the end of ctx
	queue   [][]byte
	queued  int    // bytes
	closing string // how the stream is to be closed behind the queue; empty before
}

// Create creates a stream of JSON values, which needs a name of its own. It fails with
// STREAM_CONFLICT if another writer has written to it. ctx bounds the writer's whole life. If it
// ends first, readers learn that the stream is incomplete.
func Create(ctx context.Context, opts Options, name string) (*Writer, error) {
	w := &Writer{opts: opts, name: name, producer: rand.Text(), wake: make(chan struct{}, 1)}
	err := opts.retry(ctx, func() (bool, error) { return false, w.create(ctx) })
	if err != nil {
		return nil, err
	}
	w.drained = sync.NewCond(&w.mu)
	w.ctx, w.stop = context.WithCancelCause(ctx)
	w.work.Go(w.send)
	if !w.leased {
		w.work.Go(w.watch)
	}
	return w, nil
}

// create makes one attempt. A server that is too old for leases gets a stream without one.
func (w *Writer) create(ctx context.Context) error {
	if w.opts.Lease {
		err := w.opts.postBatch(ctx, []write{{stream: w.name, writer: w.producer, create: true}})[0].err
		if !errors.Is(err, errNoBatches) {
			w.leased = true
			return err
		}
	}
	w.leased = false
	return w.opts.createAlone(ctx, w.name)
}

// Context ends when nothing more can be written. Pass it to whatever produces the values. Its cause
// is [ErrStopped] if a client has closed the stream.
func (w *Writer) Context() context.Context { return w.ctx }

// Write queues a value, which it encodes as JSON. Values are sent in order, in one batch every
// 50 ms. It waits only while much is queued.
func (w *Writer) Write(value any) error {
	encoded, err := json.Marshal(value)
	if err != nil {
		return fmt.Errorf("durable: encoding a value: %w", err)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for w.queued >= batchBytes && w.ctx.Err() == nil {
		w.drained.Wait()
	}
	if w.ctx.Err() != nil {
		return context.Cause(w.ctx)
	}
	if w.closing != "" {
		return ErrClosed
	}
	w.queue = append(w.queue, encoded)
	w.queued += len(encoded) + len(",")
	w.signal()
	return nil
}

// Close sends what is queued and closes the stream. It returns nil if the stream is complete.
func (w *Writer) Close() error { return w.end("writer") }

// Fail is Close for a stream that is incomplete, which its readers are told. It does nothing after
// Close, so it can be deferred.
func (w *Writer) Fail() { _ = w.end("error") }

func (w *Writer) end(how string) error {
	w.mu.Lock()
	if w.closing == "" {
		w.closing = how
	}
	w.signal()
	w.mu.Unlock()
	w.work.Wait()
	if cause := context.Cause(w.ctx); !errors.Is(cause, ErrClosed) {
		return cause
	}
	return nil
}

func (w *Writer) signal() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// backlog returns the bytes that are queued, and whether there is anything to send.
func (w *Writer) backlog() (queued int, due bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.queued, w.queued > 0 || w.closing != ""
}

// take removes the next write from the queue. Only a write that travels alone takes a value that is
// larger than a batch.
func (w *Writer) take(seq int, alone bool) write {
	w.mu.Lock()
	defer w.mu.Unlock()
	next := write{stream: w.name, writer: w.producer, seq: seq}
	count, size := 0, 0
	for count < len(w.queue) && (alone && count == 0 || size+len(w.queue[count]) < batchBytes) {
		size += len(w.queue[count]) + len(",")
		count++
	}
	if count > 0 {
		next.data = slices.Concat([]byte("["), bytes.Join(w.queue[:count], []byte(",")), []byte("]"))
	}
	w.queue = w.queue[count:]
	w.queued -= size
	w.drained.Broadcast()
	if len(w.queue) == 0 {
		next.closing = w.closing
	}
	return next
}

// send sends writes until the stream is closed or the writer fails.
func (w *Writer) send() {
	renewal := backoff.Backoff{Initial: shortestRenewal, Max: longestRenewal}
	round := 1 // since the stream last changed
	for w.await(renewal.Delay(round)) {
		sent, result := w.sendNext()
		round++
		if sent.changesStream() {
			w.seq++
			round = 1
		}
		switch {
		case result.err != nil:
			w.stop(result.err)
		case sent.closing != "":
			w.stop(ErrClosed)
		case result.closedBy != "":
			w.stop(cmp.Or(errorOfClosing(result.closedBy), error(wire.Errorf(wire.CodeStreamClosed, "another backend has closed the stream"))))
		}
	}
	w.mu.Lock()
	w.drained.Broadcast()
	w.mu.Unlock()
	w.tellFailure()
}

// await waits until there is something to send, or a lease is to be renewed. It reports whether
// the writer goes on.
func (w *Writer) await(renewal time.Duration) bool {
	timer := time.NewTimer(renewal)
	defer timer.Stop()
	for _, due := w.backlog(); !due; _, due = w.backlog() {
		select {
		case <-w.wake:
		case <-timer.C:
			if w.leased {
				return true
			}
		case <-w.ctx.Done():
			return false
		}
	}
	return w.ctx.Err() == nil
}

// sendNext sends one write, and repeats it after temporary failures.
func (w *Writer) sendNext() (sent write, result outcome) {
	queued, _ := w.backlog()
	seq, large := w.seq, queued >= batchBytes
	take := sync.OnceValue(func() write { return w.take(seq, large) })
	result.err = w.opts.retry(w.ctx, func() (bool, error) {
		result = w.attempt(take, large)
		return false, result.err
	})
	return take(), result
}

func (w *Writer) attempt(take func() write, large bool) outcome {
	if !large && w.leased && time.Now().After(w.aloneUntil) {
		result := w.opts.submit(w.ctx, take)
		if !errors.Is(result.err, errNoBatches) {
			return result
		}
		w.aloneUntil = time.Now().Add(batchPause)
	}
	began := time.Now()
	result := w.opts.postAlone(w.ctx, take())
	if !large && take().closing == "" {
		backoff.Sleep(w.ctx, tick-time.Since(began))
	}
	return result
}

// tellFailure closes a stream that is still open and its own. If that fails, the server closes it
// as idle.
func (w *Writer) tellFailure() {
	cause := context.Cause(w.ctx)
	if errors.Is(cause, ErrClosed) || errors.Is(cause, ErrStopped) || errors.Is(cause, ErrIncomplete) || hasCode(cause, wire.CodeStreamConflict) {
		return
	}
	closing := call{method: http.MethodPost, name: w.name, header: closingHeader("error")}
	_, _ = w.opts.exchange(context.WithoutCancel(w.ctx), attemptTimeout, closing)
}
