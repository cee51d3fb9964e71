package integration_test

import (
	"context"
	"log/slog"
	"testing"
	"time"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/streamtest"
	"github.com/tidewire/tidewire/storage/nats"
	"github.com/tidewire/tidewire/storage/redis"
	"github.com/tidewire/tidewire/stream"
)

// A week passes in a cluster in which nobody has given an order. Names without a log then have
// another epoch, and no client is sent away for that.
func TestClientsStayWhenAWeekBegins(t *testing.T) {
	testenv.RealTime(t)
	type engine interface {
		stream.Store
		Run(ctx context.Context) error
		Close()
	}
	quiet := slog.New(slog.DiscardHandler)
	for name, open := range map[string]func(t *testing.T, now func() time.Time) (engine, error){
		"Redis": func(t *testing.T, now func() time.Time) (engine, error) {
			return redis.New(redis.Options{URL: "redis://" + testenv.Redis(t).Addr, Now: now, Logger: quiet})
		},
		"NATS": func(t *testing.T, now func() time.Time) (engine, error) {
			return nats.New(nats.Options{URL: "nats://" + testenv.JetStream(t).Addr, Now: now, Logger: quiet})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			clock := streamtest.NewClock()
			store, err := open(t, clock.Now)
			if err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithCancel(context.Background())
			done := make(chan error, 1)
			go func() { done <- store.Run(ctx) }()
			t.Cleanup(func() {
				cancel()
				if err := <-done; err != nil {
					t.Error(err)
				}
				store.Close()
			})
			s := start(t, tidewire.Options{Cluster: &tidewire.Cluster{Store: store}, DrainWindow: time.Hour})
			seen := func() bool { n := s.Nodes(); return len(n) == 1 && n[0].Seen.Equal(clock.Now()) }
			testenv.Eventually(t, "the node is there", seen)
			c := s.connect()
			c.subscribe("s", "open.a")
			for range 3 { // it looks for orders after each beat
				clock.Add(8 * 24 * time.Hour)
				testenv.Eventually(t, "the next beat", seen)
			}
			if _, err := s.Publish(t.Context(), "open.a", 1, tidewire.PublishOptions{}); err != nil {
				t.Fatal(err)
			}
			if m := c.await("the message", func(m message) bool { return m.Type == "message" || m.Type == "reconnect" }); m.Type == "reconnect" {
				t.Error("the clients are sent away")
			}
		})
	}
}
