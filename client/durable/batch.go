package durable

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"sync"
	"time"
)

const (
	// tick is the least time between two requests that carry the writes of a process.
	tick = 50 * time.Millisecond
	// gathering is how long the first tick waits for more writers. After an answer that took longer
	// than a tick they all come back at once, and would otherwise miss it by a moment.
	gathering = 4 * time.Millisecond
	// A tick takes further requests beyond these bounds. Proxies often reject more than 1 MiB.
	requestBytes  = 640 << 10
	requestWrites = 4096
	// writeOverhead is about what a write takes besides its name and its data.
	writeOverhead = 96
)

// errNoBatches means that the server is too old for batches of writes, and thus for leases.
var errNoBatches = errors.New("durable: the server takes no batches")

// write is what one writer sends in one tick. Without data or a closing, it renews the lease.
type write struct {
	stream, writer string
	create         bool
	seq            int
	data           []byte // an array of values
	closing        string
}

func (w write) changesStream() bool { return w.data != nil || w.closing != "" }

func (w write) appendTo(b []byte) []byte {
	name, _ := json.Marshal(w.stream) // A string always encodes.
	b = append(append(b, `{"stream":`...), name...)
	b = append(append(append(b, `,"writer":"`...), w.writer...), `","seq":`...)
	b = strconv.AppendInt(b, int64(w.seq), 10)
	if w.create {
		b = append(b, `,"create":true`...)
	}
	if w.data != nil {
		b = append(append(b, `,"data":`...), w.data...)
	}
	if w.closing != "" {
		b = append(append(append(b, `,"close":"`...), w.closing...), '"')
	}
	return append(b, '}')
}

// outcome is the result of a write. closedBy is empty while the stream is open.
type outcome struct {
	closedBy string
	err      error
}

// postBatch makes one attempt, and returns an outcome for each write.
func (o Options) postBatch(ctx context.Context, writes []write) []outcome {
	outcomes := make([]outcome, len(writes))
	results, err := o.requestBatch(ctx, writes)
	for i := range outcomes {
		switch {
		case err != nil:
			outcomes[i].err = err
		case results[i].Error != nil:
			outcomes[i].err = results[i].Error.explain(results[i].ClosedBy, writes[i].create)
		default:
			outcomes[i].closedBy = results[i].ClosedBy
		}
	}
	return outcomes
}

type writeResult struct {
	ClosedBy string
	Error    *problem
}

func (p *problem) explain(closedBy string, creating bool) error {
	if closed := errorOfClosing(closedBy); closed != nil && !creating {
		return closed
	}
	return p.error()
}

func (o Options) requestBatch(ctx context.Context, writes []write) ([]writeResult, error) {
	body := []byte(`{"writes":[`)
	for i, w := range writes {
		if i > 0 {
			body = append(body, ',')
		}
		body = w.appendTo(body)
	}
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	response, err := o.send(ctx, call{method: http.MethodPost, body: append(body, "]}"...)}, "/v1/durable-streams")
	if err != nil {
		return nil, err
	}
	defer func() { _ = response.Body.Close() }()
	switch status := response.StatusCode; {
	case status == http.StatusNotFound || status == http.StatusMethodNotAllowed:
		return nil, errNoBatches
	case status >= http.StatusMultipleChoices:
		return nil, errorOf(response)
	}
	var answer struct{ Results []writeResult }
	err = json.NewDecoder(response.Body).Decode(&answer)
	if _, malformed := errors.AsType[*json.SyntaxError](err); err != nil && !malformed {
		return nil, temporaryError{fmt.Errorf("durable: reading a response: %w", err)}
	}
	if len(answer.Results) != len(writes) {
		return nil, fmt.Errorf("durable: what answers at %s is no Tidewire server", o.URL)
	}
	return answer.Results, nil
}

// destination is what the writes of one request have in common.
type destination struct {
	url, token string
	client     *http.Client
}

// submission is a writer that waits for the next tick. Its write is taken only then, so that it has
// the newest values.
type submission struct {
	take func() write
	done chan outcome // has room for the outcome; never closed
}

// ticks has the submissions of the whole process, which is why it is global. A destination is
// listed for as long as a goroutine runs its ticks.
var ticks struct {
	mu      sync.Mutex
	waiting map[destination][]submission
}

// submit makes one attempt at a write, together with those of other writers.
func (o Options) submit(ctx context.Context, take func() write) outcome {
	token, err := o.token(ctx)
	if err != nil {
		return outcome{err: err}
	}
	to := destination{o.URL, token, cmp.Or(o.HTTPClient, http.DefaultClient)}
	s := submission{take, make(chan outcome, 1)}
	ticks.mu.Lock()
	if ticks.waiting == nil {
		ticks.waiting = map[destination][]submission{}
	}
	others, running := ticks.waiting[to]
	ticks.waiting[to] = append(others, s)
	ticks.mu.Unlock()
	if !running {
		go to.runTicks()
	}
	select {
	case result := <-s.done:
		return result
	case <-ctx.Done():
		return outcome{err: context.Cause(ctx)}
	}
}

// runTicks sends what waits, until a tick finds nothing.
func (to destination) runTicks() {
	time.Sleep(gathering)
	next := time.NewTicker(tick)
	defer next.Stop()
	for waiting := to.takeWaiting(); len(waiting) > 0; waiting = to.takeWaiting() {
		for len(waiting) > 0 {
			var writes []write
			for size := 0; len(writes) < min(len(waiting), requestWrites) && size < requestBytes; {
				w := waiting[len(writes)].take()
				writes = append(writes, w)
				size += writeOverhead + len(w.stream) + len(w.data)
			}
			go to.post(writes, waiting[:len(writes)])
			waiting = waiting[len(writes):]
		}
		<-next.C
	}
}

func (to destination) takeWaiting() []submission {
	ticks.mu.Lock()
	defer ticks.mu.Unlock()
	waiting := ticks.waiting[to]
	if len(waiting) == 0 {
		delete(ticks.waiting, to)
	} else {
		ticks.waiting[to] = nil
	}
	return waiting
}

// post belongs to no writer's context, because the end of one must not fail the others.
func (to destination) post(writes []write, senders []submission) {
	o := Options{URL: to.url, HTTPClient: to.client, Token: func(context.Context) (string, error) { return to.token, nil }}
	for i, result := range o.postBatch(context.Background(), writes) {
		senders[i].done <- result
	}
}
