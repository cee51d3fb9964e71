package faults

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/coder/websocket"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/wire"
)

const (
	webhookTarget = 10_000 // events a second
	loadTime      = 8 * time.Second
	// Events are counted from here to the end of the load, when both of each pair are flowing.
	loadWarmUp = 2 * time.Second
)

// Clients on three nodes subscribe to new channels and leave them, which causes two events each.
// The same load without webhooks shows what the subscriptions themselves cost.
func TestWebhookThroughput(t *testing.T) {
	testenv.SpeedOnly(t)
	for name, open := range webhookEngines {
		t.Run(name, func(t *testing.T) {
			t.Run("without", func(t *testing.T) { webhookLoad(t, open(t), "", webhookTarget) })
			t.Run("paced", func(t *testing.T) { webhookLoad(t, open(t), "occupied, vacated", webhookTarget) })
			t.Run("saturated", func(t *testing.T) { webhookLoad(t, open(t), "occupied, vacated", 100*webhookTarget) })
		})
	}
}

// eventCounter is a backend that counts each event once.
type eventCounter struct {
	mu     sync.Mutex // guards below
	last   [partitions]uint64
	delays []time.Duration // from the log to the backend
}

func (c *eventCounter) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var b tidewire.WebhookBatch
	if json.NewDecoder(r.Body).Decode(&b) != nil {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range b.Events {
		if e.Seq > c.last[b.Partition] && e.Type != tidewire.WebhookReset {
			c.last[b.Partition] = e.Seq
			c.delays = append(c.delays, time.Since(e.Time))
		}
	}
}

func (c *eventCounter) count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.delays)
}

func webhookLoad(t *testing.T, shared engine, declared string, rate int) {
	var counter eventCounter
	backend := httptest.NewServer(&counter)
	t.Cleanup(backend.Close)
	nodes := startNodes(t, 3, fmt.Sprintf(`auth: {anonymous: true}
cluster: {engine: '%s'}
timing: {presence_grace: 1s}
limits: {frames_per_second: 100000, frame_burst: 1000}
app: {url: %q, secret: app-secret-0123456789}
channels: [{pattern: "room.*", guard: public, write: true, webhooks: [%s]}]
`, shared.url, backend.URL, declared))
	testenv.Eventually(t, "all partitions have an owner", func() bool {
		owned, _ := nodes[0].webhookTotals()
		return owned == partitions || declared == ""
	})

	const connections = 120
	var visits atomic.Int64
	var clients sync.WaitGroup
	began := time.Now()
	for i := range connections {
		clients.Go(func() {
			pause := 2 * connections * time.Second / time.Duration(rate)
			first := began.Add(pause * time.Duration(i) / connections)
			if err := visitChannels(t.Context(), nodes[i%len(nodes)].addr, first, pause, &visits); err != nil {
				t.Error(err)
			}
		})
	}
	time.Sleep(loadWarmUp)
	before, visitsBefore := counter.count(), visits.Load()
	time.Sleep(time.Until(began.Add(loadTime)))
	window := (loadTime - loadWarmUp).Seconds()
	delivered, offered := float64(counter.count()-before)/window, float64(2*(visits.Load()-visitsBefore))/window
	clients.Wait()
	total := 2 * int(visits.Load())
	testenv.Eventually(t, "all events arrive", func() bool { return counter.count() == total || declared == "" })

	var cpu time.Duration
	for _, n := range nodes {
		n.signal(syscall.SIGKILL)
		cpu += n.cmd.ProcessState.UserTime() + n.cmd.ProcessState.SystemTime()
	}
	t.Logf("%.0f changes a second, %s of the nodes' CPU each", offered, cpu/time.Duration(total))
	if declared == "" {
		return
	}
	backend.Close()
	slices.Sort(counter.delays)
	t.Logf("%.0f events a second, delayed by %s at p99", delivered, counter.delays[total*99/100].Round(time.Millisecond))
}

// visitChannels subscribes to a new channel after each pause, and leaves it again.
func visitChannels(ctx context.Context, addr string, first time.Time, pause time.Duration, visits *atomic.Int64) error {
	conn, _, err := websocket.Dial(ctx, "ws://"+addr+"/v1/socket", &websocket.DialOptions{Subprotocols: []string{wire.Subprotocol}})
	if err != nil {
		return err
	}
	defer func() { _ = conn.CloseNow() }()
	say := func(format string, args ...any) {
		_ = conn.Write(ctx, websocket.MessageText, fmt.Appendf(nil, format, args...)) // The next read fails too.
	}
	say(`{"type":"hello","protocol":1}`)
	for next := first; time.Since(first) < loadTime; next = next.Add(pause) {
		time.Sleep(time.Until(next))
		id := visits.Add(1)
		say(`{"type":"subscribe","sid":"%d","channel":"room.%[1]d"}`, id)
		for subscribed := false; !subscribed; {
			_, reply, err := conn.Read(ctx)
			if err != nil || strings.Contains(string(reply), `"refused"`) {
				return fmt.Errorf("subscribe: %s %v", reply, err)
			}
			subscribed = strings.Contains(string(reply), `"subscribed"`)
		}
		say(`{"type":"unsubscribe","sid":"%d"}`, id)
	}
	return nil
}
