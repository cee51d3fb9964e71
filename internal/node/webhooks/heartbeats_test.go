package webhooks

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/internal/node/cluster/enginetest"
	"github.com/tidewire/tidewire/stream"
)

// quietCluster is nodes on an engine that announces only some heartbeats.
type quietCluster struct {
	*world
	engine   *enginetest.Engine
	conns    []*enginetest.Conn
	services []*node
}

func newQuietCluster(t *testing.T, nodes int) *quietCluster {
	c := &quietCluster{world: newWorld(t, 1, 0), engine: enginetest.New()}
	c.store = c.engine.Logs
	for range nodes {
		c.join()
		time.Sleep(700 * time.Millisecond)
	}
	time.Sleep(10 * time.Second)
	return c
}

func (c *quietCluster) join() {
	conn := c.engine.Connect(c.t)
	s := New(Config{Store: conn, Clustered: true, Grace: testGrace, Timeout: time.Second, Logger: slog.New(slog.DiscardHandler), Deliver: c.backend.request})
	s.Enable()
	n := &node{service: s, running: start(context.Background(), s.Run)}
	c.t.Cleanup(n.running.stop)
	c.conns = append(c.conns, conn)
	c.services = append(c.services, n)
}

func (c *quietCluster) wantOwnedAfter(d time.Duration, what string, nodes []*node) {
	c.t.Helper()
	time.Sleep(d)
	owned := 0
	for _, n := range nodes {
		owned += n.service.Status().Partitions
	}
	if owned != partitions {
		c.t.Errorf("%s after %s, the nodes own %d partitions", d, what, owned)
	}
}

// Shows D14, D15 and C22.
func TestQuietHeartbeatsKeepTheDetectionTimes(t *testing.T) {
	t.Parallel()
	for _, phase := range []time.Duration{0, time.Second, 2 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			c := newQuietCluster(t, 4)
			ann := c.connect(c.services[0], "ann", "room.1")
			c.connect(c.services[3], "bob", "room.2")
			c.wantTruthAfter(time.Second+phase, "the start")
			if cost := c.engine.During(func() { time.Sleep(time.Minute) }); cost.Commits > 4*21 {
				t.Errorf("four idle nodes cost %+v in a minute, want one call for each in 3 s", cost)
			}

			c.conns[0].Cut.Store(true)
			c.disconnect(ann)
			c.wantOwnedAfter(8500*time.Millisecond, "a kill", c.services[1:])
			c.wantTruthAfter(13*time.Second, "a kill and 8.5 s")

			c.services[1].running.stop()
			c.wantOwnedAfter(2500*time.Millisecond, "a stop", c.services[2:])
			c.join()
			c.wantOwnedAfter(2500*time.Millisecond, "a start", c.services[2:])

			_, before := c.backend.counts()
			c.lose(changesLog(Subject{Actor: "bob"}.partition()))
			c.wantTruthAfter(8*time.Second, "the loss of a log")
			if _, resets := c.backend.counts(); resets != before+1 {
				t.Errorf("%d resets after the loss of an idle log, want 1", resets-before)
			}
		})
	}
}

// A released node sends a heartbeat each second, and takes over from a node that is silent for 5 s.
func TestReleasedNodesHearEnoughHeartbeats(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newQuietCluster(t, 1)
		released := &Service{Config: Config{Store: c.engine.Connect(t)}}
		at, err := released.start(t.Context(), nodesLog)
		heard := time.Now()
		for i := 0; i < 60 && err == nil; i++ {
			time.Sleep(time.Second)
			if _, err = released.append(t.Context(), nodesLog, heartbeat{Node: "old"}, stream.AppendOptions{}); err != nil {
				break
			}
			err = released.readAll(t.Context(), nodesLog, &at, func(e stream.Entry) {
				if string(e.Data) != `{"node":"old"}` {
					heard = time.Now()
				}
			})
			if silence := time.Since(heard); silence > 3*time.Second {
				t.Fatalf("the new node was silent for %s", silence)
			}
		}
		if err != nil {
			t.Fatal(err)
		}
	})
}
