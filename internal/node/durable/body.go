package durable

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/tidewire/tidewire/wire"
)

// largeBodyBytes bounds the sum of the large bodies that a node has in memory. A body is large if
// it does not fit into one entry. One that exceeds the bound is handled alone.
const largeBodyBytes = 64 << 20

// bodyLimit bounds a body, and says what to do about a larger one.
type bodyLimit struct {
	bytes int64
	fix   string
}

// requestBody reads the body of one request. It must be released when the data has been stored.
type requestBody struct {
	w        http.ResponseWriter
	r        *http.Request
	budget   *semaphore.Weighted
	patience time.Duration // for room in the budget
	held     int64
}

func (s *Streams) bodyOf(w http.ResponseWriter, r *http.Request) *requestBody {
	return &requestBody{w: w, r: r, budget: s.largeBodies, patience: s.StoreTimeout}
}

func (b *requestBody) release() { b.budget.Release(b.held) }

// read returns the body. A large one first waits for all the room that it may need, so that no two
// requests hold a part and wait for the rest.
func (b *requestBody) read(limit bodyLimit) ([]byte, error) {
	source := http.MaxBytesReader(b.w, b.r.Body, limit.bytes)
	var body bytes.Buffer
	if limit.bytes > maxEntryData { // Only a backend is trusted with the length that it announces.
		body.Grow(int(min(b.r.ContentLength, maxEntryData)) + bytes.MinRead)
	}
	_, err := body.ReadFrom(io.LimitReader(source, maxEntryData+1))
	if err == nil && body.Len() > maxEntryData {
		size := limit.bytes
		if b.r.ContentLength > 0 {
			size = min(size, b.r.ContentLength)
		}
		if err := b.reserve(min(size, largeBodyBytes)); err != nil {
			return nil, err
		}
		if b.r.ContentLength > 0 {
			body.Grow(int(b.held) - body.Len() + bytes.MinRead)
		}
		_, err = body.ReadFrom(source)
	}
	if err != nil {
		return nil, explainBody(err, limit.fix)
	}
	return body.Bytes(), nil
}

func (b *requestBody) reserve(size int64) error {
	ctx, cancel := context.WithTimeout(b.r.Context(), b.patience)
	defer cancel()
	if b.budget.Acquire(ctx, size) != nil {
		return wire.Busy(wire.CodeHistoryUnavailable, "the node is receiving too many large appends")
	}
	b.held = size
	return nil
}
