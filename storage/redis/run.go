package redis

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/redis/rueidis"

	"github.com/tidewire/tidewire/internal/base/backoff"
)

// Run does what the store needs until ctx ends. It has then stopped every goroutine. A server that
// is away does not end it.
func (s *Store) Run(ctx context.Context) error {
	if s.running.Swap(true) {
		return errors.New("redis: Run was called twice")
	}
	defer s.end()
	defer context.AfterFunc(ctx, s.end)() // nobody waits for a silent server
	var tasks sync.WaitGroup
	defer tasks.Wait()
	tasks.Go(func() { s.tails.Run(ctx) })
	ears, err := s.listener(ctx)
	if err != nil {
		return nil // ctx has ended
	}
	defer ears.Close()
	s.deaf.Store(parts)
	var listening sync.WaitGroup
	listening.Go(func() { s.watchRole(ctx, ears) })
	for p := range parts {
		listening.Go(func() { s.follow(ctx, ears, p) })
	}
	listening.Wait()
	return nil
}

// again is how soon what has failed is tried again.
var again = backoff.Backoff{Initial: 100 * time.Millisecond, Max: 2 * time.Second, Jitter: true}

// listener connects a client for the pushes. It has a connection of its own, so that a flood of
// pushes does not delay the answers.
func (s *Store) listener(ctx context.Context) (rueidis.Client, error) {
	o := s.server
	o.DisableRetry = true // whoever subscribes again must compare the logs
	for attempt := 1; ; attempt++ {
		c, err := connect(o)
		if err == nil {
			return c, nil
		}
		if attempt == 1 {
			s.log.Warn("cluster engine unavailable", "error", err)
		}
		if !backoff.Sleep(ctx, again.Delay(attempt)) {
			return nil, ctx.Err()
		}
	}
}

// follow listens to the pushes of a part, and subscribes again when the subscription is lost.
func (s *Store) follow(ctx context.Context, ears rueidis.Client, part int) {
	for attempt := 1; ; attempt++ {
		heard, err := s.listen(ctx, ears, part)
		if ctx.Err() != nil {
			return
		}
		if heard {
			attempt = 1
			if s.deaf.Add(1) == 1 {
				s.log.Warn("cluster engine unavailable", "error", err)
			}
		}
		if !backoff.Sleep(ctx, again.Delay(attempt)) {
			return
		}
	}
}

// listen takes pushes until the subscription is lost. It reports whether there was one.
func (s *Store) listen(ctx context.Context, ears rueidis.Client, part int) (heard bool, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	subscribed := make(chan struct{}, 1)
	var comparing sync.WaitGroup
	defer comparing.Wait()
	defer cancel(nil)
	comparing.Go(func() {
		select {
		case <-subscribed:
		case <-ctx.Done():
			return
		}
		if err := s.compare(ctx, part); err != nil {
			cancel(err)
			return
		}
		heard = true
		if s.deaf.Add(-1) == 0 {
			s.log.Info("cluster engine connected", "prefix", s.opts.Prefix)
		}
	})
	hooked := rueidis.WithOnSubscriptionHook(ctx, func(rueidis.PubSubSubscription) {
		select {
		case subscribed <- struct{}{}:
		default:
		}
	})
	err = ears.Receive(hooked, ears.B().Ssubscribe().Channel(s.channel(part)).Build(), s.heard)
	cancel(err)
	comparing.Wait()
	return heard, context.Cause(ctx)
}

// compare looks whether the watched logs of a part have more than their watchers know.
func (s *Store) compare(ctx context.Context, of int) error {
	for _, name := range s.tails.Watched() {
		if part(name) != of {
			continue
		}
		head, err := s.Head(ctx, name) // the other parts ask at the same time, which goes together
		if err != nil {
			return err
		}
		s.tails.Check(name, head)
	}
	return nil
}
