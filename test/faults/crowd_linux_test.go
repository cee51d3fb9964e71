package faults

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/tidewire/tidewire/internal/cli/load"
	"github.com/tidewire/tidewire/internal/testenv"
)

// Beside clients that never read, and others that send as fast as they can, healthy clients get
// every message in time, and the memory of the server stays within what spec/operations.md
// states.
// Shows H03 and H05.
func TestStalledAndFloodingClientsHarmNoOther(t *testing.T) {
	healthy, stalled, flooding, lasting := 200, 200, 20, 3*time.Second
	if os.Getenv("TIDEWIRE_TEST_LONG") != "" {
		healthy, stalled, flooding, lasting = 1000, 1000, 100, max(30*time.Second, testenv.Convergence(t))
	}
	s := &server{t: t, addr: fmt.Sprintf("127.0.0.1:%d", freePort(t)), conf: filepath.Join(t.TempDir(), "tidewire.yaml")}
	config := fmt.Sprintf(`
addr: %s
auth: {anonymous: true}
timing: {idle_timeout: 1h} # these clients do not beat
backend_keys: [{name: e2e, key: %s}]
channels:
  - {pattern: chat, guard: public, write: true, history: {size: 1000}}
  - {pattern: feed, guard: public, write: true, policy: drop-oldest}
  - {pattern: "junk.*", guard: public, write: true}
`, s.addr, key)
	if err := os.WriteFile(s.conf, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	s.start()
	defer s.signal(15)
	ctx, cancel := context.WithTimeout(t.Context(), lasting+2*time.Minute)
	defer cancel()
	url := "ws://" + s.addr + "/v1/socket"
	dial := func() (*websocket.Conn, error) {
		c, _, err := websocket.Dial(ctx, url, &websocket.DialOptions{Subprotocols: []string{"tidewire.1"}})
		if err == nil {
			err = c.Write(ctx, websocket.MessageText, []byte(`{"type":"hello","protocol":1}`))
		}
		return c, err
	}
	for i := range stalled {
		c, err := dial()
		if err == nil {
			err = c.Write(ctx, websocket.MessageText, []byte(`{"type":"subscribe","sid":"1","channel":"feed"}`))
		}
		if err != nil {
			t.Fatalf("stalled client %d: %v", i, err)
		}
		defer func() { _ = c.CloseNow() }()
	}
	fleet, err := load.Dial(ctx, load.Options{
		URL: url, Subprotocols: []string{"tidewire.1"}, Conns: healthy, Marker: []byte("~b~"), Ready: []byte(`"subscribed"`), ReadyCount: 1, Retry: true,
		Say: func(int) []string {
			return []string{`{"type":"hello","protocol":1}`, `{"type":"subscribe","sid":"1","channel":"chat"}`}
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer fleet.Close()

	flood, calm := context.WithCancel(ctx)
	var all sync.WaitGroup
	defer all.Wait()
	defer calm()
	junk := strings.Repeat("x", 16<<10)
	for i := range flooding {
		frame := fmt.Appendf(nil, `{"type":"publish","channel":"junk.%d","data":%q}`, i, junk)
		all.Go(func() {
			for flood.Err() == nil {
				c, err := dial()
				for err == nil {
					err = c.Write(flood, websocket.MessageText, frame)
				}
				if c != nil {
					_ = c.CloseNow()
				}
			}
		})
	}
	all.Go(func() {
		tick := time.NewTicker(5 * time.Millisecond)
		defer tick.Stop()
		for range tick.C {
			if flood.Err() != nil {
				return
			}
			s.publish("feed", `"`+junk[:4<<10]+`"`)
		}
	})
	most := uint64(0)
	began := time.Now()
	for time.Since(began) < lasting {
		res, err := fleet.Drive(ctx, load.Run{
			Publish:    func(_ context.Context, _ int, _ uint64, data string) error { s.publish("chat", data); return nil },
			Publishers: 1, Marker: "~b~", Size: 128, FanOut: healthy, Rate: 5, Messages: 25,
		})
		if err != nil || res.Lost > 0 || fleet.Closed() > 0 {
			t.Fatalf("after %s: %+v, %d closed, %v", time.Since(began), res, fleet.Closed(), err)
		}
		use, err := load.UsageOf(s.cmd.Process.Pid)
		if err != nil {
			t.Fatal(err)
		}
		most = max(most, use.RSS)
	}
	t.Logf("latency p50 %s, p99 %s; the server took up to %d MiB", fleet.Latency.Quantile(0.5), fleet.Latency.Quantile(0.99), most>>20)
	if p99 := fleet.Latency.Quantile(0.99); p99 > 3*time.Second {
		testenv.TooSlow(t, "p99 of the latency is %s", p99)
	}
	if most > 500<<20 {
		t.Errorf("the server took %d MiB", most>>20)
	}
}
