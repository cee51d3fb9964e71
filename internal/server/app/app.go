// Package app asks the application's own backend over HTTP.
//
// # Signatures
//
// Each request is signed as [Standard Webhooks] describes, for which there are libraries in many
// languages: webhook-signature is HMAC-SHA256 over the id, the time and the body. A backend checks
// it, and refuses what is older than some minutes.
//
// # Failures
//
// Nothing is retried here. A backend that does not respond in time delays only the requests that
// need it. Mutations are not queued; see [Authorizer] for the bounds of its queues.
//
// [Standard Webhooks]: https://www.standardwebhooks.com
package app

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/base/activity"
	"github.com/tidewire/tidewire/internal/base/fault"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/wire"
)

// maxAnswer bounds what is read of an answer. The beginning of a longer one is no JSON.
const maxAnswer = 256 << 10

// Options says how to reach a backend.
type Options struct {
	// URL is the address below which the backend is asked.
	URL string
	// Secret signs requests. One that begins with whsec_ is base64, as those of Standard Webhooks
	// are; any other is taken as it is.
	Secret string
	// PreviousSecret, if set, adds a second signature during a rotation.
	PreviousSecret string
	// Timeout bounds each request. Zero means 5 s.
	Timeout time.Duration
}

// Caller asks one backend. Its methods may be called from any goroutine.
type Caller struct {
	base    *url.URL
	secrets atomic.Pointer[[][]byte]
	limit   int64 // of a response, in bytes
	timeout time.Duration
	client  http.Client
	// bare means that the backend takes questions only without the trailing slash of base.
	bare atomic.Bool
}

// New returns a caller. The error is a [*wire.Error] with CONFIG_INVALID.
func New(o Options) (*Caller, error) {
	refuse := func(format string, args ...any) (*Caller, error) {
		return nil, wire.Errorf(wire.CodeConfigInvalid, format, args...)
	}
	base, err := url.Parse(o.URL)
	if err != nil || base.Scheme != "https" && base.Scheme != "http" || base.Host == "" {
		return refuse("app.url is not the address of a backend: want https://…")
	}
	// "${APP_URL}/tidewire" has two slashes if the variable ends in one, and matches no route.
	base.Path = strings.ReplaceAll(base.Path, "//", "/")
	var secrets [][]byte
	for i, s := range []struct{ key, text string }{{"app.secret", o.Secret}, {"app.previous_secret", o.PreviousSecret}} {
		if i > 0 && s.text == "" {
			continue
		}
		secret := []byte(s.text)
		if text, ok := strings.CutPrefix(s.text, "whsec_"); ok {
			if secret, err = base64.StdEncoding.DecodeString(text); err != nil {
				return refuse("%s begins with whsec_, and the rest is not base64", s.key)
			}
		}
		if len(secret) < 16 {
			return refuse("%s has fewer than 16 bytes", s.key)
		}
		secrets = append(secrets, secret)
	}
	if o.Timeout <= 0 {
		o.Timeout = 5 * time.Second
	}
	c := &Caller{base: base, limit: maxAnswer, timeout: o.Timeout, client: http.Client{
		// A redirect would take the signed request elsewhere.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
	c.secrets.Store(&secrets)
	return c, nil
}

// Close closes connections that are idle.
func (c *Caller) Close() { c.client.CloseIdleConnections() }

// ask sends questions.
func (c *Caller) ask(ctx context.Context, id string, questions any, header http.Header) (status int, answer []byte, err error) {
	r, err := c.postToBase(ctx, id, map[string]any{"ask": questions}, header)
	return r.status, r.body, err
}

// postToBase posts to the backend's address as it is written, because some frameworks redirect a
// path that lacks its trailing slash. Others redirect one that has it, so if nothing is there, the
// other spelling is tried, and kept if it works.
func (c *Caller) postToBase(ctx context.Context, id string, body any, header http.Header) (r reply, err error) {
	spellings := map[bool]*url.URL{false: c.base, true: c.base.JoinPath("")}
	bare := c.bare.Load()
	r, err = c.post(ctx, spellings[bare], id, body, header)
	nothingThere := r.status/100 == 3 || r.status == http.StatusNotFound || r.status == http.StatusMethodNotAllowed
	if !nothingThere || len(c.base.Path) < 2 || !strings.HasSuffix(c.base.Path, "/") {
		return r, err
	}
	other, otherErr := c.post(ctx, spellings[!bare], id, body, header)
	if other.status/100 != 2 {
		return r, err
	}
	c.bare.Store(!bare)
	return other, otherErr
}

// reply is a response of the backend.
type reply struct {
	status int
	header http.Header
	body   []byte
}

// post sends a signed request.
func (c *Caller) post(ctx context.Context, target *url.URL, id string, body any, header http.Header) (r reply, err error) {
	text, err := json.Marshal(body)
	if err != nil {
		return r, err
	}
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	// A backend that took the request and then timed out is up: it is this write that fails.
	var connected atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }})
	defer func() {
		if connected.Load() && errors.Is(err, context.DeadlineExceeded) {
			err = fault.Mark(err)
		}
	}()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, target.String(), bytes.NewReader(text))
	if err != nil {
		return r, err
	}
	at := strconv.FormatInt(time.Now().Unix(), 10)
	req.Header = header
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Accept", "application/json") // Laravel redirects others instead of refusing
	req.Header.Set("Webhook-Id", id)
	req.Header.Set("Webhook-Timestamp", at)
	var signatures []string
	for _, secret := range *c.secrets.Load() {
		signatures = append(signatures, "v1,"+sign(secret, id, at, text))
	}
	req.Header.Set("Webhook-Signature", strings.Join(signatures, " "))
	resp, err := c.client.Do(req)
	if err != nil {
		return r, err
	}
	defer func() { _ = resp.Body.Close() }()
	answer, err := io.ReadAll(io.LimitReader(resp.Body, c.limit))
	return reply{resp.StatusCode, resp.Header, answer}, err
}

func sign(secret []byte, id, at string, body []byte) string {
	mac := hmac.New(sha256.New, secret)
	mac.Write([]byte(id + "." + at + "."))
	mac.Write(body)
	return base64.StdEncoding.EncodeToString(mac.Sum(nil))
}

// Mutation is a mutation that the backend does.
type Mutation struct {
	Caller *Caller
	Path   string
}

// call is what the backend gets.
type call struct {
	Key    string          `json:"key"`
	Name   string          `json:"name"`
	Input  json.RawMessage `json:"input,omitempty"`
	Before json.RawMessage `json:"before,omitempty"`
	Actor  actor           `json:"actor"`
}

type actor struct {
	ID     string         `json:"id,omitempty"`
	Claims map[string]any `json:"claims,omitempty"`
}

// problem is how a backend says no. RFC 9457 has detail; many frameworks have message or error.
type problem struct {
	Reason  string `json:"reason"`
	Code    string `json:"code"`
	Detail  string `json:"detail"`
	Message string `json:"message"`
	Error   string `json:"error"`
}

// Do hands the write to the backend, with its key. That it is done once is the backend's business.
// A status of 2xx means that it is done, and the body is the result if it is JSON. A page of HTML
// is none of the application's: it asks for a login, or a proxy has made it. 4xx refuses the write
// for good, but for those that mean "not now" (408, 425, 429) or that the two do not fit together
// (401, 404, 405).
func (m Mutation) Do(ctx context.Context, c *mutation.Call, _ time.Duration) (mutation.Answer, error) {
	defer activity.From(ctx).Enter(activity.Backend)()
	// The keys of two people may be equal, and a backend may know the key alone.
	whose := sha256.Sum256([]byte(c.Actor.ID))
	key := hex.EncodeToString(whose[:8]) + "/" + c.Key
	id := sha256.Sum256([]byte(key)) // the same for each retry, so that a receiver can deduplicate
	r, err := m.Caller.post(ctx, m.Caller.base.JoinPath(m.Path), "msg_"+hex.EncodeToString(id[:16]), call{key, c.Name, c.Input, c.Before, actor(c.Actor)}, http.Header{"Idempotency-Key": {`"` + key + `"`}})
	if err != nil {
		return mutation.Answer{}, unavailable(err)
	}
	status := r.status
	body := bytes.TrimSpace(r.body)
	switch {
	case status >= 200 && status < 300:
		if bytes.HasPrefix(body, []byte("<")) {
			return mutation.Answer{}, unavailable(fault.Mark(fmt.Errorf("the response to %s is an HTML page", m.Path)))
		}
		if !json.Valid(body) { // to send the write again would change nothing
			body = []byte("null")
		}
		return mutation.Answer{Result: body}, nil
	case status == http.StatusTooManyRequests, status >= http.StatusBadGateway && status <= http.StatusGatewayTimeout:
		return mutation.Answer{}, unavailable(fmt.Errorf("%s responded with %d", m.Path, status))
	case status < 400, status >= 500, status == http.StatusRequestTimeout, status == http.StatusTooEarly, status == http.StatusUnauthorized:
		return mutation.Answer{}, unavailable(fault.Mark(fmt.Errorf("%s responded with %d", m.Path, status)))
	}
	var p problem
	_ = json.Unmarshal(body, &p) // a page of HTML says nothing
	if (status == http.StatusNotFound || status == http.StatusMethodNotAllowed) && p.Reason == "" {
		return mutation.Answer{}, wire.Errorf(wire.CodeMutationUnknown, "the application has nothing at %s (%d)", m.Path, status)
	}
	first := func(texts ...string) string {
		for _, t := range texts {
			if t != "" {
				return t
			}
		}
		return ""
	}
	return mutation.Answer{}, &mutation.Refusal{
		Code: wire.CodeMutationRefused, Reason: first(p.Reason, p.Code), Message: first(p.Detail, p.Message, p.Error, "the application does not do this"),
	}
}

func unavailable(err error) error {
	if errors.Is(err, context.Canceled) {
		return err
	}
	return &wire.Error{Code: wire.CodeAppUnavailable, Message: "the application's backend failed or sent an invalid response", Retry: wire.Spread(2 * wire.RetryLater), Err: err}
}
