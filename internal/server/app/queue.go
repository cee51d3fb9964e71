package app

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"
)

const (
	maxRequests   = 32       // in flight, per queue
	maxWaiting    = 1024     // questions, per queue
	maxBatch      = 64       // questions in a request
	maxBatchBytes = 64 << 10 // below the default body limit of common frameworks
	maxResponse   = 4 << 20
)

var (
	errQueueFull   = errors.New("too many authorization requests are waiting")
	errCircuitOpen = errors.New("the backend keeps failing; probing once a second")
	errNoAnswer    = errors.New("the response has no answer with the question's id")
	errTooLarge    = errors.New("the request is too large for the backend")
)

// pending is a question whose asker waits.
type pending struct {
	id       string
	asker    string    // the actor, or the credentials of a connect
	deadline time.Time // when the asker stops waiting
	body     json.RawMessage
	header   http.Header // the client's credentials; such a question is sent alone

	done   chan struct{} // closed by the sender, after it has set the rest
	answer json.RawMessage
	err    error
}

// queue sends questions at once while there is a free request, and in batches otherwise.
type queue struct {
	caller *Caller
	life   context.Context // ends the requests in flight

	breaker breaker
	health  health

	mu      sync.Mutex // guards below
	waiting []*pending
	senders int
}

// ask waits for the answer to a question, at most for the caller's timeout.
func (q *queue) ask(ctx context.Context, what question, header http.Header) (json.RawMessage, error) {
	what.ID = rand.Text()
	body, err := json.Marshal(what)
	if err != nil {
		return nil, err
	}
	p := &pending{id: what.ID, asker: askerOf(what, header), body: body, header: header, done: make(chan struct{})}
	p.deadline = time.Now().Add(q.caller.timeout)
	if !q.breaker.allowAsker(p.asker) {
		return nil, errCircuitOpen
	}
	if !q.add(p) {
		return nil, errQueueFull
	}
	ctx, cancel := context.WithTimeout(ctx, q.caller.timeout)
	defer cancel()
	select {
	case <-p.done:
		return p.answer, p.err
	case <-ctx.Done():
		q.mu.Lock()
		defer q.mu.Unlock()
		q.waiting = slices.DeleteFunc(q.waiting, func(other *pending) bool { return other == p })
		return nil, fmt.Errorf("no response within app.timeout: %w", ctx.Err())
	}
}

func askerOf(what question, header http.Header) string {
	if what.Actor != nil {
		return what.Actor.ID
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", header))
	return string(sum[:])
}

func (q *queue) add(p *pending) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.waiting) == maxWaiting {
		return false
	}
	q.waiting = append(q.waiting, p)
	if q.senders < maxRequests {
		q.senders++
		go q.drain() // ends when the queue is empty
	}
	return true
}

func (q *queue) drain() {
	for batch := q.take(); batch != nil; batch = q.take() {
		q.answer(batch)
	}
}

// answer gives each question of a batch its answer or an error. If the backend is up but fails on
// the batch, one question may be the cause, so each half is sent again.
func (q *queue) answer(batch []*pending) {
	answers, err := q.send(batch)
	_, failedOnIt := errors.AsType[*responseError](err)
	if failedOnIt && len(batch) > 1 && time.Now().Before(batch[len(batch)-1].deadline) {
		q.answer(batch[:len(batch)/2])
		q.answer(batch[len(batch)/2:])
		return
	}
	for _, p := range batch {
		p.answer, p.err = answers[p.id], err
		if err == nil && p.answer == nil {
			p.err = errNoAnswer
		}
		close(p.done)
	}
}

// responseError is a failure of a backend that is up. It may concern only the questions sent.
type responseError struct{ error }

func (e *responseError) Unwrap() error { return e.error }

// take returns the next batch, or nil if the sender is to stop.
func (q *queue) take() (batch []*pending) {
	q.mu.Lock()
	defer q.mu.Unlock()
	size := 0
	for i, p := range q.waiting {
		if size += len(p.body); i > 0 && (i == maxBatch || size > maxBatchBytes || p.header != nil) {
			break
		}
		batch = append(batch, p)
	}
	if q.waiting = slices.Delete(q.waiting, 0, len(batch)); batch == nil {
		q.senders--
	}
	return batch
}

func (q *queue) send(batch []*pending) (answers map[string]json.RawMessage, err error) {
	if !q.breaker.allowRequest() {
		return nil, errCircuitOpen
	}
	var questions []json.RawMessage
	for _, p := range batch {
		questions = append(questions, p.body)
	}
	header := http.Header{}
	maps.Copy(header, batch[0].header)
	status, body, err := q.caller.ask(q.life, "ask_"+batch[0].id, questions, header)
	if status >= http.StatusBadGateway && status <= http.StatusGatewayTimeout { // from a proxy
		err = fmt.Errorf("status %d", status)
	}
	q.breaker.record(batch, err == nil)
	switch {
	case err != nil:
		return nil, err
	case len(batch) == 1 && status == http.StatusRequestEntityTooLarge:
		err = errTooLarge
	case status/100 != 2:
		err = statusError(status)
	default:
		answers, err = splitAnswers(body)
	}
	if err != nil {
		return nil, &responseError{err}
	}
	return answers, nil
}

// statusError describes a failed response, and names the setting that usually causes it.
func statusError(status int) error {
	switch {
	case status == http.StatusUnauthorized:
		return fmt.Errorf("status %d; check that the application has the same secret as app.secret or app.secret_env", status)
	case status/100 == 3, status == http.StatusNotFound, status == http.StatusMethodNotAllowed:
		return fmt.Errorf("status %d; check that app.url is the address of the application's route for Tidewire", status)
	default:
		return fmt.Errorf("status %d", status)
	}
}

// splitAnswers returns the answers by ID, still encoded, so that a malformed one fails alone.
func splitAnswers(body []byte) (map[string]json.RawMessage, error) {
	var response struct{ Answers []json.RawMessage }
	if json.Unmarshal(body, &response) != nil || response.Answers == nil {
		return nil, errors.New(`the response is not {"answers": […]} of at most 4 MiB`)
	}
	answers := map[string]json.RawMessage{}
	for _, raw := range response.Answers {
		var head struct{ ID string }
		if json.Unmarshal(raw, &head) == nil {
			answers[head.ID] = raw
		}
	}
	return answers, nil
}
