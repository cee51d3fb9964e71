package committed

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/db/outbox"
	"github.com/tidewire/tidewire/internal/node/webhooks"
)

// The partition is never lost, so it has one epoch.
const (
	partition = -3
	epoch     = "committed"
)

// verdict is how a request has ended.
type verdict uint8

const (
	// accepted means that the handler has not failed, though it may have run out of time.
	accepted verdict = iota
	// rejected means that the first event which was not handled may be to blame.
	rejected
	// unreachable means that no event would have fared better.
	unreachable
)

type outcome struct {
	verdict    verdict
	handled    int // how many of the first events
	retryAfter time.Duration
}

// send makes one request, and keeps the lease meanwhile. It holds no connection to the database.
func (s *Service) send(ctx context.Context, table *outbox.Table, sender string, events []outbox.Event) outcome {
	batch := webhooks.Batch{Partition: partition, Epoch: epoch, Events: make([]webhooks.Event, len(events))}
	for i, stored := range events {
		if err := json.Unmarshal([]byte(stored.Body), &batch.Events[i]); err != nil {
			s.warnings.Warn("a stored committed event is damaged", err.Error())
			return outcome{verdict: rejected}
		}
		batch.Events[i].Seq = uint64(stored.Seq)
	}
	var renewing sync.WaitGroup
	defer renewing.Wait()
	request, cancel := context.WithCancel(ctx)
	defer cancel()
	renewing.Go(func() {
		for backoff.Sleep(request, outbox.Lease/3) {
			_ = table.Renew(request, sender) // At worst, another node repeats the request.
		}
	})
	// A timeout has the same error whether the handler or the connection has taken too long.
	var connecting atomic.Bool
	handled, err := s.webhooks.Send(httptrace.WithClientTrace(request, &httptrace.ClientTrace{
		GetConn: func(string) { connecting.Store(true) },
		GotConn: func(httptrace.GotConnInfo) { connecting.Store(false) },
	}), batch)
	if err == nil {
		return outcome{verdict: accepted, handled: handled}
	}
	s.noteFailure(err)
	if connecting.Load() || ctx.Err() != nil || isOutage(err) {
		return outcome{unreachable, handled, webhooks.RetryAfter(err)}
	}
	return outcome{rejected, handled, webhooks.RetryAfter(err)}
}

// eventStatuses can be caused by the content of an event. Other statuses come from a proxy, a wrong
// address or secret, or an overloaded backend.
var eventStatuses = []int{
	http.StatusBadRequest, http.StatusForbidden, http.StatusNotFound, http.StatusConflict, http.StatusGone,
	http.StatusRequestEntityTooLarge, http.StatusUnprocessableEntity, http.StatusInternalServerError,
}

func isOutage(err error) bool {
	if response, ok := errors.AsType[*webhooks.ResponseError](err); ok {
		return !slices.Contains(eventStatuses, response.Status)
	}
	_, network := errors.AsType[*net.OpError](err)
	return network || errors.Is(err, io.EOF)
}
