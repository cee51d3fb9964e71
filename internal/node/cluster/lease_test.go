package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/internal/hub/barrier"
	"github.com/tidewire/tidewire/internal/node/cluster"
	"github.com/tidewire/tidewire/internal/node/cluster/enginetest"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/streamtest"
	"github.com/tidewire/tidewire/stream"
)

const (
	nodesLog  = "cluster/nodes"
	ordersLog = "cluster/orders"
	leaseWait = 275 * time.Millisecond
)

// fleet is nodes whose data is checked against the orders that were confirmed before it existed.
type fleet struct {
	t       *testing.T
	ctx     context.Context
	running sync.WaitGroup

	mu        sync.Mutex // guards below
	given     []string
	confirmed []string
}

type fleetNode struct {
	*cluster.Cluster
	obeyed    sync.Map
	delivered atomic.Int64
	unread    atomic.Int64 // of the deliveries, those that waited for no read
}

func newFleet(t *testing.T) *fleet {
	ctx, stop := context.WithCancel(context.Background())
	f := &fleet{t: t, ctx: ctx}
	t.Cleanup(func() {
		stop()
		f.running.Wait()
	})
	return f
}

func (f *fleet) start(store stream.Store) *fleetNode {
	n := &fleetNode{}
	n.Cluster = cluster.New(cluster.Config{
		Store: store, Orders: store, Name: "n", Logger: slog.New(slog.DiscardHandler), Barrier: barrier.New(),
		Obey: func(o cluster.Order) { n.obeyed.Store(o.Actor, true) },
		Missed: func() { // All clients are authorized again.
			f.mu.Lock()
			defer f.mu.Unlock()
			for _, actor := range f.given {
				n.obeyed.Store(actor, true)
			}
		},
		Spread: func() {}, Changed: func() {}, Forgotten: func() {}, Lost: func() {},
	})
	f.running.Go(func() { n.Run(f.ctx) })
	return n
}

// deliver has a node deliver data at an interval, until the test ends.
func (f *fleet) deliver(n *fleetNode, interval time.Duration) {
	f.running.Go(func() {
		for {
			select {
			case <-time.After(interval):
			case <-f.ctx.Done():
				return
			}
			f.mu.Lock()
			earlier := f.confirmed
			f.mu.Unlock()
			passed := n.Barrier.Passed()
			ticket := n.Barrier.Take()
			if n.Barrier.Wait(f.ctx, ticket) != nil {
				return
			}
			for _, actor := range earlier {
				if _, ok := n.obeyed.Load(actor); !ok {
					f.t.Errorf("%s delivered data from after order %s, which it has not obeyed; with a lease: %t; known nodes: %d",
						n.Name(), actor, ticket <= passed, len(n.Nodes()))
					return
				}
			}
			n.delivered.Add(1)
			if ticket <= passed {
				n.unread.Add(1)
			}
		}
	})
}

// order runs a revoking call, and returns how long it took.
func (f *fleet) order(call func(actor string) error) time.Duration {
	began := time.Now()
	f.mu.Lock()
	actor := fmt.Sprint(len(f.given))
	f.given = append(f.given, actor)
	f.mu.Unlock()
	if call(actor) == nil {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.confirmed = append(f.confirmed, actor)
	}
	return time.Since(began)
}

func (f *fleet) revoke(n *fleetNode) time.Duration {
	return f.order(func(actor string) error {
		n.obeyed.Store(actor, true)
		return n.Give(f.ctx, cluster.Order{Do: "disconnect", Actor: actor})
	})
}

// leasedDuring returns the share of a node's deliveries in a time that waited for no read.
func (n *fleetNode) leasedDuring(d time.Duration) float64 {
	delivered, unread := n.delivered.Load(), n.unread.Load()
	time.Sleep(d)
	return float64(n.unread.Load()-unread) / float64(n.delivered.Load()-delivered)
}

// Shows C11 and C22.
func TestOnlyBusyClustersUseLeasesAndWaitForThem(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		engine, f := enginetest.New(), newFleet(t)
		conn := engine.Connect(t)
		giver, busy := f.start(engine.Connect(t)), f.start(conn)
		f.deliver(giver, time.Second)
		time.Sleep(10 * time.Second)
		if took := f.revoke(giver); took != 0 {
			t.Errorf("a revocation in a quiet cluster took %s", took)
		}

		f.deliver(busy, 10*time.Millisecond)
		time.Sleep(3 * time.Second)
		cost := engine.During(func() {
			if share := busy.leasedDuring(10 * time.Second); share != 1 {
				t.Errorf("%.2f of the deliveries had a lease, want all", share)
			}
		})
		if reads := cost.Calls[ordersLog]; reads > 70 {
			t.Errorf("1,000 deliveries in 10 s cost %d reads of the control log, want at most 70", reads)
		}

		conn.Deaf.Store(true)
		for i, want := range []time.Duration{leaseWait, 0, 0} {
			if took := f.revoke(giver); took != want {
				t.Errorf("revocation %d of a series took %s, want %s", i+1, took, want)
			}
		}
		time.Sleep(3 * time.Second)
		hasty, cancel := context.WithTimeout(t.Context(), leaseWait/2)
		defer cancel()
		if err := giver.Give(hasty, cluster.Order{Do: "disconnect"}); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Give that could not wait for the leases = %v, want an error", err)
		}
	})
}

// Calls are slow, notifications never arrive in time, links are cut, and the engine fails over or
// loses the log.
// Shows C11.
func TestOrdersComeFirstWithLeases(t *testing.T) {
	t.Parallel()
	first := testenv.Seed(t)
	for seed := first; seed < first+testenv.Size[uint64](1, 100) && !t.Failed(); seed++ {
		synctest.Test(t, func(t *testing.T) { runLeases(t, seed) })
	}
}

func runLeases(t *testing.T, seed uint64) {
	rnd, noise := testenv.NewRand(seed, 1), testenv.NewRand(seed, 2)
	network := func(p streamtest.Packet, log string) (time.Duration, int) {
		if log == ordersLog && (p == streamtest.Push || p == streamtest.Look) {
			return 0, 0
		}
		return time.Duration(noise.IntN(20)) * time.Millisecond, 1
	}
	engine := &streamtest.Failover{Store: stream.NewMemory(stream.MemoryOptions{})}
	f := newFleet(t)
	var links []*streamtest.Link
	var nodes []*fleetNode
	for range 3 {
		link := streamtest.NewLink(t, engine, network)
		links = append(links, link)
		nodes = append(nodes, f.start(link))
		f.deliver(nodes[len(nodes)-1], 25*time.Millisecond)
	}
	time.Sleep(4 * time.Second)
	for range 30 {
		i := rnd.IntN(len(nodes))
		switch k := rnd.IntN(20); {
		case k < 8:
			f.running.Go(func() { f.revoke(nodes[i]) })
		case k < 10:
			links[i].Cut(true)
			f.revoke(nodes[(i+1)%len(nodes)])
			time.Sleep(time.Duration(rnd.IntN(2000)) * time.Millisecond)
			links[i].Cut(false)
			time.Sleep(3 * time.Second)
		case k < 11:
			engine.TakeOver()
		case k < 12:
			if err := engine.Reset(t.Context(), ordersLog); err != nil {
				t.Error(err)
			}
		default:
			time.Sleep(time.Duration(rnd.IntN(3000)) * time.Millisecond)
		}
		time.Sleep(time.Duration(rnd.IntN(150)) * time.Millisecond)
	}
	if t.Failed() || nodes[0].unread.Load() == 0 {
		t.Errorf("seed %d: %d deliveries had a lease", seed, nodes[0].unread.Load())
	}
}

// Heartbeats that nobody is notified of keep nodes alive, and a silent node is out as soon as
// before.
// Shows C09 and C22.
func TestQuietHeartbeatsFindADeadNodeInTime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		engine, f := enginetest.New(), newFleet(t)
		var conns []*enginetest.Conn
		var nodes []*fleetNode
		wantMembers := func(when string, want int) {
			t.Helper()
			for _, n := range nodes {
				if got := len(n.Nodes()); got != want {
					t.Errorf("%s, a node knows %d nodes, want %d", when, got, want)
				}
			}
		}
		for i := range 4 {
			conns = append(conns, engine.Connect(t))
			nodes = append(nodes, f.start(conns[i]))
			time.Sleep(3700 * time.Millisecond)
			wantMembers("after a start", i+1)
		}
		cost := engine.During(func() { time.Sleep(time.Minute) })
		calls := cost.Calls[nodesLog] + cost.Calls[ordersLog]
		if cost.Commits != calls {
			t.Errorf("an idle minute has %d notifications", cost.Commits-calls)
		}
		conns[0].Cut.Store(true)
		nodes = nodes[1:]
		time.Sleep(7 * time.Second)
		wantMembers("7 s after a cut", 4)
		time.Sleep(6 * time.Second)
		wantMembers("13 s after a cut", 3)
	})
}
