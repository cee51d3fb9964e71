package webhooks

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sort"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/stream"
)

const (
	// A backlog is given up when its oldest event has this age, or it has this size besides that of
	// the events which would replace it.
	maxBacklogAge   = 24 * time.Hour
	maxBacklogBytes = 16 << 20

	// requestInterval is the least time between two requests of a partition, unless the second is
	// full. Each request also costs an append, so the reports of several nodes should share one.
	requestInterval = reportInterval

	upkeepInterval = time.Second
	verifyInterval = 5 * time.Second
)

var retryDelays = backoff.Backoff{Initial: 250 * time.Millisecond, Max: time.Minute}

// owner folds a partition and delivers its events, one request at a time.
type owner struct {
	*Service
	members   *members
	partition int

	size     batchSize
	failures int       // of requests, in a row
	retryAt  time.Time // no request is sent before
	sentAt   time.Time
	verified time.Time
}

// outcome is the result of a request.
type outcome struct {
	handled, left []uint64 // the numbers of its events
	err           error    // nil if at least one event was handled, and none has failed
	timedOut      bool
	took          time.Duration
}

// run owns the partition until ctx ends.
func (o *owner) run(ctx context.Context) {
	defer o.stats.disown(o.partition)
	if o.Clustered {
		backoff.Sleep(ctx, handoffDelay)
	}
	for ctx.Err() == nil {
		l, err := o.load(ctx, o.partition)
		if err == nil {
			err = o.serve(ctx, l)
		}
		o.storeFailed(ctx, err)
		backoff.Sleep(ctx, storeRetry)
	}
}

// serve works with a ledger until ctx ends or the store fails. The log is folded also while the
// backend is slow or down, so dead nodes are evicted on time and the backlog is known.
func (o *owner) serve(ctx context.Context, l *ledger) error {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	// A request in flight outlives ctx for a moment, so that a handoff seldom repeats it.
	working, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	entries, ended := o.follow(working, &tasks, l.at)
	upkeep := time.NewTicker(upkeepInterval)
	defer upkeep.Stop()

	var inFlight <-chan outcome
	for {
		var retry <-chan time.Time
		if inFlight == nil && len(l.backlog) > 0 {
			if wait := time.Until(o.nextRequest(l.state)); wait > 0 {
				retry = time.After(wait)
			} else {
				b := Batch{o.partition, l.epoch, l.nextEvents(o.size.events())}
				inFlight = o.send(withWaiting(working, l.backlog[len(b.Events):]), &tasks, b)
			}
		}
		o.stats.own(o.partition, l.backlog, o.failures)
		var err error
		select {
		case e := <-entries:
			l.fold(e)
		case result := <-inFlight:
			inFlight = nil
			err = o.settle(working, l, result)
		case <-retry:
		case <-upkeep.C:
			err = o.upkeep(ctx, l)
		case err = <-ended:
		case <-ctx.Done():
			o.finish(working, l, inFlight)
			return ctx.Err()
		}
		if err != nil {
			return err
		}
	}
}

// nextRequest returns when the backlog may be sent.
func (o *owner) nextRequest(s *state) time.Time {
	full := len(s.backlog) >= o.size.events() || s.backlogBytes >= batchBytes
	if full || o.failures > 0 {
		return o.retryAt
	}
	return o.sentAt.Add(requestInterval)
}

// follow passes on the entries after a position, and then the error that has ended them.
func (o *owner) follow(ctx context.Context, tasks *sync.WaitGroup, after stream.Position) (<-chan stream.Entry, <-chan error) {
	entries, ended := make(chan stream.Entry), make(chan error, 1)
	tasks.Go(func() {
		for e, err := range stream.Follow(ctx, o.Store, changesLog(o.partition), after) {
			if err != nil {
				ended <- err
				return
			}
			select {
			case entries <- e:
			case <-ctx.Done():
				return
			}
		}
	})
	return entries, ended
}

func (o *owner) send(ctx context.Context, tasks *sync.WaitGroup, b Batch) <-chan outcome {
	began := time.Now()
	o.sentAt = began
	done := make(chan outcome, 1)
	seqs := make([]uint64, len(b.Events)) // The application may change the batch.
	for i, e := range b.Events {
		seqs[i] = e.Seq
	}
	tasks.Go(func() {
		ctx, cancel := context.WithTimeout(ctx, o.Timeout)
		defer cancel()
		result := outcomeOf(seqs, o.deliver(ctx, b))
		result.took = time.Since(began)
		result.timedOut = result.err != nil && (isTimeout(result.err) || isTimeout(ctx.Err()))
		done <- result
	})
	return done
}

type waitingKey struct{}

// withWaiting shares a part of a backlog, whose events never change.
func withWaiting(ctx context.Context, events []Event) context.Context {
	return context.WithValue(ctx, waitingKey{}, slices.Clip(events))
}

// Waiting returns the events behind the batch whose delivery has the context. A retry does not
// grow, so only this shows new events while the backend is down. They must not be changed.
func Waiting(ctx context.Context) []Event {
	events, _ := ctx.Value(waitingKey{}).([]Event)
	return events
}

// deliver runs the application's code, where a panic is a failure like any other.
func (o *owner) deliver(ctx context.Context, b Batch) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("the webhook function panicked: %v", r)
		}
	}()
	return o.Deliver(ctx, b)
}

// outcomeOf interprets what the delivery of some events has returned.
func outcomeOf(seqs []uint64, err error) outcome {
	if err == nil {
		return outcome{handled: seqs}
	}
	progress, ok := errors.AsType[*Progress](err)
	if !ok {
		return outcome{left: seqs, err: err}
	}
	n := sort.Search(len(seqs), func(i int) bool { return seqs[i] > progress.Seq })
	if n > 0 && progress.Err == nil {
		err = nil
	}
	return outcome{handled: seqs[:n], left: seqs[n:], err: err}
}

// settle records the outcome of a request, and decides on the time and size of the next.
func (o *owner) settle(ctx context.Context, l *ledger, result outcome) error {
	handled, left := len(result.handled), len(result.left)
	if handled > 0 {
		o.failures = 0
		o.stats.delivered.Add(uint64(handled))
	}
	switch {
	case result.timedOut:
		o.size.timedOut(handled+left, result.took)
	case handled > 0:
		o.size.handled(handled, result.took)
	}
	if result.err != nil {
		o.noteFailure(result.err)
	}
	if handled > 0 {
		if err := l.commit(ctx, result.handled[handled-1]); err != nil {
			return err
		}
	}
	if result.err == nil || left == 0 {
		return nil
	}
	return l.retryThrough(ctx, result.left[min(left, o.size.events())-1])
}

func (o *owner) noteFailure(err error) {
	o.failures++
	o.retryAt = time.Now().Add(max(retryDelays.Delay(o.failures), RetryAfter(err)))
	o.stats.failures.Add(1)
	o.stats.noteError(err)
	o.warnings.Warn("webhook delivery failed; retrying", err.Error())
}

// finish waits briefly for the request in flight, if there is one.
func (o *owner) finish(ctx context.Context, l *ledger, inFlight <-chan outcome) {
	if inFlight == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	select {
	case result := <-inFlight:
		_ = o.settle(ctx, l, result) // At worst, the next owner repeats the request.
	case <-ctx.Done():
	}
}

// upkeep evicts dead nodes, asks for missing reports, and keeps the backlog and the logs bounded.
func (o *owner) upkeep(ctx context.Context, l *ledger) error {
	o.members.requestReports(o.partition, l.nodes)
	for node := range l.nodes {
		if !o.members.dead(node) {
			continue
		}
		if err := l.record(ctx, changeEntry{Type: typeEvict, Node: node}); err != nil {
			return err
		}
	}
	if overdue(l.state) {
		return o.giveUp(ctx, l)
	}
	if time.Since(o.verified) >= verifyInterval && !o.members.vouchesFor(o.partition, l.at) {
		o.verified = time.Now()
		if err := l.verify(ctx); err != nil {
			return err
		}
	}
	if l.compactionDue() {
		return l.compact(ctx)
	}
	return nil
}

func overdue(s *state) bool {
	if len(s.backlog) == 0 {
		return false
	}
	return s.backlogBytes > maxBacklogBytes+s.subjectBytes || time.Since(s.backlog[0].Time) > maxBacklogAge
}

func (o *owner) giveUp(ctx context.Context, l *ledger) error {
	if err := l.record(ctx, changeEntry{Type: typeReset}); err != nil {
		return err
	}
	o.stats.dropped.Add(uint64(len(l.backlog)))
	o.Logger.Error("webhook backlog too old or too large; replacing it by a reset event", "partition", o.partition, "events", len(l.backlog))
	return nil
}
