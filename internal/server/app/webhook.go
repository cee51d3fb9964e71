package app

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/node/webhooks"
)

// timeoutHeader tells the backend for how many milliseconds the server waits for the response to a
// webhook, and thereby that the response may acknowledge a part of the events.
const timeoutHeader = "Tidewire-Timeout"

// Webhook sends webhook events to the backend, and is meant for Options.Webhook of package
// tidewire. It uses none of the queues of questions, so a failing webhook handler delays no
// decision. The error never has the backend's address, which may hold a secret. If the backend
// acknowledges only some of the events, the error is a *tidewire.WebhookProgress.
func (z *Authorizer) Webhook(ctx context.Context, b webhooks.Batch) error {
	if len(b.Events) == 0 {
		return nil
	}
	caller := z.others.caller
	budget := caller.timeout
	if deadline, ok := ctx.Deadline(); ok {
		budget = min(budget, time.Until(deadline))
	}
	header := http.Header{timeoutHeader: {strconv.FormatInt(max(budget.Milliseconds(), 1), 10)}}
	r, err := caller.postToBase(ctx, webhookID(b), b, header)
	if request, ok := errors.AsType[*url.Error](err); ok {
		return request.Err
	}
	if err != nil {
		return err
	}
	err = webhookResult(r.status, r.body, b.Events[len(b.Events)-1].Seq)
	if failure, ok := errors.AsType[*webhooks.ResponseError](err); ok {
		failure.RetryAfter = parseRetryAfter(r.header.Get("Retry-After"))
	}
	return err
}

// maxRetryAfter keeps a mistaken header from stopping the deliveries.
const maxRetryAfter = 5 * time.Minute

// parseRetryAfter returns the wait until a date or for some seconds, or zero for any other text.
func parseRetryAfter(text string) time.Duration {
	seconds, _ := strconv.ParseUint(text, 10, 32) // It saturates.
	wait := time.Duration(seconds) * time.Second
	if at, err := http.ParseTime(text); err == nil {
		wait = max(0, time.Until(at))
	}
	return min(wait, maxRetryAfter)
}

// webhookID names the body of a request. Within an epoch, a number always stands for the same
// event.
func webhookID(b webhooks.Batch) string {
	first, last := b.Events[0], b.Events[len(b.Events)-1]
	id := fmt.Sprintf("evt_%s_%d_%d_%d", b.Epoch, b.Partition, first.Seq, last.Seq)
	if first.Type == webhooks.Test { // All test events have one number, and differ in their time.
		id += fmt.Sprint("_", first.Time.UnixMilli())
	}
	return id
}

// webhookResult interprets the response to a batch whose last event has a number.
func webhookResult(status int, body []byte, last uint64) error {
	var failure error
	switch {
	case status/100 != 2:
		failure = &webhooks.ResponseError{Status: status}
	case bytes.HasPrefix(bytes.TrimSpace(body), []byte("<")): // a login page, or a proxy's
		return &webhooks.ResponseError{Status: status, HTML: true}
	}
	var response struct {
		Seq json.RawMessage `json:"acknowledgedSeq"`
	}
	if json.Unmarshal(body, &response) != nil || response.Seq == nil {
		return failure // The status alone decides.
	}
	seq, err := strconv.ParseUint(strings.Trim(string(response.Seq), `"`), 10, 64)
	switch {
	case err != nil && failure != nil:
		return failure
	case err != nil:
		return fmt.Errorf("the backend's acknowledgedSeq is %.40s; want the seq of the last handled event, as an integer", response.Seq)
	case seq >= last && failure == nil:
		return nil
	}
	return &webhooks.Progress{Seq: seq, Err: failure}
}
