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
	contextAdvice          = "pass r.Context() to the database, or endpoints.Untraced(ctx) in a background job"
)

var validTicket = regexp.MustCompile(`^[\w-]+$`)

// client talks to Tidewire. It may be used concurrently.
type client struct {
	opts        Options
	http        *http.Client
	pausedUntil atomic.Pointer[time.Time]
	allowed     allowedWrites
	routes      routes
	warned      sync.Map // has the messages that have been logged
}

// origin is what the server learns about a request, beside its statements.
type origin struct {
	route      string
	isTemplate bool // The route is free of the request's values.
	isPage     bool
	lateFor    string // In a report of late writes, this is the ticket that the page has.
}

// answer is the server's verdict on a request.
type answer struct {
	Ticket string
	Watch  string // With this ticket, a paused page learns that it is out of date.
}

func (a answer) isIssued() bool { return a.Ticket != noTicket && a.Ticket != pausedTicket }

func newClient(opts Options) *client {
	transport := &http.Transport{MaxIdleConnsPerHost: 64, IdleConnTimeout: 30 * time.Second}
	return &client{opts: opts, http: &http.Client{Transport: transport}}
}

// ticket ends a recording, and returns the answer for what its request has run and for the late
// writes of its route. It never fails.
func (c *client) ticket(rec *recording, from origin, isRefresh bool) answer {
	from.route = from.route[:min(len(from.route), maxRouteBytes)]
	c.routes.countOverlaps(from.route, strays.writesSince(rec.strayWrites))
	late := c.routes.lateWrites(from.route)
	for _, w := range late {
		rec.add(w.statement)
	}
	after := &aftermath{client: c, from: from, began: time.Now()}
	run := rec.closeFor(after)
	if run.hasStrayRead {
		run.statements = append(run.statements, unknownStatement)
		c.warnOnce("a read without a request's context has overlapped a request, so its page polls; "+contextAdvice,
			"route", from.route, "statement", beginningOf(*strays.lastRead.Load()))
	}
	got := c.ask(run, from)
	if !from.isPage {
		return answer{Ticket: got.Ticket}
	}
	switch {
	case got.isIssued():
		c.allowed.add(run.texts)
		after.reportFor(got.Ticket, run.texts)
	case got.Ticket == noTicket && !isRefresh && !c.allowed.hasAll(run.texts):
		got.Ticket = pausedTicket // Nobody has judged a write, which polling would repeat.
	}
	if got.Ticket == pausedTicket {
		c.warnOfStrays(from.route, late)
	}
	return got
}

// warnOfStrays logs each stray among the late writes of a paused page, once.
func (c *client) warnOfStrays(route string, late []lateWrite) {
	for _, w := range late {
		if w.stray != nil && w.stray.isLogged.CompareAndSwap(false, true) {
			c.opts.warn("a page is paused, and seems to make this write without its request's context; "+contextAdvice,
				"route", route, "statement", beginningOf(w.sql))
		}
	}
}

func beginningOf(sql string) string { return fmt.Sprintf("%.300s", sql) }

// ask returns the server's answer, or noTicket after a failure and during the pause that follows.
func (c *client) ask(run recorded, from origin) answer {
	if until := c.pausedUntil.Load(); until != nil && time.Now().Before(*until) {
		return answer{Ticket: noTicket}
	}
	got, err := c.register(run, from)
	if err != nil {
		c.warnOnce("cannot get a ticket, so pages poll", "url", c.opts.URL, "error", err)
		c.pausedUntil.Store(new(time.Now().Add(pauseAfterFailure)))
		return answer{Ticket: noTicket}
	}
	return got
}

func (c *client) register(run recorded, from origin) (answer, error) {
	now := time.Now()
	// The server subtracts the age from its own clock, which it reads before this deadline.
	deadline := now.Add(c.opts.Timeout)
	ctx, cancel := context.WithDeadline(context.Background(), deadline)
	defer cancel()
	ageMs := deadline.Sub(run.began).Milliseconds() + 1
	body := fmt.Sprintf(`{"age_ms":%d,"statements":[%s]}`, ageMs, strings.Join(run.statements, ","))
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, c.opts.URL+"/v1/tickets", strings.NewReader(body))
	if err != nil {
		return answer{}, err
	}
	r.Header.Set("Authorization", "Bearer "+c.opts.Key)
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Tidewire-Route", url.PathEscape(from.route))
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
	if from.lateFor != "" {
		r.Header.Set("Tidewire-Late", from.lateFor)
	}
	data, err := c.do(r)
	if err != nil {
		return answer{}, err
	}
	var got answer
	if json.Unmarshal(data, &got) != nil || !validTicket.MatchString(got.Ticket) {
		return answer{}, errors.New("what answers is no Tidewire server")
	}
	if time.Now().After(deadline) { // Such a ticket could miss a change.
		return answer{}, context.DeadlineExceeded
	}
	if !validTicket.MatchString(got.Watch) {
		got.Watch = ""
	}
	return got, nil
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
