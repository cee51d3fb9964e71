package webhooks

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/stream"
)

// room is a single node with one channel, whose handler the test provides.
type room struct {
	store   *stream.Memory
	service *Service
	running *task
	members int

	mu      sync.Mutex // guards below
	handler func(context.Context, []Event) error
	batches [][]uint64 // the numbers of the events of each request
}

func newRoom(t *testing.T) *room {
	r := &room{store: stream.NewMemory(stream.MemoryOptions{}), handler: eachTakes(0)}
	r.restart()
	t.Cleanup(func() { r.running.stop() })
	time.Sleep(time.Second) // The first reset is delivered.
	r.takeBatches()
	return r
}

func (r *room) restart() {
	r.running.stop()
	r.service = New(Config{Store: r.store, Grace: time.Hour, Timeout: 5 * time.Second, Logger: slog.New(slog.DiscardHandler), Deliver: r.deliver})
	r.service.Enable()
	r.running = start(context.Background(), r.service.Run)
}

func (r *room) deliver(ctx context.Context, b Batch) error {
	if b.Partition != (Subject{Channel: "room.1"}).partition() {
		return nil
	}
	var seqs []uint64
	for _, e := range b.Events {
		seqs = append(seqs, e.Seq)
	}
	r.mu.Lock()
	r.batches = append(r.batches, seqs)
	handler := r.handler
	r.mu.Unlock()
	return handler(ctx, b.Events)
}

func (r *room) handleBy(handler func(context.Context, []Event) error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.handler = handler
}

func (r *room) enter(members int) {
	k := &r.service.trackers[Subject{Channel: "room.1"}.partition()]
	time.Sleep(reportInterval)
	for range members {
		r.members++
		k.acquire(Subject{Channel: "room.1", Actor: fmt.Sprint(r.members)}, both, nil)
	}
}

func (r *room) takeBatches() [][]uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	batches := r.batches
	r.batches = nil
	return batches
}

// sizesOf lets members enter while the handler is busy with another, so that all of them wait, and
// returns the sizes of their requests.
func (r *room) sizesOf(members int, handler func(context.Context, []Event) error) (sizes []int) {
	r.handleBy(eachTakes(time.Second))
	r.enter(1)
	time.Sleep(500 * time.Millisecond)
	r.takeBatches()
	r.handleBy(handler)
	r.enter(members)
	time.Sleep(2 * time.Minute)
	for _, batch := range r.takeBatches() {
		sizes = append(sizes, len(batch))
	}
	return sizes
}

// eachTakes is a handler that knows nothing of acknowledgements.
func eachTakes(d time.Duration) func(context.Context, []Event) error {
	return func(ctx context.Context, events []Event) error {
		backoff.Sleep(ctx, d*time.Duration(len(events)))
		return ctx.Err()
	}
}

// Shows D12.
func TestSlowHandlerMakesProgress(t *testing.T) {
	t.Parallel()
	atMost := func(n int, err error) func(context.Context, []Event) error {
		return func(_ context.Context, events []Event) error {
			if len(events) <= n {
				return nil
			}
			return &Progress{Seq: events[n-1].Seq, Err: err}
		}
	}
	behindProxy := func(_ context.Context, events []Event) error {
		if len(events) > 60 {
			return &ResponseError{Status: 504}
		}
		return nil
	}
	for _, c := range []struct {
		name     string
		members  int
		handler  func(context.Context, []Event) error
		want     []int
		failures uint64
	}{
		{"80 ms for an event", 150, eachTakes(80 * time.Millisecond), []int{100, 50, 50, 50}, 1},
		{"3 s for an event", 4, eachTakes(3 * time.Second), []int{4, 2, 1, 1, 1, 1}, 2},
		{"a proxy's timeout", 100, behindProxy, []int{100, 50, 50}, 1},
		{"acknowledges a part", 150, atMost(60, nil), []int{100, 90, 30}, 0},
		{"fails after a part", 150, atMost(60, errFault), []int{100, 40, 50}, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRoom(t)
				if got := r.sizesOf(c.members, c.handler); !slices.Equal(got, c.want) {
					t.Errorf("the requests had %v events, want %v", got, c.want)
				}
				want := uint64(partitions + r.members)
				if s := r.service.Status(); s.Delivered != want || s.Backlog != 0 || s.Failures != c.failures {
					t.Errorf("status = %+v, want %d delivered and %d failures", s, want, c.failures)
				}
			})
		})
	}
}

func TestBatchGrowsWhenTheHandlerIsFastAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRoom(t)
		r.sizesOf(100, eachTakes(300*time.Millisecond))
		if got, want := r.sizesOf(280, eachTakes(time.Millisecond)), []int{12, 24, 48, 96, 100}; !slices.Equal(got, want) {
			t.Errorf("the requests had %v events, want %v", got, want)
		}
	})
}

// The numbers of a batch make its Webhook-Id.
func TestRetryHasTheSameEventsAlsoAfterARestart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRoom(t)
		r.handleBy(func(context.Context, []Event) error { return errFault })
		r.enter(1)
		for round := range 3 {
			time.Sleep(time.Second)
			r.enter(5)
			time.Sleep(time.Second)
			if round == 1 {
				l, err := r.service.load(t.Context(), Subject{Channel: "room.1"}.partition())
				if err = errors.Join(err, l.compact(t.Context())); err != nil {
					t.Fatal(err)
				}
			}
			r.restart()
		}
		time.Sleep(time.Second)
		batches := r.takeBatches()
		if different := slices.CompactFunc(slices.Clone(batches), slices.Equal); len(batches) < 4 || len(different) != 1 {
			t.Errorf("the requests were %v, want one batch several times", batches)
		}
		r.handleBy(eachTakes(0))
		time.Sleep(time.Minute)
		if got := r.service.Status(); got.Delivered != 16 {
			t.Errorf("status = %+v, want 16 delivered", got)
		}
	})
}

func TestAcknowledgementOfNothingIsAFailure(t *testing.T) {
	t.Parallel()
	if got := outcomeOf([]uint64{5, 6}, &Progress{Seq: 4}); got.err == nil || len(got.left) != 2 {
		t.Errorf("outcome = %+v, want an error and both events left", got)
	}
}

func TestRetryWaitsAsLongAsTheBackendAsks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRoom(t)
		r.handleBy(func(context.Context, []Event) error { return &ResponseError{Status: 429, RetryAfter: 5 * time.Second} })
		r.enter(1)
		time.Sleep(9 * time.Second)
		if got := len(r.takeBatches()); got != 2 {
			t.Errorf("%d requests in 9 s, want 2", got)
		}
	})
}
