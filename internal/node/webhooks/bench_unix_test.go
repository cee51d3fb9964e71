//go:build unix

package webhooks_test

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/node/webhooks"
	"github.com/tidewire/tidewire/internal/server/app"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/storage/nats"
	"github.com/tidewire/tidewire/storage/postgres/pglog"
	"github.com/tidewire/tidewire/storage/redis"
	"github.com/tidewire/tidewire/stream"
)

type engine interface {
	stream.Store
	Check(context.Context) error
	Run(context.Context) error
	Close()
}

// BenchmarkThreeNodes takes events from Track through a real engine to an HTTP backend, as fast as
// that goes. It has no clients; TestWebhookThroughput in e2e has. An operation is one event.
func BenchmarkThreeNodes(b *testing.B) {
	b.Run("PostgreSQL", func(b *testing.B) {
		url := testenv.NewServer(b).URL
		threeNodes(b, func() (engine, error) { return pglog.New(pglog.Options{URL: url}) })
	})
	b.Run("Redis", func(b *testing.B) {
		url := "redis://" + testenv.Redis(b).Addr
		threeNodes(b, func() (engine, error) { return redis.New(redis.Options{URL: url}) })
	})
	b.Run("NATS", func(b *testing.B) {
		url := "nats://" + testenv.JetStream(b).Addr
		threeNodes(b, func() (engine, error) { return nats.New(nats.Options{URL: url}) })
	})
}

func threeNodes(b *testing.B, open func() (engine, error)) {
	var received atomic.Int64
	backend := httptest.NewServer(countOnce(&received))
	b.Cleanup(backend.Close)
	nodes := []*webhooks.Service{startService(b, open, backend.URL), startService(b, open, backend.URL), startService(b, open, backend.URL)}
	testenv.Eventually(b, "the reset of each partition", func() bool { return delivered(nodes) >= 16 })

	// The events that are under way, most of them in their grace, are bounded so that no backlog is
	// given up.
	const underWay = 100_000
	events := int64(b.N + b.N%2)
	before := cpuTime()
	b.ResetTimer()
	for i := int64(0); i < events; i += 2 {
		for i-received.Load() > underWay {
			time.Sleep(time.Millisecond)
		}
		var ref webhooks.Reference
		node, subject := nodes[i%3], webhooks.Subject{Actor: "user" + strconv.FormatInt(i, 10)}
		node.Track(&ref, subject, true, node.Connection(), nil)
		node.Track(&ref, subject, false, node.Connection(), nil)
	}
	testenv.Eventually(b, "all events", func() bool { return received.Load() == events })
	b.StopTimer()
	b.ReportMetric(float64(events)/b.Elapsed().Seconds(), "events/s")
	b.ReportMetric(float64(cpuTime()-before)/float64(events), "cpu-ns/event")
}

// countOnce is a backend that counts each event but resets once.
func countOnce(received *atomic.Int64) http.HandlerFunc {
	var mu sync.Mutex
	var last [16]uint64
	return func(w http.ResponseWriter, r *http.Request) {
		var batch webhooks.Batch
		if json.NewDecoder(r.Body).Decode(&batch) != nil {
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		mu.Lock()
		defer mu.Unlock()
		for _, e := range batch.Events {
			if e.Seq > last[batch.Partition] && e.Type != webhooks.Reset {
				last[batch.Partition] = e.Seq
				received.Add(1)
			}
		}
	}
}

func startService(b *testing.B, open func() (engine, error), url string) *webhooks.Service {
	check := func(err error) {
		if err != nil {
			b.Fatal(err)
		}
	}
	store, err := open()
	check(err)
	b.Cleanup(store.Close)
	check(store.Check(b.Context()))
	backend, err := app.NewAuthorizer(app.Options{URL: url, Secret: "app-secret-0123456789"}, slog.Default())
	check(err)
	b.Cleanup(backend.Close)
	s := webhooks.New(webhooks.Config{
		Deliver: backend.Webhook, Timeout: time.Minute, Store: store, Clustered: true, Grace: time.Second, Logger: slog.Default(),
	})
	check(s.DeclareConnection([]webhooks.Type{webhooks.Connected, webhooks.Disconnected}))
	var running sync.WaitGroup
	b.Cleanup(running.Wait)
	running.Go(func() { _ = store.Run(b.Context()) })
	running.Go(func() { s.Run(b.Context()) })
	return s
}

func delivered(nodes []*webhooks.Service) (events uint64) {
	for _, n := range nodes {
		events += n.Status().Delivered
	}
	return events
}

func cpuTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u)
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
