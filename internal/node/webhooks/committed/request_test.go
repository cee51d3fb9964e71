package committed

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http/httptrace"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/internal/db/outbox"
	"github.com/tidewire/tidewire/internal/node/webhooks"
)

func TestOnlyAFailureOfTheHandlerCountsAgainstAnEvent(t *testing.T) {
	status := func(code int) error { return &webhooks.ResponseError{Status: code} }
	for _, c := range []struct {
		err        error
		connecting bool
		want       outcome
	}{
		{nil, false, outcome{accepted, 2, 0}},
		{&webhooks.Progress{Seq: 1}, false, outcome{accepted, 1, 0}},
		{&webhooks.ResponseError{Status: 429, RetryAfter: time.Second}, false, outcome{unreachable, 0, time.Second}},
		{&webhooks.Progress{Seq: 1, Err: status(500)}, false, outcome{rejected, 1, 0}},
		{errors.New("the function failed"), false, outcome{rejected, 0, 0}},
		{context.DeadlineExceeded, false, outcome{rejected, 0, 0}},
		{context.DeadlineExceeded, true, outcome{unreachable, 0, 0}},
		{&net.OpError{Op: "read", Err: errors.New("reset")}, false, outcome{unreachable, 0, 0}},
		{io.EOF, false, outcome{unreachable, 0, 0}},
		{status(401), false, outcome{unreachable, 0, 0}},
		{status(503), false, outcome{unreachable, 0, 0}},
		{&webhooks.ResponseError{Status: 200, HTML: true}, false, outcome{unreachable, 0, 0}},
	} {
		deliver := func(ctx context.Context, _ webhooks.Batch) error {
			if c.connecting {
				httptrace.ContextClientTrace(ctx).GetConn("backend")
			}
			return c.err
		}
		log := slog.New(slog.DiscardHandler)
		s := New(nil, webhooks.New(webhooks.Config{Deliver: deliver, Timeout: time.Minute, Logger: log}), log)
		synctest.Test(t, func(t *testing.T) { // No time passes, so the lease needs no table.
			if got := s.send(t.Context(), nil, "sender", []outbox.Event{{Seq: 1, Body: "{}"}, {Seq: 2, Body: "{}"}}); got != c.want {
				t.Errorf("the outcome of %v = %v, want %v", c.err, got, c.want)
			}
		})
	}
}
