package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/base/fault"
	"github.com/tidewire/tidewire/wire"
)

// Enqueue puts a write into [Options].Outbox and returns its key. It is kept when Enqueue returns.
// While Run runs, it is sent in its order, once, over restarts of the program. One that is refused
// is given to [Options].OnFailed, and does not hold up the next.
func (c *Client) Enqueue(name string, input any) (key string, err error) {
	return c.EnqueueWith(name, input, EnqueueOptions{})
}

// EnqueueOptions are the optional parts of [Client.EnqueueWith].
type EnqueueOptions struct {
	// Before is as in [MutateOptions]. It includes the effect of earlier writes that still wait.
	Before any
	// DependsOn has keys that Enqueue returned. The write is sent after those are applied. If one
	// fails or is canceled, it fails too, with [CodeDependencyFailed]; if one has failed already,
	// EnqueueWith returns that error. Keys that the outbox no longer has are ignored.
	DependsOn []string
}

// EnqueueWith is [Client.Enqueue] with options.
func (c *Client) EnqueueWith(name string, input any, o EnqueueOptions) (key string, err error) {
	if c.opts.Outbox == nil {
		return "", ErrNoOutbox
	}
	w, err := c.newWrite(name, input, o.Before)
	if err != nil {
		return "", err
	}
	w.DependsOn = slices.Clone(o.DependsOn)
	if w.size() > batchBytes {
		return "", fmt.Errorf("client: the input of %s has more than %d bytes", name, batchBytes)
	}
	err = c.opts.Outbox.add(&w, "")
	return w.Key, err
}

// drainOutbox sends what waits until ctx ends.
func (c *Client) drainOutbox(ctx context.Context) {
	o := c.opts.Outbox
	var head string // the first write that waits, and what it has met
	var faulty faults
	most := batchWrites
	silences := 0
	elsewhere := false                     // the last request met a node that is frozen or sends clients away
	for failures := 1; ctx.Err() == nil; { // nothing is known of the server yet
		batch := o.next()
		if len(batch) == 0 {
			select {
			case <-o.wake:
			case <-ctx.Done():
			}
			continue
		}
		batch = batch[:min(most, len(batch))]
		if batch[0].Key != head {
			head, faulty = batch[0].Key, faults{}
			silences = 0
		}
		wait := waitAfter(silences)
		var err error
		if failures > 0 && !elsewhere || batch[0].Sent.IsZero() {
			// A write counts as sent only when there is a server: without one it may wait for
			// months.
			if _, err = c.send(ctx, nil, wait); err != nil {
				faulty = faults{}
			}
		}
		if err = errors.Join(err, o.bind(batch, c.currentLogin())); err == nil {
			err = c.sendBatch(ctx, o, batch, &faulty, wait)
		}
		if errors.Is(err, errSilent) {
			silences++
		}
		// Behind a round-robin proxy, an empty request would use up the turn of the healthy node.
		elsewhere = errors.Is(err, errSilent) || errors.Is(err, &wire.Error{Code: wire.CodeDraining})
		if elsewhere {
			most = len(batch) // No further write counts as sent meanwhile.
		}
		switch {
		case err == nil:
			failures, head = 0, "" // a retry may bring the same key back
			most = min(2*most, batchWrites)
			continue
		case errors.Is(err, errCanceled):
			continue
		case errors.Is(err, errTogether):
			most = max(1, len(batch)/2)
			continue
		}
		failures++
		c.sayWaiting(ctx, failures, err)
		o.noteFailure(err)
		select {
		case <-time.After(c.pause(err, failures, faulty)):
		case <-o.canceled:
		case <-ctx.Done():
		}
	}
}

// sendBatch sends writes and notes what became of them. It returns why the first that is left
// cannot be done now.
func (c *Client) sendBatch(ctx context.Context, o *Outbox, batch []Write, head *faults, wait time.Duration) error {
	if err := o.markSent(batch, c.wall()); err != nil {
		return err
	}
	outcomes, err := c.send(ctx, batch, wait)
	if err != nil {
		outcomes, err = []written{{later: err, whole: fault.Is(err) && !errors.Is(err, errSilent)}}, nil
	}
	if outcomes[0].whole {
		// It may be about every request there is: then no write is to blame.
		if _, err := c.send(ctx, nil, wait); err != nil {
			return err
		}
		if len(batch) > 1 {
			return errTogether
		}
	}
	var done event
	var events []event
	for i, out := range outcomes {
		w := batch[i]
		refused := out.refused
		if out.later != nil {
			if i > 0 {
				head = &faults{} // it will be the first of the next request
			}
			if refused = c.giveUp(head, w, out.later); refused == nil {
				err = out.later
				break
			}
		}
		if refused == nil {
			done.Done = append(done.Done, w.Key)
			continue
		}
		if !w.Sent.IsZero() {
			refused = refused.afterAttempt()
		}
		if d := refused.Details; d != nil {
			d.Row = pick(d.Row, w.Before)
		}
		events = append(events, event{Failed: &FailedWrite{Write: w, Refused: refused, Since: c.wall()}})
	}
	if len(done.Done) > 0 {
		events = append(events, done)
	}
	if len(events) == 0 {
		return err
	}
	failed, unrecorded := o.settle(events)
	if unrecorded != nil {
		return unrecorded // they are repeated, and have the same answers
	}
	if c.opts.OnFailed != nil {
		for _, f := range failed {
			c.opts.OnFailed(*f)
		}
	}
	return err
}

// errCanceled means that a write was canceled after its batch was chosen.
var errCanceled = errors.New("client: the batch has changed")

// markSent runs before a batch is sent: after a crash nobody else knows that it was.
func (o *Outbox) markSent(batch []Write, now time.Time) error {
	return o.update(func() ([]event, error) {
		var keys []string
		for i, w := range batch {
			if i >= len(o.waiting) || o.waiting[i].Key != w.Key {
				return nil, errCanceled
			}
			if w.Sent.IsZero() {
				keys = append(keys, w.Key)
			}
		}
		if keys == nil {
			return nil, nil
		}
		return []event{{Sent: keys, At: now}}, nil
	})
}

// bind stores what has become known about the author of a batch.
func (o *Outbox) bind(batch []Write, l login) error {
	author := l.complete(batch[0].Author)
	if author == batch[0].Author {
		return nil
	}
	for i := range batch {
		batch[i].Author = author
	}
	return o.record(event{Login: &[2]Author{l.token, l.named}})
}

// noteFailure shows a failed attempt on the first write.
func (o *Outbox) noteFailure(err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.waiting) > 0 {
		o.waiting[0].Attempts++
		o.waiting[0].LastError = err
	}
}

// pick returns the members of a JSON object that another one has too.
func pick(object, like json.RawMessage) json.RawMessage {
	var members, wanted map[string]json.RawMessage
	if json.Unmarshal(object, &members) != nil || json.Unmarshal(like, &wanted) != nil {
		return nil
	}
	maps.DeleteFunc(members, func(name string, _ json.RawMessage) bool { return wanted[name] == nil })
	picked, _ := json.Marshal(members) // it was JSON
	return picked
}
