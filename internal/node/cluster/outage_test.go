package cluster_test

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/internal/node/cluster"
	"github.com/tidewire/tidewire/internal/testenv/streamtest"
	"github.com/tidewire/tidewire/stream"
)

// survivor is a node that has lost its only peer, and then the engine.
type survivor struct {
	*cluster.Cluster
	at    stream.Position // in the control log
	moved atomic.Bool     // it has sent its clients away
}

// newSurvivor has the peer append some entries to the log of nodes, and then fall silent.
func newSurvivor(t *testing.T, peer string, entries ...string) *survivor {
	engine := stream.NewMemory(stream.MemoryOptions{})
	link := streamtest.NewLink(t, engine, func(streamtest.Packet, string) (time.Duration, int) { return 0, 1 })
	s := &survivor{}
	s.Cluster = cluster.New(cluster.Config{
		Store: link, Orders: link, Name: "n", Logger: slog.New(slog.DiscardHandler),
		Spread: func() { s.moved.Store(true) }, Changed: func() {}, Forgotten: func() {}, Lost: func() {}, Obey: func(cluster.Order) {},
	})
	var running sync.WaitGroup
	running.Go(func() { s.Run(t.Context()) })
	t.Cleanup(running.Wait)
	for _, kind := range entries {
		entry := fmt.Appendf(nil, `{"type":%q,"node":"peer","address":%q}`, kind, peer)
		if _, err := engine.Append(t.Context(), nodesLog, entry, stream.AppendOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	time.Sleep(20 * time.Second)
	head, err := engine.Head(t.Context(), ordersLog)
	if err != nil || len(s.Nodes()) != 1 {
		t.Fatalf("Nodes = %v, want one; Head: %v", s.Nodes(), err)
	}
	s.at = head.Position
	link.Cut(true)
	return s
}

func (s *survivor) delivers() bool {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	return s.Barrier.Wait(ctx, s.Barrier.Take()) == nil
}

func TestNodeWithoutTheEngineAsksAbsentNodes(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		hasEngine, foreign bool
		ahead              int64
		delivers           bool
	}{
		"it has the engine again":         {hasEngine: true},
		"it has read a later order":       {ahead: 1},
		"it shares the outage":            {delivers: true},
		"it lost the engine earlier":      {ahead: -1, delivers: true},
		"another program has its address": {foreign: true},
	} {
		t.Run(name, func(t *testing.T) {
			var position atomic.Value
			position.Store("")
			peer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				switch {
				case c.foreign:
				case r.URL.Path == "/healthz":
					w.Header().Set("Tidewire-Control-Position", position.Load().(string))
				case !c.hasEngine:
					w.WriteHeader(http.StatusServiceUnavailable)
				}
			}))
			defer peer.Close()
			synctest.Test(t, func(t *testing.T) {
				s := newSurvivor(t, peer.URL, "here")
				if !c.hasEngine {
					position.Store(fmt.Sprintf("%d %s", int64(s.at.Offset)+c.ahead, s.at.Epoch))
				}
				time.Sleep(35 * time.Second)
				if got := s.delivers(); got != c.delivers || s.moved.Load() != c.hasEngine {
					t.Errorf("delivers: %t, want %t; moved its clients: %t, want %t", got, c.delivers, s.moved.Load(), c.hasEngine)
				}
			})
		})
	}
}

// refusingAddress returns the near end of a connection, where nothing can begin to listen.
func refusingAddress(t *testing.T) string {
	server := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(server.Close)
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}}
	conn, err := dialer.DialContext(t.Context(), "tcp", server.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return "http://" + conn.LocalAddr().String()
}

func TestLastNodeDeliversWithoutTheEngine(t *testing.T) {
	t.Parallel()
	refusing := refusingAddress(t)
	synctest.Test(t, func(t *testing.T) {
		if !newSurvivor(t, "", "here", "gone").delivers() {
			t.Error("it waits for a node that has shut down")
		}
		unsure := newSurvivor(t, "", "here")
		if unsure.delivers() {
			t.Error("it does not wait for a silent node that it cannot ask")
		}
		time.Sleep(5 * time.Minute)
		if unsure.delivers() {
			t.Error("it takes five minutes of silence for agreement")
		}
		if !newSurvivor(t, refusing, "here").delivers() {
			t.Error("it waits for a node that was killed")
		}
	})
}
