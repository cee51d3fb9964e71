package durable

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/wire"
)

// These are the requests of the Durable Streams protocol, which concern one stream each. They carry
// large writes, and all writes without a lease.

// slowestUpload is the rate, in bytes a second, that a large write gets the time for.
const slowestUpload = 256 << 10

func closingHeader(how string) http.Header {
	if how == "" {
		return http.Header{}
	}
	return http.Header{"Stream-Closed": {"true"}, "Stream-Closed-By": {how}}
}

// postAlone makes one attempt at a write. For an empty one it asks whether the stream is closed.
func (o Options) postAlone(ctx context.Context, w write) outcome {
	c := call{method: http.MethodGet, name: w.stream, query: url.Values{"offset": {"now"}}}
	if w.changesStream() {
		c = call{method: http.MethodPost, name: w.stream, header: closingHeader(w.closing), body: w.data}
		c.header.Set("Producer-Id", w.writer)
		c.header.Set("Producer-Epoch", "0")
		c.header.Set("Producer-Seq", strconv.Itoa(w.seq))
		// Stream-Seq must rise, so only one of two writers that began together can write.
		if w.seq == 0 {
			c.header.Set("Stream-Seq", "0")
		}
	}
	header, err := o.exchange(ctx, attemptTimeout+time.Duration(len(w.data)/slowestUpload)*time.Second, c)
	return outcome{header.Get("Stream-Closed-By"), err}
}

// createAlone creates a stream without a lease. It fails if the stream has data already.
func (o Options) createAlone(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	header, err := o.exchange(ctx, attemptTimeout, call{method: http.MethodPut, name: name})
	if err != nil || header.Get("Location") != "" { // Only a new stream has a location.
		return err
	}
	used, err := o.hasData(ctx, name)
	if used {
		return wire.Errorf(wire.CodeStreamConflict, "the stream has the data of another writer; give each attempt a stream of its own")
	}
	return err
}

func (o Options) hasData(ctx context.Context, name string) (bool, error) {
	response, err := o.do(ctx, call{method: http.MethodGet, name: name})
	if err != nil {
		return false, err
	}
	defer func() { _ = response.Body.Close() }()
	start := make([]byte, len("[]"))
	if _, err := io.ReadFull(response.Body, start); err != nil {
		return false, temporaryError{err}
	}
	return string(start) != "[]", nil
}

// watch waits for somebody else to close the stream, which a silent writer without a lease would
// not notice. As a reader, it also makes the server close the stream once that is idle.
func (w *Writer) watch() {
	poll := call{method: http.MethodGet, name: w.name, query: url.Values{"offset": {"now"}, "live": {"closed"}}}
	for w.ctx.Err() == nil {
		header, err := w.opts.exchange(w.ctx, pollTimeout, poll)
		if err != nil { // An append finds out whether it matters.
			backoff.Sleep(w.ctx, time.Second)
			continue
		}
		by := header.Get("Stream-Closed-By")
		if by == "" {
			continue
		}
		if closed := errorOfClosing(by); closed != nil {
			w.stop(closed)
		}
		return
	}
}
