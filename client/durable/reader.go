package durable

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"hash/fnv"
	"iter"
	"net/http"
	"net/url"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/wire"
)

const (
	// silence is how long a connection may be silent. The server sends something every 15 s.
	silence = 40 * time.Second
	// maxLineBytes bounds a batch, which may be one value as large as its stream.
	maxLineBytes = 1 << 30
	// creationWait is how long a reader waits for a stream that does not exist yet.
	creationWait = 5 * time.Second
)

// errLeft means that the consumer wants no more.
var errLeft = errors.New("durable: the reader has left")

// Read yields the values of a stream from its start, and waits for more until it is closed. Unless
// its writer has completed it, the last pair has an error: [ErrStopped], [ErrIncomplete], that of
// ctx, or why the stream cannot be read. It waits five seconds for a stream to be created.
func Read(ctx context.Context, opts Options, name string) iter.Seq2[json.RawMessage, error] {
	return func(yield func(json.RawMessage, error) bool) {
		r := reader{opts: opts, name: name, offset: "-1", yield: yield, sum: fnv.New64a()}
		err := r.run(ctx)
		if err != nil && !errors.Is(err, errLeft) {
			yield(nil, err)
		}
	}
}

type reader struct {
	opts  Options
	name  string
	yield func(json.RawMessage, error) bool

	// offset is behind the values that have been read. count is their number, and sum their
	// checksum.
	offset string
	count  int
	sum    hash.Hash64
	// yielded and yieldedSum are the same for the values that the consumer has. They are ahead
	// while the stream is read again.
	yielded    int
	yieldedSum uint64
}

var errChanged = wire.Errorf(wire.CodeHistoryGap, "the stream no longer has the values that were read")

// run reads the stream to its end. A failover of the store voids all offsets, even if nothing was
// lost, so the reader then begins again and compares.
func (r *reader) run(ctx context.Context) error {
	began := time.Now()
	for {
		err := r.opts.retry(ctx, func() (bool, error) { return r.follow(ctx) })
		switch {
		case hasCode(err, wire.CodeStreamUnknown) && r.offset == "-1" && r.yielded == 0 && time.Since(began) < creationWait:
			if !backoff.Sleep(ctx, max(tick, time.Since(began)/2)) {
				return context.Cause(ctx)
			}
		case hasCode(err, wire.CodeHistoryGap) && r.offset != "-1" && !errors.Is(err, errChanged):
			r.offset = "-1"
			r.count = 0
			r.sum.Reset()
		default:
			return err
		}
	}
}

// take yields a value, unless the consumer has it already.
func (r *reader) take(value json.RawMessage) error {
	r.count++
	_, _ = r.sum.Write(value) // A hash never fails.
	_, _ = r.sum.Write([]byte{0})
	if r.count == r.yielded && r.sum.Sum64() != r.yieldedSum {
		return errChanged
	}
	if r.count <= r.yielded {
		return nil
	}
	r.yielded, r.yieldedSum = r.count, r.sum.Sum64()
	if !r.yield(value, nil) {
		return errLeft
	}
	return nil
}

// follow reads one response of server-sent events. It returns nil if the stream is complete.
func (r *reader) follow(ctx context.Context) (progressed bool, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	watchdog := time.AfterFunc(silence, cancel)
	defer watchdog.Stop()
	response, err := r.opts.do(ctx, call{method: http.MethodGet, name: r.name, query: url.Values{"offset": {r.offset}, "live": {"sse"}}})
	if err != nil {
		return false, err
	}
	defer func() { _ = response.Body.Close() }()
	lines := bufio.NewScanner(response.Body)
	lines.Buffer(nil, maxLineBytes)
	var event string
	var data, batch []byte
	for lines.Scan() {
		field, value, _ := bytes.Cut(lines.Bytes(), []byte(":"))
		switch {
		case string(field) == "event":
			event = string(bytes.TrimSpace(value))
		case string(field) == "data":
			data = append(data, value...)
		case len(lines.Bytes()) > 0:
		case event == "data":
			batch = data
			data = nil
		case event == "control":
			watchdog.Stop() // The consumer may take its time.
			closed, err := r.deliver(batch, data)
			if closed || err != nil {
				return true, err
			}
			progressed = true
			batch = nil
			data = nil
			watchdog.Reset(silence)
		}
	}
	return progressed, temporaryError{errors.Join(errors.New("durable: the connection has ended"), lines.Err())}
}

// deliver yields a batch only together with its control event, whose offset a retry continues at.
func (r *reader) deliver(batch, controlEvent []byte) (closed bool, err error) {
	var control struct {
		StreamNextOffset string
		StreamClosed     bool
		ClosedBy         string
	}
	var values []json.RawMessage
	err = json.Unmarshal(controlEvent, &control)
	if err == nil && batch != nil {
		err = json.Unmarshal(batch, &values)
	}
	if err != nil {
		return false, fmt.Errorf("durable: %s is not a stream of JSON values: %w", r.name, err)
	}
	r.offset = control.StreamNextOffset
	for _, value := range values {
		if err := r.take(value); err != nil {
			return false, err
		}
	}
	if control.StreamClosed && r.count < r.yielded {
		return true, errChanged
	}
	return control.StreamClosed, errorOfClosing(control.ClosedBy)
}
