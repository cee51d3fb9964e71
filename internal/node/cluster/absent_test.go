package cluster_test

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/internal/node/cluster"
	"github.com/tidewire/tidewire/internal/testenv/streamtest"
	"github.com/tidewire/tidewire/stream"
)

// join runs a node until stop is called, or the test ends.
func join(t *testing.T, engine stream.Store, address string, reload func(context.Context, string)) (c *cluster.Cluster, link *streamtest.Link, stop func()) {
	link = streamtest.NewLink(t, engine, func(streamtest.Packet, string) (time.Duration, int) { return 0, 1 })
	c = cluster.New(cluster.Config{
		Store: link, Orders: link, Name: "n", Address: address, Logger: slog.New(slog.DiscardHandler), Reload: reload,
		Spread:  func() { t.Error("clients were sent away") },
		Changed: func() {}, Forgotten: func() {}, Lost: func() {}, Obey: func(cluster.Order) {},
	})
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { c.Run(ctx) })
	stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(stop)
	return c, link, stop
}

func TestSilentNodeIsAbsentForAWhile(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		engine := stream.NewMemory(stream.MemoryOptions{})
		observer, _, _ := join(t, engine, "", nil)
		want := func(what string, passed time.Duration, absent int) {
			t.Helper()
			time.Sleep(passed)
			if got := observer.Absent(); len(got) != absent {
				t.Errorf("%s: Absent = %v, want %d", what, got, absent)
			}
		}
		_, link, stop := join(t, engine, "http://b.test", nil)
		want("both are there", 5*time.Second, 0)
		link.Cut(true)
		want("it is cut off", 20*time.Second, 1)
		link.Cut(false)
		want("it is back", 10*time.Second, 0)
		link.Cut(true)
		stop()
		want("it has crashed", 20*time.Second, 1)
		_, _, stop = join(t, engine, "http://b.test", nil)
		want("it was restarted", 5*time.Second, 0)
		stop()
		want("it has shut down", 20*time.Second, 0)
		_, link, stop = join(t, engine, "http://c.test", nil)
		want("another has come", 5*time.Second, 0)
		link.Cut(true)
		stop()
		want("that one has crashed", 4*time.Minute, 1)
		want("it is given up", 2*time.Minute, 0)
	})
}

func TestOnlyANodeThatWasAwayIsUnreadyWhileItReloads(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		engine := stream.NewMemory(stream.MemoryOptions{})
		slowly := func(context.Context, string) { time.Sleep(time.Minute) }
		giver, _, _ := join(t, engine, "", func(context.Context, string) { t.Error("a node applied its own order") })
		present, _, _ := join(t, engine, "", slowly)
		away, link, _ := join(t, engine, "", slowly)
		time.Sleep(5 * time.Second)
		link.Cut(true)
		if err := giver.Give(t.Context(), cluster.Order{Reload: "1"}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(20 * time.Second)
		link.Cut(false)
		for range 300 {
			time.Sleep(100 * time.Millisecond)
			if !present.Ready() || away.Ready() {
				t.Fatalf("while reloading, Ready = %t for the present node and %t for the other", present.Ready(), away.Ready())
			}
		}
		time.Sleep(time.Minute)
		if !away.Ready() {
			t.Error("the node is not ready after its reload")
		}
	})
}
