package turn_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/tidewire/tidewire/internal/base/turn"
)

func TestWaitersWorkTogetherOnlyAfterAFailure(t *testing.T) {
	for name, c := range map[string]struct {
		result      error
		isCancelled bool
		want        int64
	}{
		"success":      {nil, false, 1},
		"cancellation": {context.Canceled, true, 1},
		"failure":      {errors.New("away"), false, 3},
	} {
		synctest.Test(t, func(t *testing.T) {
			var (
				shared  turn.Turn
				all     sync.WaitGroup
				working atomic.Int64
			)
			first, others := make(chan error), make(chan error)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			all.Go(func() { _ = shared.Do(ctx, func() error { return <-first }) })
			synctest.Wait()
			for range 3 {
				all.Go(func() {
					err := shared.Do(t.Context(), func() error {
						working.Add(1)
						return <-others
					})
					if err != nil {
						t.Errorf("%s: a waiter got %v", name, err)
					}
				})
			}
			synctest.Wait()
			if working.Load() != 0 {
				t.Errorf("%s: a caller works beside the first", name)
			}
			if c.isCancelled {
				cancel()
			}
			first <- c.result
			synctest.Wait()
			if got := working.Load(); got != c.want {
				t.Errorf("%s: %d waiters work at once, want %d", name, got, c.want)
			}
			close(others)
			all.Wait()
		})
	}
}

func TestWaitingEndsWithTheContext(t *testing.T) {
	var shared turn.Turn
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	err := shared.Do(t.Context(), func() error { return shared.Do(ended, nil) })
	if !errors.Is(err, context.Canceled) {
		t.Errorf("Do = %v, want the error of the context", err)
	}
}
