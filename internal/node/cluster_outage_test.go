package node

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/internal/testenv/streamtest"
	"github.com/tidewire/tidewire/stream"
)

func TestEachHourWithoutTheControlLogCounts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		engine := stream.NewMemory(stream.MemoryOptions{})
		link := streamtest.NewLink(t, engine, func(streamtest.Packet, string) (time.Duration, int) { return 0, 1 })
		var rounds atomic.Int64
		n, err := New(Options{
			Cluster: &Cluster{Store: engine, Durable: link}, Portable: true, Logger: slog.New(slog.DiscardHandler),
			Invalidate: func(string) { rounds.Add(1) },
		})
		if err != nil {
			t.Fatal(err)
		}
		var running sync.WaitGroup
		running.Go(func() { _ = n.Run(t.Context()) })
		t.Cleanup(running.Wait)
		for _, step := range []struct {
			name    string
			cut     bool
			minutes time.Duration
			want    int64
		}{
			{"an idle hour", false, 61, 0},
			{"a short outage", true, 10, 0},
			{"its end", false, 1, 0},
			{"almost an hour", true, 59, 0},
			{"the first hour", true, 2, 1},
			{"the second hour", true, 60, 2},
		} {
			link.Cut(step.cut)
			time.Sleep(step.minutes * time.Minute)
			if got := rounds.Load(); got != step.want {
				t.Errorf("after %s: %d rounds of reconnects, want %d", step.name, got, step.want)
			}
		}
	})
}

func TestLongOutageReconnectsOnlyCredentialsWithoutExpiry(t *testing.T) {
	t.Parallel()
	a := newClientApp(t, Options{})
	a.signIn("laptop", "ann")
	a.signIn("of-bob", "bob")
	a.change("of-bob", func(l *login) { l.lifetime = 24 * time.Hour })
	ann, bob := a.followInEveryWay("laptop"), a.followInEveryWay("of-bob")
	a.node.reconnectUnexpiring()
	a.publish("news")
	bob.wantText("news")
	ann.wantEnd("news")
}
