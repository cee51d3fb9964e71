package hub_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/testenv"
)

func TestFlushIntervalBatchesWrites(t *testing.T) {
	eachPath(t, func(t *testing.T, p path) {
		s := p.serve(t, hub.Options{QueueMessages: 80}, nil)
		client, conn := s.dial(t)
		publish := func(channel string, n int, interval time.Duration) (sent []string) {
			if !conn.Joined(channel) {
				if err := conn.Join(channel, hub.Everyone, nil); err != nil {
					t.Fatal(err)
				}
			}
			for i := range n {
				sent = append(sent, fmt.Sprint(channel, i))
				if _, err := s.Publish(channel, hub.Message{Encode: text(sent[i]), FlushInterval: interval}); err != nil {
					t.Fatal(err)
				}
			}
			return sent
		}
		if err := conn.Join("slow", hub.Everyone, []byte("joined")); err != nil {
			t.Fatal(err)
		}
		client.want("joined")
		testenv.Eventually(t, "the worker is done", conn.Flushed)
		before := s.Stats().Writes
		held := publish("slow", 9, time.Hour)
		if !conn.Flushed() || s.Stats().Writes != before {
			t.Fatal("a write began within the interval")
		}
		client.want(append(held, publish("slow", 1, time.Hour)...)...) // an eighth of the queue
		testenv.Eventually(t, "the worker is done", conn.Flushed)
		if n := s.Stats().Writes - before; n != 1 {
			t.Errorf("ten messages took %d writes, want 1", n)
		}

		client.want(append(publish("slow", 2, time.Hour), publish("urgent", 1, 0)...)...)
		for range 2 {
			client.want(publish("timed", 3, time.Millisecond)...)
		}
	})
}
