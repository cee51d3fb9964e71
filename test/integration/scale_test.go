package integration_test

import (
	"log/slog"
	"os"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/streamtest"
	"github.com/tidewire/tidewire/stream"
)

// traffic counts what goes between the nodes and their engine.
type traffic struct {
	mu    sync.Mutex // guards below
	calls map[string]int
	push  map[string]int
}

func (c *traffic) network(p streamtest.Packet, log string) (time.Duration, int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch p {
	case streamtest.Call:
		c.calls[log]++
	case streamtest.Push:
		c.push[log]++
	}
	return time.Millisecond, 1
}

// during counts what f causes.
func (c *traffic) during(f func()) (calls, pushes map[string]int) {
	c.mu.Lock()
	c.calls, c.push = map[string]int{}, map[string]int{}
	c.mu.Unlock()
	f()
	c.mu.Lock()
	defer c.mu.Unlock()
	calls, pushes = c.calls, c.push
	c.calls, c.push = map[string]int{}, map[string]int{}
	return calls, pushes
}

func sum(of map[string]int) (n int) {
	for _, one := range of {
		n += one
	}
	return n
}

// Many nodes are one cluster: what they say to each other grows with their number, what each has to
// hear too, and no more. docs/internals/scaling.md has the figures of a hundred, which the long run
// has.
// Shows C22.
func TestManyNodesSayLittle(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	nodes := 10
	if os.Getenv("TIDEWIRE_TEST_LONG") != "" {
		nodes = 100
	}
	synctest.Test(t, func(t *testing.T) {
		const minute = 60
		c := &traffic{calls: map[string]int{}, push: map[string]int{}}
		engine := stream.NewMemory(stream.MemoryOptions{})
		w := &world{
			t: t, rnd: testenv.NewRand(1, 1), log: slog.New(slog.DiscardHandler), network: c.network,
			engine: engine, durable: engine, banned: map[string]bool{}, truth: map[string]*record{},
		}
		w.listen("channel/"+loggedChannel, loggedChannel)
		w.listen("live/"+liveChannel, liveChannel)
		for range nodes {
			w.start()
		}
		knows := func(n *place, many int) bool { return len(n.Nodes()) == many }
		for !slices.ContainsFunc(w.nodes, func(n *place) bool { return knows(n, nodes) }) {
			time.Sleep(time.Second)
		}
		time.Sleep(10 * time.Second)
		calls, pushes := c.during(func() { time.Sleep(minute * time.Second) })
		t.Logf("idle: %d calls and %d pushes a second: %v", sum(calls)/minute, sum(pushes)/minute, calls)
		if got := sum(calls) / minute; got > 4*nodes {
			t.Errorf("%d idle nodes call their engine %d times a second", nodes, got)
		}
		if got := sum(pushes) / minute; got > nodes*nodes/3+nodes {
			t.Errorf("%d idle nodes hear %d pushes a second", nodes, got)
		}

		// As many people, on all nodes, are in one room.
		for range nodes {
			w.come()
		}
		calls, pushes = c.during(func() { time.Sleep(20 * time.Second) })
		t.Logf("%d people come, and talk for 20 s: %d calls, %d pushes", nodes, sum(calls), sum(pushes))
		for _, n := range w.nodes {
			if total := n.Roster(liveChannel).Total; total != len(w.people) {
				t.Errorf("%s lists %d members of %d", n.name, total, len(w.people))
			}
		}
		w.mu.Lock()
		w.quiet = true
		w.mu.Unlock()
		time.Sleep(5 * time.Second)
		_, pushes = c.during(func() {
			if _, err := w.nodes[0].Publish(t.Context(), loggedChannel, "all", tidewire.PublishOptions{}); err != nil {
				t.Error(err)
			}
			time.Sleep(time.Second)
		})
		t.Logf("a publication to all of them: %v", pushes)

		// A tenth of the nodes dies at once.
		dead := w.nodes[:nodes/10]
		w.nodes = w.nodes[nodes/10:]
		for _, n := range dead {
			n.cut(true)
			n.door.cut()
			n.stop()
		}
		died := time.Now()
		for slices.ContainsFunc(w.nodes, func(n *place) bool { return !knows(n, len(w.nodes)) }) {
			if time.Since(died) > time.Minute {
				t.Fatal("some nodes still count the dead")
			}
			time.Sleep(100 * time.Millisecond)
		}
		t.Logf("%d dead nodes were known everywhere after %s", len(dead), time.Since(died).Round(100*time.Millisecond))
		if took := time.Since(died); took > 15*time.Second {
			t.Errorf("it took %s until all nodes knew of the dead", took)
		}
		for _, p := range w.people {
			p.leave()
		}
		for _, n := range w.nodes {
			n.stop()
		}
		w.ended.Wait()
	})
}
