package nats

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
)

// Run does what the store needs until ctx ends. It has then stopped every goroutine. Servers that
// are away do not end it.
func (s *Store) Run(ctx context.Context) error {
	if s.running.Swap(true) {
		return errors.New("nats: Run was called twice")
	}
	defer s.stop()
	s.work.Go(func() { s.tails.Run(s.life) })
	again := backoff.Backoff{Initial: 100 * time.Millisecond, Max: 5 * time.Second, Jitter: true}
	next := time.NewTimer(0)
	defer next.Stop()
	for attempt := 1; ; {
		select {
		case <-ctx.Done():
			return nil
		case <-s.compare:
		case <-next.C:
		}
		if err := s.compareAll(ctx); err == nil {
			attempt = 1
			next.Reset(recheck)
		} else {
			next.Reset(again.Delay(attempt))
			attempt++
		}
	}
}

// recheck is how often the store looks at the stream and the watched logs. Between the servers of a
// cluster pushes may be lost although the connection of the store stands.
const recheck = 30 * time.Second

// compareAll looks whether the watched logs have more than their watchers know, and tidies the idle
// ones.
func (s *Store) compareAll(ctx context.Context) error {
	limited := func(f func(ctx context.Context) error) error {
		ctx, cancel := context.WithTimeout(ctx, s.opts.Timeout)
		defer cancel()
		return f(ctx)
	}
	var l *link
	if err := limited(func(ctx context.Context) (err error) {
		if l, err = s.connect(ctx); err == nil {
			err = s.look(ctx, l)
		}
		return err
	}); err != nil {
		return err
	}
	var next atomic.Int64
	var comparing sync.WaitGroup
	names, errs := s.tails.Watched(), make([]error, comparers)
	for i := range errs {
		comparing.Go(func() {
			for errs[i] == nil {
				n := int(next.Add(1)) - 1
				if n >= len(names) {
					return
				}
				errs[i] = limited(func(ctx context.Context) error {
					_, last, err := s.last(ctx, names[n])
					if err == nil {
						s.tails.Check(names[n], s.head(last))
					}
					return err
				})
			}
		})
	}
	comparing.Wait()
	if err := errors.Join(errs...); err != nil {
		return err
	}
	return s.sweep(ctx, l)
}

// comparers is how many logs are compared at once.
const comparers = 16
