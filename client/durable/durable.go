// Package durable writes and reads durable streams of JSON values on a Tidewire server.
//
// A backend creates a stream and writes to it, and any permitted reader gets all of its values:
//
//	w, err := durable.Create(ctx, server, "reply.7.a1")
//	err = w.Write("Hello")
//	err = w.Close()
//
//	for value, err := range durable.Read(ctx, server, "reply.7.a1") { … }
//
// With [Options].Lease, the writers of a process share one request every 50 ms, which also tells
// the server that they live. Both sides retry temporary failures on any node, without losing or
// repeating a value. Errors of the server are [*wire.Error]s.
package durable

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/wire"
)

var (
	// ErrStopped means that a client has closed the stream before its writer had finished.
	ErrStopped = errors.New("durable: a client stopped the stream")
	// ErrIncomplete means that the stream's writer has failed or fallen silent.
	ErrIncomplete = errors.New("durable: the stream is incomplete")
)

// errorOfClosing returns nil for a stream that its writer has completed.
func errorOfClosing(by string) error {
	switch by {
	case "", "writer":
		return nil
	case "client":
		return ErrStopped
	}
	return fmt.Errorf("%w: closed by %s", ErrIncomplete, by)
}

// Options say how to reach a server.
type Options struct {
	// URL is the server's address, such as https://example.com. It is required.
	URL string
	// Token returns the credential for a request: a backend key, or for [Read] also a client's
	// token. Nil sends none.
	Token func(ctx context.Context) (string, error)
	// HTTPClient makes the requests, and must have no timeout. Nil means [http.DefaultClient].
	HTTPClient *http.Client
	// Retry is how long temporary failures in a row are retried. Zero means a minute.
	Retry time.Duration
	// Lease gives the writers of [Create] a lease. Such a writer may be silent for any time, but
	// loses its stream if its process stalls for durable_streams.lease. False means that a stream
	// ends after a silence of durable_streams.idle.
	Lease bool
}

// call is a request about a stream.
type call struct {
	method, name string
	query        url.Values
	header       http.Header
	body         []byte
}

// do makes one attempt. The caller closes the body of a response, which is always a success.
func (o Options) do(ctx context.Context, c call) (*http.Response, error) {
	response, err := o.send(ctx, c, "/v1/durable-streams/"+url.PathEscape(c.name))
	if err != nil || response.StatusCode < http.StatusMultipleChoices {
		return response, err
	}
	defer func() { _ = response.Body.Close() }()
	return nil, errorOf(response)
}

// send returns the response of a path, whatever its status.
func (o Options) send(ctx context.Context, c call, path string) (*http.Response, error) {
	address := strings.TrimSuffix(o.URL, "/") + path
	r, err := http.NewRequestWithContext(ctx, c.method, address, bytes.NewReader(c.body))
	if err != nil || r.URL.Host == "" {
		return nil, wire.Errorf(wire.CodeConfigInvalid, "Options.URL is %q, want an address such as https://example.com", o.URL)
	}
	r.URL.RawQuery = c.query.Encode()
	r.Header.Set("Content-Type", "application/json")
	maps.Copy(r.Header, c.header)
	token, err := o.token(ctx)
	if err != nil {
		return nil, err
	}
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	response, err := cmp.Or(o.HTTPClient, http.DefaultClient).Do(r)
	if err != nil {
		return nil, temporaryError{err}
	}
	return response, nil
}

func (o Options) token(ctx context.Context) (string, error) {
	if o.Token == nil {
		return "", nil
	}
	token, err := o.Token(ctx)
	if err != nil {
		return "", temporaryError{fmt.Errorf("durable: token: %w", err)}
	}
	return token, nil
}

// exchange makes one attempt that takes at most a time, and returns the response's headers.
func (o Options) exchange(ctx context.Context, timeout time.Duration, c call) (http.Header, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	response, err := o.do(ctx, c)
	if err != nil {
		return nil, err
	}
	defer func() { _ = response.Body.Close() }()
	if response.Header.Get("Stream-Next-Offset") == "" {
		return nil, fmt.Errorf("durable: what answers at %s is no Tidewire server", o.URL)
	}
	return response.Header, nil
}

// temporaryError is a failure that another attempt may not have.
type temporaryError struct{ error }

func (e temporaryError) Unwrap() error { return e.error }

func errorOf(response *http.Response) error {
	if closed := errorOfClosing(response.Header.Get("Stream-Closed-By")); closed != nil {
		return closed
	}
	var p problem
	if json.NewDecoder(io.LimitReader(response.Body, 64<<10)).Decode(&p) != nil {
		p = problem{}
	}
	p.Status = response.StatusCode
	return p.error()
}

// problem is an error of the server.
type problem struct {
	Status       int
	Code         wire.Code
	Detail       string
	RetryAfterMs int64
}

func (p *problem) error() error {
	err := fmt.Errorf("durable: the response has status %d", p.Status)
	if p.Code != "" {
		err = &wire.Error{Code: p.Code, Message: p.Detail, Retry: time.Duration(p.RetryAfterMs) * time.Millisecond}
	}
	if p.Status >= http.StatusInternalServerError || p.Status == http.StatusTooManyRequests {
		return temporaryError{err}
	}
	return err
}

func hasCode(err error, code wire.Code) bool { return errors.Is(err, &wire.Error{Code: code}) }

var retryDelay = backoff.Backoff{Initial: 100 * time.Millisecond, Max: 2 * time.Second, Jitter: true}

// retry repeats an attempt while it fails temporarily. An attempt that has made progress before it
// failed begins the count anew.
func (o Options) retry(ctx context.Context, attempt func() (progressed bool, err error)) error {
	var since time.Time
	for failures := 1; ; failures++ {
		progressed, err := attempt()
		failure, temporary := errors.AsType[temporaryError](err)
		if !temporary {
			return err
		}
		if progressed || since.IsZero() {
			since = time.Now()
			failures = 1
		}
		if time.Since(since) >= cmp.Or(o.Retry, time.Minute) {
			return failure.error
		}
		if !backoff.Sleep(ctx, max(retryDelay.Delay(failures), wire.AsError(failure.error).Retry)) {
			return context.Cause(ctx)
		}
	}
}
