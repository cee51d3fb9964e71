package endpoints

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// noTicket makes a page ask again after a while, and pausedTicket makes it stop.
	noTicket, pausedTicket = "none", "paused"
	pauseAfterFailure      = 5 * time.Second
	scriptLife             = time.Hour
	scriptTimeout          = time.Second
	maxRouteBytes          = 300
	maxAnswerBytes         = 1 << 20
)

var (
	validTicket = regexp.MustCompile(`^[\w-]+$`)
	errRejected = errors.New("the server has rejected a request's statements")
)

// client talks to Tidewire. It may be used concurrently.
type client struct {
	opts        Options
	http        *http.Client
	pausedUntil atomic.Pointer[time.Time]
	script      atomic.Pointer[script]
	warned      sync.Map // has the messages that have been logged
}

type script struct {
	text      []byte
	keptUntil time.Time
}

func newClient(opts Options) *client {
	transport := &http.Transport{MaxIdleConnsPerHost: 64, IdleConnTimeout: 30 * time.Second}
	return &client{opts: opts, http: &http.Client{Transport: transport}}
}

// ticket returns the ticket for what a request has run. It never fails.
func (c *client) ticket(run recorded, route string, isPage bool) string {
	if run.hasStrayRead {
		c.warnOnce("a read without a request's context has overlapped a request, so its page polls; "+
			"pass r.Context() to the database, or endpoints.Untraced(ctx) in a background job", "route", route)
	}
	if isPage && run.mayHaveWritten {
		c.warnOnce("a page is not refreshed, because it may have made a write without its context", "route", route)
		return pausedTicket
	}
	if c.opts.Key == "" {
		c.warnOnce("TIDEWIRE_KEY is not set, so pages poll; set it to one of the server's backend_keys")
		return noTicket
	}
	if until := c.pausedUntil.Load(); until != nil && time.Now().Before(*until) {
		return noTicket
	}
	ticket, err := c.register(run, route, isPage)
	if err != nil {
		c.warnOnce("cannot get a ticket, so pages poll", "url", c.opts.URL, "error", err)
	}
	if err != nil && !errors.Is(err, errRejected) {
		c.pausedUntil.Store(new(time.Now().Add(pauseAfterFailure)))
	}
	return cmp.Or(ticket, noTicket)
}

func (c *client) register(run recorded, route string, isPage bool) (string, error) {
	now := time.Now()
	// The server subtracts the age from its own clock, which it reads before this deadline.
	deadline := now.Add(c.opts.Timeout)
	ctx, cancel := context.WithDeadline(context.Background(), deadline)
	defer cancel()
	ageMs := deadline.Sub(run.began).Milliseconds() + 1
	body := fmt.Sprintf(`{"age_ms":%d,"statements":[%s]}`, ageMs, strings.Join(run.statements, ","))
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, c.opts.URL+"/v1/tickets", strings.NewReader(body))
	if err != nil {
		return "", err
	}
	r.Header.Set("Authorization", "Bearer "+c.opts.Key)
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Tidewire-Route", url.PathEscape(route[:min(len(route), maxRouteBytes)]))
	r.Header.Set("Tidewire-Took-Ms", fmt.Sprintf("%.1f", now.Sub(run.began).Seconds()*1000))
	if isPage {
		r.Header.Set("Tidewire-Page", "1")
	}
	data, err := c.do(r)
	if err != nil {
		return "", err
	}
	var answer struct{ Ticket string }
	if json.Unmarshal(data, &answer) != nil || !validTicket.MatchString(answer.Ticket) {
		return "", errors.New("what answers is no Tidewire server")
	}
	if time.Now().After(deadline) { // Such a ticket could miss a change.
		return "", context.DeadlineExceeded
	}
	return answer.Ticket, nil
}

// do returns the body of a response with status 200.
func (c *client) do(r *http.Request) ([]byte, error) {
	response, err := c.http.Do(r)
	if err != nil {
		return nil, err
	}
	defer func() { _ = response.Body.Close() }()
	data, err := io.ReadAll(io.LimitReader(response.Body, maxAnswerBytes))
	switch response.StatusCode {
	case http.StatusOK:
		return data, err
	case http.StatusBadRequest, http.StatusRequestEntityTooLarge:
		return nil, fmt.Errorf("%w: %.200s", errRejected, data)
	}
	return nil, fmt.Errorf("status %d: %.200s", response.StatusCode, data)
}

// serveScript serves the page's script on the application's origin, so that no page waits for a
// Tidewire that hangs.
func (c *client) serveScript(w http.ResponseWriter) {
	known := c.script.Load()
	if known == nil || time.Now().After(known.keptUntil) {
		text, err := c.fetchScript()
		if err != nil && known == nil {
			c.warnOnce("cannot get the script, so pages are not refreshed", "url", c.opts.URL, "error", err)
			w.Header().Set("Cache-Control", "no-store")
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		if err != nil {
			text = known.text
		}
		known = &script{text, time.Now().Add(scriptLife)}
		c.script.Store(known)
	}
	w.Header().Set("Content-Type", "text/javascript; charset=utf-8")
	w.Header().Set("Cache-Control", "public, max-age=3600")
	_, _ = w.Write(known.text) // The browser has left.
}

func (c *client) fetchScript() ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), scriptTimeout)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, c.opts.URL+"/v1/page.js", nil)
	if err != nil {
		return nil, err
	}
	return c.do(r)
}

func (c *client) warnOnce(message string, attributes ...any) {
	if _, isKnown := c.warned.LoadOrStore(message, true); !isKnown {
		cmp.Or(c.opts.Logger, slog.Default()).Warn("tidewire: "+message, attributes...)
	}
}
