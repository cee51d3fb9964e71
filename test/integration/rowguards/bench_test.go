package rowguards_test

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

func heapBytes() int64 {
	runtime.GC()
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

// Each of 500 users subscribes to 10 of 100 projects, first without a row guard and then with one.
// Run with -benchtime=1x.
func BenchmarkMemory(b *testing.B) {
	const users, each = 500, 10
	const direct = `id IN (SELECT project_id FROM members WHERE user_id = $actor.id)`
	db := openPostgres(b)
	db.Exec(`INSERT INTO projects (id) SELECT generate_series(100, 199);
		INSERT INTO members SELECT 100 + (u + 10 * i) % 100, 'u' || u FROM generate_series(0, 499) u, generate_series(0, 9) i; ANALYZE`)
	n := startWith(b, db.Open(app.OpenOptions{}), tidewire.Options{}, func(n *tidewire.Node) { declareProjects(b, n, direct) })
	var clients []*client
	for user := range users {
		clients = append(clients, n.connect(fmt.Sprint("u", user)))
	}
	clients[0].subscribe("project.100", "") // The feed allocates its buffers.
	clients[0].send(`{"type":"unsubscribe","sid":"project.100"}`)
	clients[0].want("unsubscribed", "")
	for b.Loop() {
		for _, kind := range []string{"plain", "project"} {
			before, began := heapBytes(), time.Now()
			for user, c := range clients {
				for i := range each {
					c.ask(fmt.Sprint(kind, ".", 100+(user+10*i)%100), "")
				}
			}
			for _, c := range clients {
				for range each {
					c.want("subscribed", "")
				}
			}
			b.ReportMetric(float64(time.Since(began).Milliseconds()), kind+"-ms")
			b.ReportMetric(float64(heapBytes()-before)/(users*each), kind+"-B/subscription")
		}
	}
}

// A backend publishes 1,000 messages a second to 20 subscribers, in turn to a guarded channel
// without the barrier and with it. The application commits 500 times a second meanwhile, so that
// every probe has to write. Run with -benchtime=1x.
func BenchmarkBarrier(b *testing.B) {
	const subscribers, messages = 20, 10_000
	db := openPostgres(b)
	db.Exec(`CREATE TABLE other (n int); INSERT INTO members SELECT 7, 'u' || u FROM generate_series(0, 19) u`)
	n := start(b, db, tidewire.Options{})
	stop, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		for tick := time.Tick(2 * time.Millisecond); ; {
			select {
			case <-tick:
				_ = db.Try(`INSERT INTO other VALUES (1)`)
			case <-stop:
				return
			}
		}
	}()
	defer func() { close(stop); <-stopped }()
	for b.Loop() {
		for _, kind := range []string{"prices", "project"} {
			results := make(chan []time.Duration, subscribers)
			began := time.Now()
			for user := range subscribers {
				c := n.connect(fmt.Sprint("u", user))
				c.subscribe(kind+".7", "")
				go func() {
					var delays []time.Duration
					for f, err := c.read(); err == nil; f, err = c.read() {
						delays = append(delays, time.Since(began)-time.Duration(must(strconv.ParseInt(string(f.Data), 10, 64))))
						if len(delays) == messages {
							break
						}
					}
					results <- delays
				}()
			}
			probes, first := probeCount(n), time.Now()
			for i := range messages {
				time.Sleep(time.Until(first.Add(time.Duration(i) * time.Millisecond)))
				n.publish(kind+".7", int64(time.Since(began)))
			}
			b.ReportMetric((probeCount(n)-probes)/time.Since(first).Seconds(), kind+"-probes/s")
			var all []time.Duration
			for range subscribers {
				all = append(all, <-results...)
			}
			slices.Sort(all)
			b.ReportMetric(all[len(all)/2].Seconds()*1000, kind+"-p50-ms")
			b.ReportMetric(all[len(all)*99/100].Seconds()*1000, kind+"-p99-ms")
		}
	}
}

func probeCount(n *node) float64 {
	for _, family := range must(n.Metrics().Gather()) {
		if family.GetName() == "tidewire_row_guard_probes_total" {
			return family.GetMetric()[0].GetCounter().GetValue()
		}
	}
	return 0
}

// feedless is a database whose feed never begins. It counts snapshots.
type feedless struct {
	feed.Database
	snapshots atomic.Int64
}

func (d *feedless) Unwrap() feed.Database { return d.Database }

func (*feedless) Run(ctx context.Context, _ feed.Sink) error {
	<-ctx.Done()
	return nil
}

func (d *feedless) Read(ctx context.Context, f func(feed.Snapshot) error) error {
	d.snapshots.Add(1)
	return d.Database.Read(ctx, f)
}

// A backend publishes 50 messages a second to 500 users while there is no feed. Run with
// -benchtime=1x.
func BenchmarkWithoutFeed(b *testing.B) {
	const subscribers, messages = 500, 500
	db := openPostgres(b)
	db.Exec(`INSERT INTO members SELECT 7, 'u' || u FROM generate_series(0, 499) u`)
	opened := &feedless{Database: db.Open(app.OpenOptions{})}
	n := startWith(b, opened, tidewire.Options{}, func(n *tidewire.Node) { declareProjects(b, n, isMember) })
	var clients []*client
	for user := range subscribers {
		c := n.connect(fmt.Sprint("u", user))
		c.ask("project.7", "")
		clients = append(clients, c)
	}
	for _, c := range clients {
		c.want("subscribed", "")
	}
	for b.Loop() {
		results := make(chan []time.Duration, subscribers)
		snapshots, selects := opened.snapshots.Load(), n.metric("tidewire_live_selects_total")
		began := time.Now()
		for _, c := range clients {
			go func() {
				var delays []time.Duration
				for f, err := c.read(); err == nil && f.Type == "message"; f, err = c.read() {
					delays = append(delays, time.Since(began)-time.Duration(must(strconv.ParseInt(string(f.Data), 10, 64))))
					if len(delays) == messages {
						break
					}
				}
				results <- delays
			}()
		}
		for i := range messages {
			time.Sleep(time.Until(began.Add(time.Duration(i) * 20 * time.Millisecond)))
			n.publish("project.7", int64(time.Since(began)))
		}
		var all []time.Duration
		for range subscribers {
			all = append(all, <-results...)
		}
		if len(all) != subscribers*messages {
			b.Fatalf("%d messages arrived, want %d", len(all), subscribers*messages)
		}
		slices.Sort(all)
		b.ReportMetric(float64(opened.snapshots.Load()-snapshots)/time.Since(began).Seconds(), "snapshots/s")
		b.ReportMetric((n.metric("tidewire_live_selects_total")-selects)/time.Since(began).Seconds(), "selects/s")
		b.ReportMetric(all[len(all)/2].Seconds()*1000, "p50-ms")
		b.ReportMetric(all[len(all)*99/100].Seconds()*1000, "p99-ms")
	}
}
