package cluster_test

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/internal/node/cluster"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/streamtest"
	"github.com/tidewire/tidewire/stream"
)

// obeying is a node that notes what it has done.
type obeying struct {
	*cluster.Cluster
	link *streamtest.Link

	mu   sync.Mutex // guards done
	done map[string]bool
}

// Links to the store fail, another engine takes it over, and it loses everything. Afterwards each
// node has obeyed each order of the others, or has sent its clients away since.
// Shows C11.
func TestEachNodeObeysEachOrder(t *testing.T) {
	t.Parallel()
	for seed := range uint64(30) {
		synctest.Test(t, func(t *testing.T) { runOrders(t, testenv.NewRand(seed, 1), seed) })
		if t.Failed() {
			return
		}
	}
}

func runOrders(t *testing.T, rnd *rand.Rand, seed uint64) {
	engine := &streamtest.Failover{Store: stream.NewMemory(stream.MemoryOptions{})}
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	network := testenv.Rand(t)
	nodes := make([]*obeying, 3)
	var given []string
	var mu sync.Mutex // guards given
	for i := range nodes {
		n := &obeying{link: streamtest.NewLink(t, engine, slow(network)), done: map[string]bool{}}
		note := func(orders ...string) {
			n.mu.Lock()
			defer n.mu.Unlock()
			for _, o := range orders {
				n.done[o] = true
			}
		}
		n.Cluster = cluster.New(cluster.Config{
			Store: n.link, Orders: n.link, Name: fmt.Sprint("n", i), Logger: slog.New(slog.DiscardHandler),
			Obey: func(o cluster.Order) { note(o.Actor) },
			Spread: func() {
				mu.Lock()
				all := append([]string(nil), given...)
				mu.Unlock()
				note(all...)
			},
			Changed: func() {}, Forgotten: func() {}, Lost: func() {},
		})
		running.Go(func() { n.Run(ctx) })
		nodes[i] = n
	}
	time.Sleep(5 * time.Second)
	for step := range 60 {
		i := rnd.IntN(len(nodes))
		n := nodes[i]
		switch k := rnd.IntN(20); {
		case k < 8:
			actor := fmt.Sprint(step)
			mu.Lock()
			given = append(given, actor)
			mu.Unlock()
			if n.Give(ctx, cluster.Order{Do: "disconnect", Actor: actor}) != nil {
				n.mu.Lock()
				n.done["failed "+actor] = true
				n.mu.Unlock()
				for _, o := range nodes {
					o.mu.Lock()
					o.done[actor] = true
					o.mu.Unlock()
				}
			}
			n.mu.Lock()
			n.done[actor] = true // it has done its part itself
			n.mu.Unlock()
		case k < 11:
			n.link.Cut(rnd.IntN(2) == 0)
		case k < 12:
			engine.TakeOver()
		case k < 13:
			if err := engine.Reset(ctx, "cluster/orders"); err != nil {
				t.Error(err)
			}
		default:
			time.Sleep(time.Duration(rnd.IntN(4000)) * time.Millisecond)
		}
	}
	for _, n := range nodes {
		n.link.Cut(false)
	}
	time.Sleep(30 * time.Second)
	for i, n := range nodes {
		if !n.Ready() {
			t.Errorf("seed %d: node %d is not ready", seed, i)
		}
		n.mu.Lock()
		for _, o := range given {
			if !n.done[o] {
				t.Errorf("seed %d: node %d has not obeyed order %s", seed, i, o)
			}
		}
		n.mu.Unlock()
	}
	stop()
	running.Wait()
}

// slow takes its time, and loses and doubles pushes.
func slow(rnd *rand.Rand) streamtest.Network {
	return func(p streamtest.Packet, _ string) (time.Duration, int) {
		takes, times := time.Duration(rnd.IntN(200))*time.Millisecond, 1
		if p == streamtest.Push {
			times = []int{0, 1, 1, 2}[rnd.IntN(4)]
		}
		return takes, times
	}
}

// A node takes clients before it has reached the engine. It cannot know which orders of that time
// concern them, so they reconnect. A node that reaches the engine at once keeps its clients.
// Shows C11.
func TestNodeThatStartsCutOffSendsItsClientsAway(t *testing.T) {
	t.Parallel()
	for cutOff, want := range map[bool]int32{true: 1, false: 0} {
		synctest.Test(t, func(t *testing.T) {
			link := streamtest.NewLink(t, stream.NewMemory(stream.MemoryOptions{}), streamtest.Lossy)
			link.Cut(cutOff)
			var missed atomic.Int32
			c := cluster.New(cluster.Config{
				Store: link, Orders: link, Name: "n", Logger: slog.New(slog.DiscardHandler),
				Missed: func() { missed.Add(1) },
				Spread: func() {}, Changed: func() {}, Forgotten: func() {}, Lost: func() {}, Obey: func(cluster.Order) {},
			})
			ctx, stop := context.WithCancel(t.Context())
			var running sync.WaitGroup
			running.Go(func() { c.Run(ctx) })
			time.Sleep(5 * time.Second)
			link.Cut(false)
			time.Sleep(5 * time.Second)
			if got := missed.Load(); got != want || !c.Ready() {
				t.Errorf("cut off at first: %v; Missed was called %d times, want %d; ready: %v", cutOff, got, want, c.Ready())
			}
			stop()
			running.Wait()
		})
	}
}
