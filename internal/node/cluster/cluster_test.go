package cluster_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/tidewire/tidewire/internal/node/cluster"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/streamtest"
	"github.com/tidewire/tidewire/stream"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// A node that alone cannot reach the store sends its clients to the others. If no other node is
// ready, its clients stay.
// Shows C13.
func TestClientsLeaveANodeWithoutTheStoreIfAnotherIsBetter(t *testing.T) {
	t.Parallel()
	var ready atomic.Bool
	other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if !ready.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	defer other.Close()
	synctest.Test(t, func(t *testing.T) {
		engine := stream.NewMemory(stream.MemoryOptions{})
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		var sent atomic.Int32
		links := []*streamtest.Link{}
		for _, address := range []string{"http://127.0.0.1:1", other.URL} {
			link := streamtest.NewLink(t, engine, streamtest.Lossy)
			links = append(links, link)
			c := cluster.New(cluster.Config{
				Store: link, Orders: link, Name: "n", Address: address, Logger: slog.New(slog.DiscardHandler),
				Spread: func() { sent.Add(1) }, Changed: func() {}, Forgotten: func() {}, Lost: func() {}, Obey: func(cluster.Order) {},
			})
			running.Go(func() { c.Run(ctx) })
		}
		want := func(what string, passed time.Duration, n int32) {
			t.Helper()
			time.Sleep(passed)
			if got := sent.Load(); got != n {
				t.Errorf("%s: clients were sent away %d times, want %d", what, got, n)
			}
		}
		want("all is well", 40*time.Second, 0)
		links[0].Cut(true)
		want("the other is not ready either", 5*time.Minute, 0)
		ready.Store(true)
		want("the other has just recovered", 9*time.Second, 0)
		want("the other is ready", 3*time.Second, 1)
		links[0].Cut(false)
		want("the store is back", time.Minute, 1)
		links[0].Cut(true)
		want("a short cut", 12*time.Second, 1)
		links[0].Cut(false)
		want("the store is back again", time.Minute, 1)
		stop()
		running.Wait()
	})
}

// Two nodes with one cluster.address are named in the log. A node that was started again at its
// address is none of them.
func TestNodesWithOneAddressAreNamed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		engine := stream.NewMemory(stream.MemoryOptions{})
		var log bytes.Buffer
		logger := slog.New(slog.NewTextHandler(&log, nil)) // which locks
		start := func() (stop func()) {
			link := streamtest.NewLink(t, engine, streamtest.Lossy)
			c := cluster.New(cluster.Config{
				Store: link, Orders: link, Name: "n", Address: "http://10.0.0.7:8080", Logger: logger,
				Spread: func() {}, Changed: func() {}, Forgotten: func() {}, Lost: func() {}, Obey: func(cluster.Order) {},
			})
			ctx, cancel := context.WithCancel(t.Context())
			done := make(chan struct{})
			go func() { defer close(done); c.Run(ctx) }()
			return func() {
				link.Cut(true) // it says nothing more
				cancel()
				<-done
			}
		}
		named := func(what string, n int) {
			t.Helper()
			time.Sleep(time.Minute)
			synctest.Wait()
			if got := strings.Count(log.String(), "set a unique cluster.address"); got != n {
				t.Errorf("%s: %d lines, want %d\n%s", what, got, n, log.String())
			}
		}
		first := start()
		time.Sleep(time.Minute)
		first()
		defer start()()
		named("started again", 0)
		defer start()()
		named("two with one address", 2)
	})
}

// The clock of the store jumps, as when another server takes over whose clock is minutes off. No
// node is taken for dead, orders are obeyed, and a node that ends is gone soon.
// Shows C11 and C14.
func TestClockOfTheStoreMayJump(t *testing.T) {
	t.Parallel()
	for _, jump := range []time.Duration{-10 * time.Minute, 10 * time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			var off atomic.Int64
			engine := stream.NewMemory(stream.MemoryOptions{Now: func() time.Time { return time.Now().Add(time.Duration(off.Load())) }})
			ctx, stop := context.WithCancel(t.Context())
			var running sync.WaitGroup
			var forgotten, obeyed atomic.Int32
			var nodes []*cluster.Cluster
			var links []*streamtest.Link
			for range 3 {
				link := streamtest.NewLink(t, engine, streamtest.Lossy)
				c := cluster.New(cluster.Config{
					Store: link, Orders: link, Name: "n", Logger: slog.New(slog.DiscardHandler),
					Forgotten: func() { forgotten.Add(1) }, Obey: func(cluster.Order) { obeyed.Add(1) },
					Spread: func() {}, Changed: func() {}, Lost: func() {},
				})
				running.Go(func() { c.Run(ctx) })
				nodes, links = append(nodes, c), append(links, link)
			}
			order := func(n int32) {
				t.Helper()
				if err := nodes[0].Give(ctx, cluster.Order{Do: "disconnect"}); err != nil {
					t.Fatal(err)
				}
				if time.Sleep(time.Second); obeyed.Load() != n {
					t.Errorf("a jump of %s: %d orders were obeyed, want %d", jump, obeyed.Load(), n)
				}
			}
			time.Sleep(20 * time.Second)
			order(2)
			off.Store(int64(jump))
			order(4)
			time.Sleep(20 * time.Second)
			if n := forgotten.Load(); n > 0 || len(nodes[0].Nodes()) != 3 {
				t.Errorf("a jump of %s: nodes were taken for dead %d times", jump, n)
			}
			links[2].Cut(true)
			if time.Sleep(20 * time.Second); len(nodes[0].Nodes()) != 2 {
				t.Errorf("a jump of %s: a node that has ended is there", jump)
			}
			stop()
			running.Wait()
		})
	}
}

// A node that was frozen says once more that it is here before it reads that it is out. It is
// listed once all the same.
// Shows C09.
func TestFrozenNodeIsListedOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := stream.NewMemory(stream.MemoryOptions{})
		c := cluster.New(cluster.Config{
			Store: store, Orders: store, Name: "n", Logger: slog.New(slog.DiscardHandler),
			Spread: func() {}, Changed: func() {}, Forgotten: func() {}, Lost: func() {}, Obey: func(cluster.Order) {},
		})
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { c.Run(ctx) })
		time.Sleep(time.Second)
		was := c.Name()
		for _, say := range []string{"out", "here"} {
			if _, err := store.Append(ctx, "cluster/nodes", fmt.Appendf(nil, `{"type":%q,"node":%q}`, say, was), stream.AppendOptions{}); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Second)
		if nodes := c.Nodes(); len(nodes) != 1 || nodes[0].Name == was {
			t.Errorf("%s is one of %+v", was, nodes)
		}
		stop()
		running.Wait()
	})
}

// The clients of a node that stops have ten seconds to come to another one. A node that starts
// later does not wait for them.
// Shows C08.
func TestClientsOfANodeThatStopsAreOnTheirWay(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := stream.NewMemory(stream.MemoryOptions{})
		run := func() (c *cluster.Cluster, stop func()) {
			c = cluster.New(cluster.Config{
				Store: store, Orders: store, Name: "n", Logger: slog.New(slog.DiscardHandler),
				Spread: func() {}, Changed: func() {}, Forgotten: func() {}, Lost: func() {}, Obey: func(cluster.Order) {},
			})
			ctx, cancel := context.WithCancel(t.Context())
			var running sync.WaitGroup
			running.Go(func() { c.Run(ctx) })
			time.Sleep(time.Second)
			return c, func() { cancel(); running.Wait() }
		}
		old, stop := run()
		stays, end := run()
		defer end()
		stop()
		time.Sleep(8 * time.Second)
		if !stays.Alive(old.Name()) || len(stays.Nodes()) != 1 {
			t.Errorf("the clients of a node that has stopped have left: %+v", stays.Nodes())
		}
		fresh, end := run()
		defer end()
		if fresh.Alive(old.Name()) {
			t.Error("a new node waits for clients of one that had stopped before")
		}
		if time.Sleep(6 * time.Second); stays.Alive(old.Name()) {
			t.Error("the clients of a node that has stopped are there for ever")
		}
	})
}

// A request that another node has passed on is good if the clocks of the two are minutes apart. Its
// form stays as it is, as nodes of two versions run side by side.
// Shows C14.
func TestRequestsArePassedOnBetweenClocksThatDiffer(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := stream.NewMemory(stream.MemoryOptions{})
		if _, err := store.Append(t.Context(), "cluster/secret", []byte("secret"), stream.AppendOptions{}); err != nil {
			t.Fatal(err)
		}
		c := cluster.New(cluster.Config{Store: store, Orders: store, Name: "n", Lost: func() {}})
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/v1/objects/a%20b?wait=1", nil)
		if err := c.Sign(t.Context(), r, "10.0.0.1"); err != nil {
			t.Fatal(err)
		}
		const written = "10.0.0.1 946684800 05d86d2f22c80b49f50f5c880edd6e2e411f819cd18f2b139390409d851c4f6e"
		if h := r.Header.Get("Tidewire-Forwarded"); h != written {
			t.Errorf("the header is %s, want %s", h, written)
		}
		for _, good := range []bool{true, true, false} {
			if client, ok := c.Signed(r); ok != good || client != "10.0.0.1" {
				t.Errorf("%s: taken for one of %q: %t, want %t", time.Now(), client, ok, good)
			}
			time.Sleep(9 * time.Minute)
		}
	})
}

// After a failover the log of the nodes is read from its beginning. Nobody waits again for the
// clients of a node that stopped long ago.
// Shows C08.
func TestClientsOfANodeThatStoppedLongAgoDoNotComeBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := &streamtest.Failover{Store: stream.NewMemory(stream.MemoryOptions{})}
		run := func() (c *cluster.Cluster, stop func()) {
			c = cluster.New(cluster.Config{
				Store: store, Orders: store, Name: "n", Logger: slog.New(slog.DiscardHandler),
				Spread: func() {}, Changed: func() {}, Forgotten: func() {}, Lost: func() {}, Obey: func(cluster.Order) {},
			})
			ctx, cancel := context.WithCancel(t.Context())
			var running sync.WaitGroup
			running.Go(func() { c.Run(ctx) })
			time.Sleep(time.Second)
			return c, func() { cancel(); running.Wait() }
		}
		stays, end := run()
		defer end()
		old, stop := run()
		stop()
		time.Sleep(time.Minute)
		store.TakeOver()
		for range 100 {
			time.Sleep(100 * time.Millisecond)
			if stays.Alive(old.Name()) {
				t.Fatal("the clients of a node that stopped a minute ago are there again")
			}
		}
	})
}

// A node that ends leaves no connection to another node.
func TestConnectionsToOtherNodesEndWithTheNode(t *testing.T) {
	t.Parallel()
	var open atomic.Int32
	other := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	other.Config.ConnState = func(_ net.Conn, s http.ConnState) {
		switch s {
		case http.StateNew:
			open.Add(1)
		case http.StateClosed:
			open.Add(-1)
		}
	}
	other.Start()
	defer other.Close()
	store := stream.NewMemory(stream.MemoryOptions{})
	if _, err := store.Append(t.Context(), "cluster/nodes", fmt.Appendf(nil, `{"type":"here","node":"other","address":%q}`, other.URL), stream.AppendOptions{}); err != nil {
		t.Fatal(err)
	}
	c := cluster.New(cluster.Config{
		Store: store, Orders: store, Name: "n", Logger: slog.New(slog.DiscardHandler),
		Spread: func() {}, Changed: func() {}, Forgotten: func() {}, Lost: func() {}, Obey: func(cluster.Order) {},
	})
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { c.Run(ctx) })
	testenv.Eventually(t, "both nodes are there", func() bool { return len(c.Nodes()) == 2 })
	if answers, others := c.Ask(httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/v1/channels/a", nil)); len(answers) != 1 || others != 1 {
		t.Errorf("%d of %d nodes have answered", len(answers), others)
	}
	stop()
	running.Wait()
	testenv.Eventually(t, "no connection is left", func() bool { return open.Load() == 0 })
}
