package app

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"github.com/tidewire/tidewire/internal/node/webhooks"
)

// Webhook sends webhook events to the backend, and is meant for Options.Webhook of package
// tidewire. It uses none of the queues of questions, so a failing webhook handler delays no
// decision. The error never has the backend's address, which may hold a secret.
func (z *Authorizer) Webhook(ctx context.Context, b webhooks.Batch) error {
	if len(b.Events) == 0 {
		return nil
	}
	id := fmt.Sprintf("evt_%s_%d_%d_%d", b.Epoch, b.Partition, b.Events[0].Seq, b.Events[len(b.Events)-1].Seq)
	status, body, err := z.others.caller.postToBase(ctx, id, b, http.Header{})
	if request, ok := errors.AsType[*url.Error](err); ok {
		return request.Err
	}
	switch {
	case err != nil:
		return err
	case status/100 != 2:
		return &webhooks.ResponseError{Status: status}
	case bytes.HasPrefix(bytes.TrimSpace(body), []byte("<")): // a login page, or a proxy's
		return &webhooks.ResponseError{Status: status, HTML: true}
	}
	return nil
}
