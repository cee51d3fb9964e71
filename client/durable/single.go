package durable

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/tidewire/tidewire/wire"
)

// These are the requests of the Durable Streams protocol, which concern one stream each. They carry
// large writes, and all writes to a server that takes no batches.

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
	}
	header, err := o.exchange(ctx, attemptTimeout+time.Duration(len(w.data)/slowestUpload)*time.Second, c)
	return outcome{header.Get("Stream-Closed-By"), err}
}

// createAlone creates a stream without a lease, unless it has data already.
func (o Options) createAlone(ctx context.Context, name string) error {
	if _, err := o.exchange(ctx, attemptTimeout, call{method: http.MethodPut, name: name}); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	response, err := o.do(ctx, call{method: http.MethodGet, name: name})
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }()
	var values []json.RawMessage
	if err := json.NewDecoder(response.Body).Decode(&values); err != nil {
		return temporaryError{err}
	}
	if len(values) > 0 {
		return wire.Errorf(wire.CodeStreamConflict, "the stream has the data of another writer; give each attempt a stream of its own")
	}
	return nil
}
