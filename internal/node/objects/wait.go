package objects

import (
	"context"
	"errors"
	"math"
	"net/http"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/node/requests"
	"github.com/tidewire/tidewire/internal/node/rest"
	"github.com/tidewire/tidewire/object"
	"github.com/tidewire/tidewire/wire"
)

// poller is how a client waits for the messages of a subscription.
type poller struct {
	event  *object.Event
	handle string
	once   bool // the end of the event is a time-out, not the end of a subscription that the client knows
}

// answerPoll confirms the messages up to after, and answers with those that follow, at once or when
// one comes.
func (o *Objects) answerPoll(ctx context.Context, waiter *requests.Waiter, w http.ResponseWriter, p *poller, after uint64, wait time.Duration) error {
	here := o.here()
	got, err := p.event.Peek(ctx, p.handle, after, wait)
	if err == nil && got.Status != object.TimedOut {
		failure := waiter.Confirm()
		if waiter.Context().Err() != nil {
			got = object.Peeked{Status: object.TimedOut}
		} else if failure != nil {
			return failure
		}
	}
	switch over := p.event.Context().Err() != nil; {
	case got.Status == object.Message && (ctx.Err() != nil || over), // the client may not have what came
		got.Status == object.Ended && p.once && over:
		got = object.Peeked{Status: object.TimedOut}
	}
	o.answering(w)
	switch {
	case here.Err() != nil && (err != nil || got.Status != object.Message):
		return wire.Draining() // whatever it heard, the node's end is why
	case err != nil:
		return err
	case got.Status == object.TimedOut:
		w.Header().Set("Cache-Control", "no-store")
		w.WriteHeader(http.StatusNoContent)
	case got.Status == object.Ended:
		rest.Answer(w, map[string]string{"status": "ended", "reason": got.Reason})
	default:
		rest.JSON(w)
		a := answer{w: w}
		a.printf(`{"status":"messages","messages":[`)
		for i, text := range got.Texts {
			if i > 0 {
				a.printf(",")
			}
			a.printf(`{"number":%d,"text":`, after+uint64(i)+1)
			writeText(&a, text)
			a.printf("}")
		}
		a.printf("]}\n")
	}
	return nil
}

// serveWait is GET …/channels/{channel}/messages: a subscription for one wait.
func (o *Objects) serveWait(w http.ResponseWriter, r *http.Request, id string, c *requests.Caller) error {
	wait, _, err := pollQuery(r)
	if err != nil {
		return err
	}
	free, err := o.Requests.TakePlace(c)
	if err != nil {
		return err
	}
	defer free()
	waiter := o.wait(r.Context(), c)
	defer waiter.Close()
	e, err := o.Host.Begin(waiter.Context(), id)
	if err != nil {
		return err
	}
	defer e.End()
	handle, err := e.SubscribeFor(shareOf(c), r.PathValue("channel"))
	if err != nil {
		return err
	}
	return o.answerPoll(r.Context(), waiter, w, &poller{event: e, handle: handle, once: true}, 0, wait)
}

// pollQuery reads the parameters of a poll.
func pollQuery(r *http.Request) (wait time.Duration, after uint64, err error) {
	q := r.URL.Query()
	ms, err := rest.Number(q, "wait", 0, uint64(object.MaxWait.Milliseconds()))
	if err != nil {
		return 0, 0, err
	}
	after, err = rest.Number(q, "after", 0, math.MaxInt64)
	return time.Duration(ms) * time.Millisecond, after, err
}

// held is a subscription that a client comes back to. Its event ends by itself when the client does
// not.
type held struct {
	object string
	// backend and actor say whose it is.
	backend bool
	actor   string

	turn   chan struct{} // holds the turn when nobody polls
	poller poller

	mu   sync.Mutex // guards next
	next func()     // ends the poll that has the turn, or waits for it
}

// serveSubscribe is POST …/channels/{channel}/subscriptions.
func (o *Objects) serveSubscribe(w http.ResponseWriter, r *http.Request, id string, c *requests.Caller) error {
	free, err := o.Requests.TakePlace(c)
	if err != nil {
		return err
	}
	e, err := o.Host.Hold(o.here(), id)
	if err != nil {
		free()
		return err
	}
	handle, err := e.SubscribeFor(shareOf(c), r.PathValue("channel"))
	if err != nil {
		e.End()
		free()
		return err
	}
	h := &held{object: id, backend: c.Backend, actor: c.Actor, turn: make(chan struct{}, 1), poller: poller{event: e, handle: handle}}
	h.turn <- struct{}{}
	o.mu.Lock()
	o.held[handle] = h
	o.mu.Unlock()
	context.AfterFunc(e.Context(), func() {
		o.mu.Lock()
		delete(o.held, handle)
		o.mu.Unlock()
		free()
	})
	rest.Answer(w, map[string]any{"subscription": handle, "channel": r.PathValue("channel"), "idleMs": o.Host.IdleTimeout().Milliseconds()})
	return nil
}

// holding returns the subscription of the path, if it is the caller's.
func (o *Objects) holding(r *http.Request, id string, c *requests.Caller) (*held, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	h := o.held[r.PathValue("subscription")]
	if h == nil || h.object != id || h.backend != c.Backend || h.actor != c.Actor {
		return nil, errHandle()
	}
	return h, nil
}

func errHandle() error {
	return wire.Errorf(wire.CodeHandleUnknown, "there is no such subscription, or no longer")
}

// servePoll is GET …/subscriptions/{subscription}. A poll ends the one before it: its client has
// given that up, even if the node does not know yet.
func (o *Objects) servePoll(w http.ResponseWriter, r *http.Request, id string, c *requests.Caller) error {
	wait, after, err := pollQuery(r)
	if err != nil {
		return err
	}
	h, err := o.holding(r, id, c)
	if err != nil {
		return err
	}
	waiter := o.wait(r.Context(), c)
	defer waiter.Close()
	ctx := waiter.Context()
	h.mu.Lock()
	if h.next != nil {
		h.next()
	}
	h.next = waiter.Close
	h.mu.Unlock()
	select {
	case <-h.turn:
	case <-ctx.Done():
		return errSuperseded(r)
	}
	defer func() { h.turn <- struct{}{} }()
	err = o.answerPoll(ctx, waiter, w, &h.poller, after, wait)
	switch {
	case errors.Is(err, context.Canceled):
		return errSuperseded(r)
	case errors.Is(err, object.ErrEnded):
		return errHandle()
	}
	return err
}

// errSuperseded is for a poll that another one has ended, if its client is still there.
func errSuperseded(r *http.Request) error {
	if r.Context().Err() != nil {
		return r.Context().Err()
	}
	return &wire.Error{Code: wire.CodeTimeout, Message: "another poll of the subscription took its place", Retry: wire.RetryLater}
}

// serveCancel is DELETE …/subscriptions/{subscription}.
func (o *Objects) serveCancel(w http.ResponseWriter, r *http.Request, id string, c *requests.Caller) error {
	h, err := o.holding(r, id, c)
	if err != nil {
		return err
	}
	h.poller.event.End()
	w.WriteHeader(http.StatusNoContent)
	return nil
}
