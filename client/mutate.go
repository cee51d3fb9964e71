package client

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/base/fault"
	"github.com/tidewire/tidewire/internal/base/nested"
	"github.com/tidewire/tidewire/wire"
)

// Refused is a final no to a write, which has left nothing behind unless the code is
// [CodeMutationStalled] or MUTATION_EXPIRED.
type Refused struct {
	// Code is the kind of refusal, such as MUTATION_REFUSED.
	Code wire.Code `json:"code"`
	// Reason is the application's own word, if it gave one.
	Reason string `json:"reason,omitempty"`
	// Message is for people.
	Message string `json:"message"`
	// Details is nil if the server gave none.
	Details *RefusalDetails `json:"details,omitempty"`
}

// RefusalDetails says what a rejected write collided with.
type RefusalDetails struct {
	// Columns are those of a violated constraint.
	Columns []string `json:"columns,omitempty"`
	// Row is the current row after a CONFLICT. An outbox keeps only the columns of [Write.Before].
	Row json.RawMessage `json:"row,omitempty"`
	// Step is the rejected step of a mutation with steps, and Item the rejected item in its list.
	// Both count from 0.
	Step *int `json:"step,omitempty"`
	Item *int `json:"item,omitempty"`
	// Fields are the invalid fields of a declared input.
	Fields []FieldError `json:"fields,omitempty"`
}

// FieldError says why one field of an input is invalid.
type FieldError struct {
	Name    string `json:"name"`    // such as "title" or "lines.2.qty"
	Rule    string `json:"rule"`    // the key of the declaration that failed, or "required"
	Message string `json:"message"` // for people; it continues the field's label
}

// Is makes a stalled write match [ErrUncertain].
func (r *Refused) Is(target error) bool {
	return target == ErrUncertain && r.Code == CodeMutationStalled
}

func (r *Refused) Error() string {
	if r.Reason != "" {
		return fmt.Sprintf("client: the write was rejected: %s (%s): %s", r.Code, r.Reason, r.Message)
	}
	return fmt.Sprintf("client: the write was rejected: %s: %s", r.Code, r.Message)
}

// MutateOptions are the optional parts of [Client.Mutate].
type MutateOptions struct {
	// Key identifies the write: the same key is done once, also by another process. It has up to
	// 128 visible ASCII characters without quotes and commas. Empty means a new one.
	Key string
	// Before holds the column values that the edit is based on, as anything that encodes to a JSON
	// object. A server-wins update fails with CONFLICT if they have changed. Nil compares nothing.
	Before any
	// Unordered lets the write run concurrently with the client's other writes.
	Unordered bool
}

// Applied is the response to a write.
type Applied struct {
	// Key is the idempotency key. It is also set with an error, for retrying an uncertain write.
	Key string `json:"-"`
	// Result is what a function returned, or the RETURNING rows of SQL.
	Result json.RawMessage `json:"result"`
	// Row is the row that a declared insert created.
	Row json.RawMessage `json:"row"`
	// Records are those that a declared write changed.
	Records []Record `json:"records"`
}

// Record is a changed row of an entity. Row is null after a delete, and missing after a retry.
type Record struct {
	Of  string          `json:"of"`
	ID  json.RawMessage `json:"id"`
	Row json.RawMessage `json:"row"`
}

// Mutate asks the server for a mutation, and returns its result as JSON. It needs no connection and
// no Run. It sends the write again, with the same key, until there is an answer, ctx ends or Token
// returns [ErrNoToken]. Then the error wraps [ErrUncertain] if the write may have been done. The
// error is a [*Refused] for a final no, or after the write itself has failed for two minutes.
// Concurrent calls run one at a time, in the order in which they were made. A call from a callback
// of a running one (Token, the HTTP transport, the logger, a mutation's handler in an embedded
// node) does not wait if it passes on the callback's context. With any other context, a call that
// the running one waits for needs [MutateOptions].Unordered.
func (c *Client) Mutate(ctx context.Context, name string, input any, o MutateOptions) (json.RawMessage, error) {
	a, err := c.Apply(ctx, name, input, o)
	return a.Result, err
}

// Apply is [Client.Mutate] with the whole response, such as the row that an insert created.
func (c *Client) Apply(ctx context.Context, name string, input any, o MutateOptions) (Applied, error) {
	a := Applied{Key: cmp.Or(o.Key, randomHex(16))}
	w, err := c.newWrite(name, input, o.Before)
	if err != nil {
		return a, err
	}
	if !o.Unordered && ctx.Value(nestedKey{c}) == nil && !nested.Is(ctx) {
		select {
		case c.turn <- struct{}{}:
			defer func() { <-c.turn }()
			ctx = c.nested(ctx)
		case <-ctx.Done():
		}
	}
	if ctx.Err() != nil {
		return a, fmt.Errorf("client: %s was not applied: %w", name, ctx.Err())
	}
	w.Key, w.Sent = a.Key, c.wall()
	a, err = c.deliver(ctx, w)
	a.Key = w.Key
	return a, err
}

type nestedKey struct{ c *Client }

// nested marks the context of callbacks that an ordered write may be waiting for. A write that is
// made with it skips the queue, where it would deadlock.
func (c *Client) nested(ctx context.Context) context.Context {
	return context.WithValue(ctx, nestedKey{c}, true)
}

func (c *Client) newWrite(name string, input, before any) (w Write, err error) {
	w = Write{Name: name, At: c.wall(), Author: c.currentLogin().complete(Author{})}
	if w.Input, err = json.Marshal(input); err == nil && before != nil {
		w.Before, err = json.Marshal(before)
	}
	if err != nil {
		return w, fmt.Errorf("client: the input of %s: %w", name, err)
	}
	return w, nil
}

// deliver sends a write until it has an outcome.
func (c *Client) deliver(ctx context.Context, w Write) (Applied, error) {
	var faulty faults
	var earlier error
	silences := 0
	begun := false
	for failures := 1; ; failures++ {
		out, err := c.send(ctx, []Write{w}, waitAfter(silences))
		if errors.Is(err, errSilent) {
			silences++
		}
		if err == nil {
			switch err = out[0].later; {
			case out[0].refused != nil && begun:
				return Applied{}, out[0].refused.afterAttempt()
			case out[0].refused != nil:
				return Applied{}, out[0].refused
			case err == nil:
				return out[0].applied, nil
			}
		}
		w.Author = c.currentLogin().complete(w.Author)
		if final := c.giveUp(&faulty, w, err); final != nil {
			return Applied{}, final
		}
		c.sayWaiting(ctx, failures, err)
		begun = begun || mayBeDone(err)
		if !errors.Is(err, ErrNoToken) {
			if ctx.Err() != nil { // the attempt was cut short, so its error does not name the outage
				err = withEarlier(err, earlier)
			} else if backoff.Sleep(ctx, c.pause(err, failures, faulty)) {
				if earlier == nil || !errors.Is(err, errSilent) { // Silence names no cause either.
					earlier = err
				}
				continue
			}
			err = fmt.Errorf("%w: %w", ctx.Err(), err)
		}
		if begun {
			return Applied{}, fmt.Errorf("%w: %w", ErrUncertain, err)
		}
		return Applied{}, fmt.Errorf("client: %s was not applied: %w", w.Name, err)
	}
}

// withEarlier adds the failure that caused a retry, if any, to the error of that retry.
func withEarlier(err, earlier error) error {
	if earlier == nil {
		return err
	}
	return fmt.Errorf("%w (earlier attempt: %w)", err, earlier)
}

// errUnsent means that there is no token or no connection to send a write with.
var errUnsent = errors.New("client: not sent")

func unsent(err error) error { return fmt.Errorf("%w: %w", errUnsent, err) }

// mayBeDone reports whether a write may have been done that got an error and no refusal.
func mayBeDone(err error) bool {
	e, answered := errors.AsType[*wire.Error](err)
	return !errors.Is(err, errUnsent) &&
		(!answered || slices.Contains([]wire.Code{wire.CodeTimeout, wire.CodeDatabaseUnavailable, wire.CodeAppUnavailable, wire.CodeInternal}, e.Code))
}

// sayWaiting logs why writes wait. The third time in a row somebody may have to care, if the server
// has not asked for the delay: a name may be mistyped, or a token have expired.
func (c *Client) sayWaiting(ctx context.Context, failures int, err error) {
	level := slog.LevelDebug
	if e, ok := errors.AsType[*wire.Error](err); failures == 3 && (!ok || e.Retry == 0) {
		level = slog.LevelWarn
	}
	c.log.Log(ctx, level, "writes wait", "error", err)
}

// written is what became of one write: a result, a final no, or a reason why not now.
type written struct {
	applied Applied
	refused *Refused
	whole   bool // the refusal is that of the request
	later   error
}

// refusal is an error of the server.
type refusal struct {
	Code         wire.Code    `json:"code"`
	Detail       string       `json:"detail"`
	Reason       string       `json:"reason"`
	Status       int          `json:"status"`
	RetryAfterMs int64        `json:"retryAfterMs"`
	Columns      []string     `json:"columns"`
	Record       Record       `json:"record"`
	Fields       []FieldError `json:"fields"`
	Step         *int         `json:"step"`
	Item         *int         `json:"item"`
}

// decide tells a final no from what may be possible later.
func (r *refusal) decide() written {
	// A wrong URL or proxy says nothing about the write, which must not be lost.
	if r.Code == wire.CodeNotFound || r.Code == wire.CodeMethodNotAllowed {
		r.Code = wire.CodeMutationUnknown
	}
	if r.Status >= 500 || r.Status == http.StatusUnauthorized || r.Status == http.StatusTooManyRequests || r.Code == wire.CodeMutationUnknown {
		var err error = &wire.Error{Code: r.Code, Message: r.Detail, Retry: millis(r.RetryAfterMs)}
		if r.Reason == "WRITE_FAULT" || r.Code == wire.CodeInternal || r.Code == wire.CodeTimeout {
			err = fault.Mark(err)
		}
		return written{later: err}
	}
	refused := &Refused{Code: r.Code, Reason: r.Reason, Message: r.Detail}
	if r.Columns != nil || r.Record.Row != nil || r.Step != nil || r.Fields != nil {
		refused.Details = &RefusalDetails{Columns: r.Columns, Row: r.Record.Row, Step: r.Step, Item: r.Item, Fields: r.Fields}
	}
	return written{refused: refused}
}

// batchAnswer is the response to a request.
type batchAnswer struct {
	Author  Author `json:"author"`
	Results []struct {
		Applied
		Error *refusal `json:"error"`
	} `json:"results"`
}

// send sends writes in one request, and returns what became of them. There may be fewer outcomes
// than writes, and there is at least one. The error is why there is no answer. The writes have
// one author. The server has the time wait to respond.
func (c *Client) send(ctx context.Context, writes []Write, wait time.Duration) ([]written, error) {
	type request struct {
		Key       string          `json:"key"`
		Name      string          `json:"name"`
		Input     json.RawMessage `json:"input"`
		Before    json.RawMessage `json:"before,omitempty"`
		SentAgoMs int64           `json:"sentAgoMs,omitempty"`
	}
	body := struct {
		Mutations []request `json:"mutations"`
	}{[]request{}}
	var author Author
	for _, w := range writes {
		author = w.Author
		r := request{Key: w.Key, Name: w.Name, Input: w.Input, Before: w.Before}
		if !w.Sent.IsZero() {
			r.SentAgoMs = max(0, c.wall().Sub(w.Sent).Milliseconds())
		}
		body.Mutations = append(body.Mutations, r)
	}
	text, err := json.Marshal(body)
	if err != nil {
		return nil, fmt.Errorf("client: %w", err)
	}
	answer, err := c.post(ctx, author, text, wait)
	if err != nil {
		var refused *Refused
		if errors.As(err, &refused) && len(writes) > 0 {
			if refused.Code == wire.CodeIdentityChanged {
				return slices.Repeat([]written{{refused: refused}}, len(writes)), nil
			}
			return []written{{refused: refused, whole: true}}, nil
		}
		return nil, err
	}
	if n := len(answer.Results); n == 0 && len(writes) > 0 || n > len(writes) {
		return nil, fmt.Errorf("client: %d results for %d writes", n, len(writes))
	}
	out := make([]written, len(answer.Results))
	for i, r := range answer.Results {
		if out[i].applied = r.Applied; r.Error != nil {
			out[i] = r.Error.decide()
		}
	}
	return out, nil
}

// post posts mutations, with another token if the first is refused.
func (c *Client) post(ctx context.Context, author Author, body []byte, wait time.Duration) (answer batchAnswer, err error) {
	ctx, cancel := context.WithTimeout(ctx, writeWait)
	defer cancel()
	for refused := ""; ; {
		header, end, ok := c.writeCredential(ctx, refused)
		if !ok {
			return answer, unsent(end.err)
		}
		if err = c.checkAuthor(ctx, header, author, wait); err == nil {
			answer, err = c.request(ctx, header, author.Identity, body, wait)
		}
		if e, ok := errors.AsType[*Refused](err); ok && e.Code == wire.CodeIdentityChanged {
			_, _ = c.request(ctx, header, "", []byte(noWrites), wait) // learns the identity for new writes
		}
		if !errors.Is(err, errUnauthorized) || refused != "" || c.opts.Token == nil {
			return answer, err
		}
		refused = header.Get("Authorization")
	}
}

const noWrites = `{"mutations":[]}`

var errUnauthorized = errors.New("client: the credential was rejected")

// request makes one HTTP request.
func (c *Client) request(ctx context.Context, header http.Header, identity string, body []byte, wait time.Duration) (answer batchAnswer, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, wait, errSilent)
	defer cancel()
	defer func() {
		// Not every transport returns the cause.
		if errors.Is(err, context.DeadlineExceeded) && context.Cause(ctx) == errSilent && !errors.Is(err, errSilent) {
			err = fmt.Errorf("%w: %w", errSilent, err)
		}
	}()
	address := c.mutationsURL()
	if identity != "" {
		address += "?identity=" + url.QueryEscape(identity)
	}
	var asked, connected atomic.Bool
	trace := &httptrace.ClientTrace{GetConn: func(string) { asked.Store(true) }, GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}
	req, err := http.NewRequestWithContext(httptrace.WithClientTrace(ctx, trace), http.MethodPost, address, bytes.NewReader(body))
	if err != nil {
		return answer, fmt.Errorf("client: %w", err)
	}
	req.Header = header.Clone()
	req.Header.Set("Content-Type", "application/json")
	resp, err := c.opts.HTTPClient.Do(req)
	switch {
	case err != nil && asked.Load() && !connected.Load():
		return answer, unsent(err)
	case errors.Is(err, context.DeadlineExceeded):
		return answer, fault.Mark(fmt.Errorf("client: %w", err))
	case err != nil:
		return answer, fmt.Errorf("client: %w", err)
	}
	most := max(c.opts.MaxMessageBytes, largestAnswer)
	text, err := io.ReadAll(io.LimitReader(resp.Body, most+1))
	_ = resp.Body.Close()
	switch {
	case err != nil:
		return answer, fmt.Errorf("client: %w", err)
	case int64(len(text)) > most:
		return answer, fault.Mark(errLargeAnswer)
	case resp.StatusCode == http.StatusUnauthorized:
		return answer, fmt.Errorf("%w: %w", errUnauthorized, problemOf(resp.StatusCode, text))
	case resp.StatusCode != http.StatusOK:
		return answer, problemOf(resp.StatusCode, text)
	}
	if err := json.Unmarshal(text, &answer); err != nil {
		return answer, fault.Mark(fmt.Errorf("client: invalid response: %w", err))
	}
	c.mu.Lock()
	c.login.confirm(header.Get("Authorization"), answer.Author.Actor, answer.Author.Identity)
	c.mu.Unlock()
	return answer, nil
}

// problemOf returns the error of a response, which may be a proxy's.
func problemOf(status int, body []byte) error {
	problem := refusal{Status: status}
	if json.Unmarshal(body, &problem) != nil || problem.Code == "" {
		err := fmt.Errorf("client: status %d", status)
		if status == http.StatusUnauthorized || status == http.StatusTooManyRequests || status >= http.StatusBadGateway {
			return err
		}
		return fault.Mark(err)
	}
	out := problem.decide()
	if out.refused != nil {
		return out.refused
	}
	return out.later
}

// largestAnswer is enough for the answer to one write, of which the result has up to 256 KiB. The
// answers to several may be larger: then fewer are asked for.
const largestAnswer = 1 << 20

// errTogether means that a request with several writes was refused. Alone each has its own answer.
var errTogether = errors.New("client: a batch of writes was rejected")

var errLargeAnswer = errors.New("client: the response is larger than MaxMessageBytes")

// writeWait bounds one attempt. The server gives up its work earlier.
const writeWait = 45 * time.Second

// errSilent means that a request was given up before writeWait.
var errSilent = fmt.Errorf("no response in time: %w", context.DeadlineExceeded)

// waitAfter returns the time for a write's next request, after some have ended with errSilent. The
// first three get 10 s, because each may meet a frozen node. The time then doubles, so that a slow
// write still ends.
func waitAfter(silences int) time.Duration { return 10 * time.Second << max(silences-2, 0) }

// writeCredential returns the headers of a request: with the token that the connection uses, or
// with a new one if there is none or it was refused.
func (c *Client) writeCredential(ctx context.Context, refused string) (http.Header, ending, bool) {
	if token := c.usedToken(); token != "" && refused == "" {
		header := c.opts.Header.Clone()
		if header == nil {
			header = http.Header{}
		}
		header.Set("Authorization", "Bearer "+token)
		return header, ending{}, true
	}
	return c.credential(ctx, refused)
}

// mutationsURL is beside the address of the socket.
func (c *Client) mutationsURL() string {
	address, _, _ := strings.Cut(c.url, "?")
	return "http" + strings.TrimPrefix(address[:strings.LastIndexByte(address, '/')+1], "ws") + "mutations"
}
