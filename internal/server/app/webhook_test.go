package app

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/node/webhooks"
)

func TestResponseDecidesWhichEventsAreAcknowledged(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		status int
		body   string
		want   string
	}{
		{204, ``, "all"},
		{200, `OK`, "all"},
		{200, `{"acknowledged":1,"seq":7}`, "all"},
		{200, `[7]`, "all"},
		{200, `{"acknowledgedSeq":9}`, "all"},
		{200, `{"acknowledgedSeq":12}`, "all"},
		{200, `{"acknowledgedSeq":7}`, "up to 7, <nil>"},
		{202, `{"acknowledgedSeq":"7"}`, "up to 7, <nil>"},
		{500, `{"acknowledgedSeq":7}`, "up to 7, the backend responded with status 500"},
		{200, `{"acknowledgedSeq":null}`, "none"},
		{200, `{"acknowledgedSeq":7.5}`, "none"},
		{500, `{"acknowledgedSeq":true}`, "none"},
		{500, ``, "none"},
		{200, `<html>`, "none"},
	} {
		err := webhookResult(c.status, []byte(c.body), 9)
		got := "none"
		if progress, ok := errors.AsType[*webhooks.Progress](err); ok {
			got = fmt.Sprintf("up to %d, %v", progress.Seq, progress.Err)
		} else if err == nil {
			got = "all"
		}
		if got != c.want {
			t.Errorf("%d %s acknowledges %s, want %s", c.status, c.body, got, c.want)
		}
	}
}

// headerRecorder is a backend that keeps the header of the last request.
type headerRecorder struct{ last http.Header }

func (h *headerRecorder) RoundTrip(r *http.Request) (*http.Response, error) {
	h.last = r.Header
	return &http.Response{StatusCode: http.StatusNoContent, Body: http.NoBody}, nil
}

func TestWebhookNamesItsBodyAndItsBudget(t *testing.T) {
	withBackend(t, func(t *testing.T, z *Authorizer, _ *fakeBackend) {
		var backend headerRecorder
		z.others.caller.client.Transport = &backend
		send := func(b webhooks.Batch, patience time.Duration) (id, budget string) {
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			if err := z.Webhook(ctx, b); err != nil {
				t.Fatal(err)
			}
			return backend.last.Get("Webhook-Id"), backend.last.Get("Tidewire-Timeout")
		}
		batch := webhooks.Batch{Partition: 3, Epoch: "e", Events: []webhooks.Event{{Seq: 7}, {Seq: 8}}}
		if id, budget := send(batch, time.Minute); id != "evt_e_3_7_8" || budget != "5000" {
			t.Errorf("id = %s and budget = %s, want evt_e_3_7_8 and 5000", id, budget)
		}
		first, budget := send(webhooks.TestBatch(), time.Second)
		if budget != "1000" {
			t.Errorf("budget = %s with a context of one second", budget)
		}
		time.Sleep(time.Second)
		if second, _ := send(webhooks.TestBatch(), time.Second); first == second {
			t.Errorf("two test events have the id %s", first)
		}
	})
}

// busyBackend responds with its text in Retry-After.
type busyBackend string

func (b busyBackend) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusTooManyRequests, Header: http.Header{"Retry-After": {string(b)}}, Body: http.NoBody}, nil
}

func TestWebhookReportsRetryAfter(t *testing.T) {
	withBackend(t, func(t *testing.T, z *Authorizer, _ *fakeBackend) {
		in := func(d time.Duration) string { return time.Now().Add(d).UTC().Format(http.TimeFormat) }
		for header, want := range map[string]time.Duration{
			"5": 5 * time.Second, in(time.Minute): time.Minute, "99999999999999999999": maxRetryAfter,
			"": 0, "-1": 0, "soon": 0, in(-time.Minute): 0,
		} {
			z.others.caller.client.Transport = busyBackend(header)
			if got := webhooks.RetryAfter(z.Webhook(t.Context(), webhooks.TestBatch())); got != want {
				t.Errorf("Retry-After %q gives %v, want %v", header, got, want)
			}
		}
	})
}
