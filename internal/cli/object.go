package cli

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/wire"
)

const (
	objectTimeout = 30 * time.Second
	// objectGrace is how much later than the end of its time a command may end, if the server does
	// not answer.
	objectGrace = 5 * time.Second
	// objectPoll is how long one poll waits. Proxies end requests that take much longer.
	objectPoll = 25 * time.Second
	// objectSilence is the time without a heartbeat after which a stream counts as lost.
	objectSilence = time.Minute
	// maxEventBytes bounds a line of a stream. A text has up to 64 KiB, and JSON may write each
	// byte as six.
	maxEventBytes = 1 << 20
)

type objectCmd struct {
	Publish objectPublishCmd `cmd:"" help:"Publish a message to an object's channel."`
	Wait    objectWaitCmd    `cmd:"" help:"Wait for messages on an object's channel and print them as JSON lines."`
	Count   objectCountCmd   `cmd:"" help:"Print the subscriber count of an object's channel."`
	Close   objectCloseCmd   `cmd:"" help:"Close a channel of an object."`
	Append  objectAppendCmd  `cmd:"" help:"Append an entry to an object's log."`
	Follow  objectFollowCmd  `cmd:"" help:"Tail an object's log as JSON lines."`
	Trim    objectTrimCmd    `cmd:"" help:"Remove the oldest entries of the log of an object."`
}

// objectRemote has the flags with which these commands reach an object.
type objectRemote struct {
	remote

	Key    string `help:"Backend key, used instead of the token. Set TIDEWIRE_KEY to keep it out of the process list." placeholder:"KEY"`
	Object string `arg:"" help:"The object's id."`

	http   *http.Client
	at     *url.URL
	log    *slog.Logger
	missed time.Time // since when the server owes an answer; zero: the last request has succeeded
}

func (o *objectRemote) open(p *program) error {
	if err := o.resolveWithKey(p, &o.Key); err != nil {
		return err
	}
	u, err := o.base()
	if err != nil {
		return err
	}
	o.at = u.JoinPath("v1", "objects", url.PathEscape(o.Object))
	level := slog.LevelInfo
	if o.Quiet {
		level = slog.LevelError
	}
	o.log = slog.New(slog.NewTextHandler(p.stderr, &slog.HandlerOptions{Level: level}))
	o.http, err = o.httpClient()
	return err
}

// send sends a request. Any answer but a success is an error, which is a [wire.Error] if the server
// sent a problem document.
func (o *objectRemote) send(ctx context.Context, method, path string, query url.Values, header http.Header, body any) (*http.Response, error) {
	u := *o.at.JoinPath(path)
	u.RawQuery = query.Encode()
	var data []byte
	if body != nil {
		var err error
		data, err = wire.Marshal(body)
		if err != nil {
			return nil, err
		}
	}
	r, err := http.NewRequestWithContext(ctx, method, u.String(), bytes.NewReader(data))
	if err != nil {
		return nil, &usageError{err}
	}
	for name, values := range header {
		r.Header[name] = values
	}
	if body != nil {
		r.Header.Set("Content-Type", "application/json")
	}
	if credential := o.Key + o.Token; credential != "" {
		r.Header.Set("Authorization", "Bearer "+credential)
	}
	resp, err := o.http.Do(r)
	if err != nil {
		return nil, &lostError{err}
	}
	if resp.StatusCode/100 == 2 {
		o.missed = time.Time{}
		return resp, nil
	}
	defer func() { _ = resp.Body.Close() }()
	return nil, problem(resp)
}

// allowance returns how long a request may take that begins now and that the server answers at
// once: what is left of --retry-for, but at least a second.
func (o *objectRemote) allowance() time.Duration {
	if o.missed.IsZero() {
		o.missed = time.Now()
	}
	if o.RetryFor == 0 {
		return objectTimeout
	}
	return min(objectTimeout, max(time.Second, o.RetryFor-time.Since(o.missed)))
}

// call sends a request and decodes the answer into v. An answer without a body (204) leaves v as it
// is.
func (o *objectRemote) call(ctx context.Context, method, path string, query url.Values, header http.Header, body, v any) error {
	resp, err := o.send(ctx, method, path, query, header, body)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode == http.StatusNoContent {
		return nil
	}
	if err := json.NewDecoder(resp.Body).Decode(v); err != nil {
		return &lostError{fmt.Errorf("invalid response: %w", err)}
	}
	return nil
}

// print makes one request and prints its answer.
func (o *objectRemote) print(ctx context.Context, p *program, method, path string, query url.Values, header http.Header, body any) error {
	if err := o.open(p); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, o.allowance())
	defer cancel()
	var answer json.RawMessage
	if err := o.call(ctx, method, path, query, header, body, &answer); err != nil {
		return err
	}
	return printLine(p, answer)
}

// again waits before another attempt, after the given number of failures in a row. It returns err
// if another attempt would not help, or if the server was missed for too long.
func (o *objectRemote) again(ctx context.Context, failures int, err error) error {
	var lost *lostError
	var refused *wire.Error
	wait := (backoff.Backoff{Jitter: true}).Delay(failures)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case errors.As(err, &refused) && refused.Retry > 0:
		wait = refused.Retry
	case !errors.As(err, &lost):
		return err
	}
	if o.missed.IsZero() {
		o.missed = time.Now()
	}
	if o.RetryFor > 0 && time.Since(o.missed)+wait > o.RetryFor {
		return fmt.Errorf("no server for %v: %w", o.RetryFor, err)
	}
	o.log.Warn("not connected", "error", err, "retry", wait)
	if !backoff.Sleep(ctx, wait) {
		return ctx.Err()
	}
	return nil
}

// channelPath returns the path of a channel of the object.
func channelPath(channel, rest string) string { return "channels/" + url.PathEscape(channel) + rest }

type textBody struct {
	Text string `json:"text"`
}

type objectPublishCmd struct {
	objectRemote

	Channel string `arg:"" help:"The channel."`
	Text    string `arg:"" help:"The text."`
}

// Run publishes a text and prints how many subscriptions received it.
func (c *objectPublishCmd) Run(ctx context.Context, p *program) error {
	return c.print(ctx, p, http.MethodPost, channelPath(c.Channel, "/messages"), nil, nil, textBody{c.Text})
}

type objectCountCmd struct {
	objectRemote

	Channel string `arg:"" help:"The channel."`
}

// Run prints the number of subscriptions.
func (c *objectCountCmd) Run(ctx context.Context, p *program) error {
	return c.print(ctx, p, http.MethodGet, channelPath(c.Channel, ""), nil, nil, nil)
}

type objectCloseCmd struct {
	objectRemote

	Channel string `arg:"" help:"The channel."`
	Reason  string `help:"The reason that subscribers get." placeholder:"TEXT"`
}

// Run closes the channel and prints how many subscriptions it had.
func (c *objectCloseCmd) Run(ctx context.Context, p *program) error {
	query := url.Values{}
	if c.Reason != "" {
		query.Set("reason", c.Reason)
	}
	return c.print(ctx, p, http.MethodDelete, channelPath(c.Channel, ""), query, nil, nil)
}

type objectAppendCmd struct {
	objectRemote

	Text           string `arg:"" help:"The text."`
	IdempotencyKey string `help:"Deduplicate retries with this key for two minutes." placeholder:"TEXT"`
}

// Run appends a text and prints its seq.
func (c *objectAppendCmd) Run(ctx context.Context, p *program) error {
	header := http.Header{}
	if c.IdempotencyKey != "" {
		header.Set("Idempotency-Key", c.IdempotencyKey)
	}
	return c.print(ctx, p, http.MethodPost, "log", nil, header, textBody{c.Text})
}

type objectTrimCmd struct {
	objectRemote

	Keep *int `required:"" help:"Entries to keep. Zero resets the log and starts a new epoch." placeholder:"N"`
}

// Run trims the log and prints its new head.
func (c *objectTrimCmd) Run(ctx context.Context, p *program) error {
	if *c.Keep < 0 {
		return &usageError{errors.New("--keep is at least 0")}
	}
	return c.print(ctx, p, http.MethodDelete, "log", url.Values{"keep": {strconv.Itoa(*c.Keep)}}, nil, nil)
}

type objectWaitCmd struct {
	objectRemote

	Channel string        `arg:"" help:"The channel."`
	Timeout time.Duration `help:"Exit after this long without a message; at most 15m." default:"30s"`
	Count   int           `short:"n" help:"Exit after this many messages." default:"1" placeholder:"N"`
}

// waitLine is what wait prints.
type waitLine struct {
	Status string  `json:"status"` // message, timeout, resubscribed or ended
	Text   *string `json:"text,omitempty"`
	Reason *string `json:"reason,omitempty"`
}

// subscriptionOver is the reason that the server gives when a subscription has expired although the
// channel is open.
const subscriptionOver = "subscription cancelled"

// Run subscribes and prints texts until the count, the time-out or the end of the channel. It
// repeats a failed poll, so no text is lost. If the server was restarted and no longer knows the
// subscription, Run subscribes again and prints a line about it.
func (c *objectWaitCmd) Run(ctx context.Context, p *program) error {
	if c.Timeout < 0 || c.Timeout > 15*time.Minute || c.Count < 1 {
		return &usageError{errors.New("--timeout is 0 to 15m, and --count at least 1")}
	}
	if err := c.open(p); err != nil {
		return err
	}
	deadline := time.Now().Add(c.Timeout)
	path, err := c.subscribe(ctx, deadline)
	for failures := 1; err != nil; failures++ {
		if !time.Now().Before(deadline) {
			return stoppedOr(ctx, err)
		}
		if err := c.again(ctx, failures, err); err != nil {
			return stoppedOr(ctx, err)
		}
		path, err = c.subscribe(ctx, deadline)
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), objectGrace)
		defer cancel()
		// the subscription would also expire by itself
		_ = c.call(ctx, http.MethodDelete, path, nil, nil, nil, nil)
	}()
	seen, after, failures := 0, 0, 0
	for {
		wait := max(0, min(time.Until(deadline), objectPoll))
		query := url.Values{"after": {strconv.Itoa(after)}, "wait": {strconv.FormatInt(wait.Milliseconds(), 10)}}
		var a struct {
			Status   string     `json:"status"`
			Messages []textBody `json:"messages"`
			Reason   *string    `json:"reason"`
		}
		err := c.poll(ctx, path, wait, query, &a)
		if errors.Is(err, &wire.Error{Code: wire.CodeHandleUnknown}) || a.Reason != nil && *a.Reason == subscriptionOver {
			var again string
			if again, err = c.subscribe(ctx, deadline); err == nil {
				path, after, a.Status = again, 0, "resubscribed"
				missing := "the server had ended the subscription; messages may be missing"
				a.Reason = &missing
			}
		}
		if err != nil {
			if !time.Now().Before(deadline) { // the server may never come back
				return stoppedOr(ctx, err)
			}
			failures++
			if err := c.again(ctx, failures, err); err != nil {
				return stoppedOr(ctx, err)
			}
			continue
		}
		failures = 0
		for _, m := range a.Messages {
			if err := printLine(p, waitLine{Status: "message", Text: &m.Text}); err != nil {
				return err
			}
			after++
			if seen++; seen == c.Count {
				return nil
			}
			deadline = time.Now().Add(c.Timeout)
		}
		switch {
		case a.Status == "ended":
			return printLine(p, waitLine{Status: "ended", Reason: a.Reason})
		case a.Status == "resubscribed":
			if err := printLine(p, waitLine{Status: a.Status, Reason: a.Reason}); err != nil {
				return err
			}
		case a.Status == "" && wait == 0:
			return printLine(p, waitLine{Status: "timeout"})
		}
	}
}

// subscribe subscribes and returns the path of the subscription.
func (c *objectWaitCmd) subscribe(ctx context.Context, deadline time.Time) (path string, err error) {
	ctx, cancel := context.WithTimeout(ctx, min(c.allowance(), max(objectGrace, time.Until(deadline))))
	defer cancel()
	var sub struct {
		Subscription string `json:"subscription"`
	}
	err = c.call(ctx, http.MethodPost, channelPath(c.Channel, "/subscriptions"), nil, nil, nil, &sub)
	return "subscriptions/" + url.PathEscape(sub.Subscription), err
}

func (c *objectWaitCmd) poll(ctx context.Context, path string, wait time.Duration, query url.Values, v any) error {
	ctx, cancel := context.WithTimeout(ctx, wait+objectGrace)
	defer cancel()
	return c.call(ctx, http.MethodGet, path, query, nil, nil, v)
}

// stoppedOr returns err, or nil if the program was told to stop.
func stoppedOr(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return nil
	}
	return err
}

type objectFollowCmd struct {
	objectRemote

	After uint64 `help:"Start after this sequence number." placeholder:"SEQ"`
	Epoch string `help:"The epoch of --after." placeholder:"EPOCH"`
	Count int    `short:"n" help:"Exit after this many entries." placeholder:"N"`
}

// follower is the state of follow, which outlives each stream.
type follower struct {
	last string // the id of the last event
	seen int
	more bool // an event has come since the last attempt
}

var errFollowed = errors.New("the count is reached")

// Run prints entries until ctx ends or the count is reached. When a stream ends, it begins another
// one behind the last entry.
func (c *objectFollowCmd) Run(ctx context.Context, p *program) error {
	if err := c.open(p); err != nil {
		return err
	}
	f := &follower{}
	if c.After > 0 {
		f.last = strconv.FormatUint(c.After, 10)
		if c.Epoch != "" {
			f.last += "-" + c.Epoch
		}
	}
	for failures := 0; ; {
		began := time.Now()
		err := c.follow(ctx, p, f)
		if err == nil && time.Since(began) < time.Second && !f.more {
			err = &lostError{errors.New("the stream ended at once")}
		}
		switch {
		case errors.Is(err, errFollowed), ctx.Err() != nil:
			return nil
		case f.more || err == nil: // the server ends each stream after some time
			failures, f.more = 0, false
		}
		if err != nil {
			failures++
			if err := c.again(ctx, failures, err); err != nil {
				return stoppedOr(ctx, err)
			}
		}
	}
}

// follow prints one stream. Nil means that the server has ended it.
func (c *objectFollowCmd) follow(ctx context.Context, p *program, f *follower) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	silence := time.AfterFunc(c.allowance(), cancel)
	defer silence.Stop()
	header := http.Header{"Accept": {"text/event-stream"}}
	if f.last != "" {
		header.Set("Last-Event-ID", f.last)
	}
	resp, err := c.send(ctx, http.MethodGet, "log", nil, header, nil)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	silence.Reset(objectSilence)
	lines := bufio.NewScanner(resp.Body)
	lines.Buffer(nil, maxEventBytes)
	var id, event, data string
	for lines.Scan() {
		silence.Reset(objectSilence)
		name, value, _ := strings.Cut(lines.Text(), ":")
		value = strings.TrimPrefix(value, " ")
		switch name {
		case "id":
			id = value
		case "event":
			event = value
		case "data":
			data = value
		}
		if lines.Text() != "" || data == "" {
			continue
		}
		if err := c.printEvent(p, event, data); err != nil {
			return err
		}
		f.last, f.more = id, true
		if event == "" {
			f.seen++
		}
		if c.Count > 0 && f.seen >= c.Count {
			return errFollowed
		}
		event, data = "", ""
	}
	if err := lines.Err(); err != nil {
		return &lostError{err}
	}
	return nil
}

// printEvent prints an entry, or a gap, on one line.
func (c *objectFollowCmd) printEvent(p *program, event, data string) error {
	if event == "" {
		event = "entry"
	}
	line := map[string]json.RawMessage{}
	if err := json.Unmarshal([]byte(data), &line); err != nil {
		return fmt.Errorf("the stream has %.80q: %w", data, err)
	}
	line["type"] = json.RawMessage(strconv.Quote(event))
	return printLine(p, line)
}
