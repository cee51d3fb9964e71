package app

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"sync"
	"time"
)

const (
	// unhealthyAfter is how many questions in a row have to fail before an outage is reported.
	unhealthyAfter = 3
	// healthWindow is how long an outage is reported after its last failure, if nobody asks again.
	healthWindow = 5 * time.Minute
)

// health remembers the failures in a row of one queue.
type health struct {
	mu       sync.Mutex // guards below
	failures int
	last     error
	at       time.Time
}

// record takes the outcome of a question. Nil ends a series of failures.
func (h *health) record(err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if err == nil {
		h.failures = 0
		return
	}
	h.failures++
	h.last = err
	h.at = time.Now()
}

func (h *health) outage() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.failures < unhealthyAfter || time.Since(h.at) > healthWindow {
		return nil
	}
	return h.last
}

// Outage returns the last failure while nobody can connect or the backend cannot be reached, and
// otherwise nil. It goes by the latest questions, and sends none.
func (z *Authorizer) Outage() error {
	if err := z.connects.health.outage(); err != nil {
		return err
	}
	return z.others.health.outage()
}

// Check sends a connect question without credentials, or with connect false a request without
// questions. It returns the HTTP status, which is 0 if there was no response, and an error unless
// the response has the right form.
func (z *Authorizer) Check(ctx context.Context, connect bool) (status int, err error) {
	id, questions := rand.Text(), []question{}
	if connect {
		questions = append(questions, question{ID: id, Type: typeConnect})
	}
	status, body, err := z.others.caller.ask(ctx, "ask_"+id, questions, http.Header{})
	if err != nil {
		return status, err
	}
	if status/100 != 2 {
		return status, fmt.Errorf("status %d", status)
	}
	answers, err := splitAnswers(body)
	if err != nil || !connect {
		return status, err
	}
	if answers[id] == nil {
		return status, errNoAnswer
	}
	_, err = parseAnswer(questions[0], answers[id])
	return status, err
}
