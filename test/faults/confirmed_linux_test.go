package faults

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/tidewire/tidewire/client"
	"github.com/tidewire/tidewire/internal/testenv"
)

// A subscriber gets every message whose publication began after its subscription was confirmed,
// also on a channel without history, and also when the message is published on another node.
func TestNoMessageIsLostAfterASubscriptionIsConfirmed(t *testing.T) {
	t.Parallel()
	t.Run("one node", func(t *testing.T) {
		s := newServer(t, "timing: {drain_window: 100ms}\n")
		s.start()
		defer s.signal(syscall.SIGTERM)
		subscribeWhilePublishing(t, s, s)
	})
	for name, start := range map[string]func(*testing.T) engine{"postgres": postgresEngine, "redis": redisEngine, "nats": natsEngine} {
		t.Run(name, func(t *testing.T) {
			f := newFleet(t, start(t))
			subscribeWhilePublishing(t, f.nodes[0].server, f.nodes[1].server)
		})
	}
}

// lateSubscriber subscribes while numbered messages are being published.
type lateSubscriber struct {
	mu        sync.Mutex // guards below
	confirmed bool
	first     int64 // the first message whose publication began after the confirmation
	got       []int64
}

// subscribeWhilePublishing uses a new channel in each round, so that its first subscriber also
// makes the node start to follow the channel.
func subscribeWhilePublishing(t *testing.T, publisher, node *server) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	clients := make([]*client.Client, 10)
	for i := range clients {
		c, err := client.New(client.Options{URL: "ws://" + node.addr, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		clients[i] = c
		running.Go(func() { _ = c.Run(ctx) })
	}
	for round := range 10 {
		channel := fmt.Sprint("room.", round)
		var begun atomic.Int64
		publish := func() { publisher.publish(channel, fmt.Sprint(begun.Add(1))) }
		var subscribers []*lateSubscriber
		for _, c := range clients {
			s := subscribeLate(t, c, channel, &begun)
			subscribers = append(subscribers, s)
			publish()
		}
		for _, s := range subscribers {
			testenv.Eventually(t, "the subscription is confirmed", s.isConfirmed)
		}
		publish()
		for i, s := range subscribers {
			what := fmt.Sprintf("subscriber %d of %s has every message since its confirmation", i, channel)
			testenv.Eventually(t, what, func() bool { return s.hasAllUpTo(begun.Load()) })
		}
	}
}

func subscribeLate(t *testing.T, c *client.Client, channel string, begun *atomic.Int64) *lateSubscriber {
	s := &lateSubscriber{}
	_, err := c.Subscribe(channel, client.SubscribeOptions{
		OnSubscribed: func(client.Subscribed) {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.confirmed = true
			s.first = begun.Load() + 1
		},
		OnMessage: func(m client.Message) {
			n, err := strconv.ParseInt(string(m.Data), 10, 64)
			if err != nil {
				t.Error(err)
			}
			s.mu.Lock()
			defer s.mu.Unlock()
			s.got = append(s.got, n)
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func (s *lateSubscriber) isConfirmed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.confirmed
}

func (s *lateSubscriber) hasAllUpTo(last int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for n := s.first; n <= last; n++ {
		if !slices.Contains(s.got, n) {
			return false
		}
	}
	return true
}
