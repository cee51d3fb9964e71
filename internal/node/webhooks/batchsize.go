package webhooks

import (
	"context"
	"errors"
	"net/http"
	"time"
)

// statusOriginTimeout is Cloudflare's status for a backend that has not responded in time.
const statusOriginTimeout = 524

// batchSize is how many events a partition puts in a request. It is halved after a timeout, and
// doubled when the backend's pace says that twice as many would leave a fifth of the time unused.
// For example, with 80 ms for each event and a timeout of 5 s, it goes from 100 to 50 and stays
// there. The zero value is the largest size.
type batchSize struct {
	reduced int           // zero if the size is batchEvents
	budget  time.Duration // how long the last request that timed out took
}

func (b *batchSize) events() int {
	if b.reduced == 0 {
		return batchEvents
	}
	return b.reduced
}

// timedOut notes that a request with a number of events was given up after a time.
func (b *batchSize) timedOut(events int, took time.Duration) {
	b.reduced = max(events/2, 1)
	b.budget = took
}

// handled notes that the backend has handled a number of events, at least one, in a time.
func (b *batchSize) handled(events int, took time.Duration) {
	doubled := min(2*b.events(), batchEvents)
	expected := took * time.Duration(doubled) / time.Duration(events)
	if expected <= b.budget*4/5 {
		b.reduced = doubled
	}
}

// isTimeout reports whether a request failed because this server, or a proxy in front of the
// backend, has stopped waiting.
func isTimeout(err error) bool {
	if response, ok := errors.AsType[*ResponseError](err); ok {
		return response.Status == http.StatusGatewayTimeout || response.Status == statusOriginTimeout
	}
	return errors.Is(err, context.DeadlineExceeded)
}
