package endpoints

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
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
	maxRouteBytes          = 300
	maxAnswerBytes         = 1 << 20
)

var validTicket = regexp.MustCompile(`^[\w-]+$`)

// client talks to Tidewire. It may be used concurrently.
type client struct {
	opts        Options
	http        *http.Client
	pausedUntil atomic.Pointer[time.Time]
	allowed     allowedWrites
	warned      sync.Map // has the messages that have been logged
}

// origin is what the server learns about a request, beside its statements.
type origin struct {
	route      string
	isTemplate bool // The route is free of the request's values.
	isPage     bool
}

func newClient(opts Options) *client {
	transport := &http.Transport{MaxIdleConnsPerHost: 64, IdleConnTimeout: 30 * time.Second}
	return &client{opts: opts, http: &http.Client{Transport: transport}}
}

// ticket returns the ticket for what a request has run. It never fails.
func (c *client) ticket(run recorded, from origin, isRefresh bool) string {
	if run.hasStrayRead {
		c.warnOnce("a read without a request's context has overlapped a request, so its page polls; "+
			"pass r.Context() to the database, or endpoints.Untraced(ctx) in a background job",
			"route", from.route, "statement", strays.reads.last())
	}
	if !from.isPage {
		return c.ask(run, from)
	}
	if run.mayHaveWritten {
		c.warnOnce("a page is not refreshed, because it may have made a write without its context",
			"route", from.route, "statement", strays.writes.last())
		return pausedTicket
	}
	ticket := c.ask(run, from)
	switch {
	case ticket != noTicket && ticket != pausedTicket:
		c.allowed.add(run.texts)
	case ticket == noTicket && !isRefresh && !c.allowed.hasAll(run.texts):
		return pausedTicket // Nobody has judged a write, which polling would repeat.
	}
	return ticket
}

// ask returns the server's ticket, or noTicket after a failure and during the pause that follows.
func (c *client) ask(run recorded, from origin) string {
	if until := c.pausedUntil.Load(); until != nil && time.Now().Before(*until) {
		return noTicket
	}
	ticket, err := c.register(run, from)
	if err != nil {
		c.warnOnce("cannot get a ticket, so pages poll", "url", c.opts.URL, "error", err)
		c.pausedUntil.Store(new(time.Now().Add(pauseAfterFailure)))
		return noTicket
	}
	return ticket
}

func (c *client) register(run recorded, from origin) (string, error) {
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
	r.Header.Set("Tidewire-Route", url.PathEscape(from.route[:min(len(from.route), maxRouteBytes)]))
	r.Header.Set("Tidewire-Took-Ms", fmt.Sprintf("%.1f", now.Sub(run.began).Seconds()*1000))
	if len(run.databases) > 0 {
		r.Header.Set("Tidewire-Database", strings.Join(run.databases, ","))
	}
	if from.isTemplate {
		r.Header.Set("Tidewire-Template", "1")
	}
	if from.isPage {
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
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("status %d: %.200s", response.StatusCode, data)
	}
	return data, err
}

func (c *client) warnOnce(message string, attributes ...any) {
	if _, isKnown := c.warned.LoadOrStore(message, true); !isKnown {
		c.opts.warn(message, attributes...)
	}
}
