package main

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/cli/load"
	"github.com/tidewire/tidewire/internal/testenv"
	jetstream "github.com/tidewire/tidewire/storage/nats"
	"github.com/tidewire/tidewire/storage/postgres/pglog"
	"github.com/tidewire/tidewire/storage/redis"
	"github.com/tidewire/tidewire/stream"
)

// TempDir makes a directory that stop removes.
func (l *lab) TempDir() string {
	dir, err := os.MkdirTemp("", "tidewire-bench-")
	if err != nil {
		l.Fatal(err)
	}
	l.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

func (l *lab) stop() {
	for _, f := range slices.Backward(l.cleanups) {
		f()
	}
}

// node is one of several stores that share an engine.
type node interface {
	stream.Store
	Check(ctx context.Context) error
	Run(ctx context.Context) error
	Close()
}

// engines appends to the logs of three nodes in each engine that they may share.
func engines(ctx context.Context, _ []target) error {
	d := 5 * time.Second
	if *quick {
		d = time.Second
	}
	fmt.Printf("## Appends of three nodes, 128 B each, with a key; logs keep 1,000 entries for an hour\n\n")
	fmt.Println("| engine | logs | at once | appends/s | p50 ms | p99 ms | CPU µs an append, engine | nodes |\n|---|---|---|---|---|---|---|---|")
	quiet := slog.New(slog.DiscardHandler)
	for _, e := range []struct {
		name string
		open func(l *lab) func() (node, error)
	}{
		{"PostgreSQL, unlogged", func(l *lab) func() (node, error) {
			s := testenv.NewServer(l)
			return func() (node, error) { return pglog.New(pglog.Options{URL: s.URL, Logger: quiet}) }
		}},
		{"Redis, in memory", func(l *lab) func() (node, error) {
			s := testenv.Redis(l)
			return func() (node, error) { return redis.New(redis.Options{URL: "redis://" + s.Addr, Logger: quiet}) }
		}},
		{"NATS, one server", func(l *lab) func() (node, error) {
			s := testenv.JetStream(l)
			return func() (node, error) { return jetstream.New(jetstream.Options{URL: "nats://" + s.Addr, Logger: quiet}) }
		}},
		{"NATS, three copies", func(l *lab) func() (node, error) {
			s := testenv.JetStreamCluster(l)
			urls := "nats://" + s[0].Addr + ",nats://" + s[1].Addr + ",nats://" + s[2].Addr
			return func() (node, error) { return jetstream.New(jetstream.Options{URL: urls, Logger: quiet}) }
		}},
	} {
		l := &lab{}
		err := appendAll(ctx, e.name, d, e.open(l))
		l.stop()
		if err != nil {
			return fmt.Errorf("%s: %w", e.name, err)
		}
	}
	fmt.Println()
	return nil
}

func appendAll(ctx context.Context, name string, d time.Duration, open func() (node, error)) error {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	var nodes []node
	defer func() {
		cancel()
		running.Wait()
		for _, n := range nodes {
			n.Close()
		}
	}()
	for range 3 {
		n, err := open()
		if err != nil {
			return err
		}
		nodes = append(nodes, n)
		if err := until(ctx, "the engine answers", time.Minute, func() bool { return n.Check(ctx) == nil }); err != nil {
			return err
		}
		running.Go(func() { _ = n.Run(ctx) })
	}
	for _, w := range []struct{ logs, publishers int }{{1, 1}, {20, 300}, {1, 300}} {
		var mu sync.Mutex
		var took []time.Duration
		var failed error
		var publishing sync.WaitGroup
		self := func() time.Duration { u, _ := load.UsageOf(os.Getpid()); return u.CPU() }
		engine, own, end := servers(), self(), time.Now().Add(d)
		for p := range w.publishers {
			publishing.Go(func() {
				var mine []time.Duration
				var err error
				for i := 0; err == nil && time.Now().Before(end); i++ {
					began := time.Now()
					_, err = nodes[p%3].Append(ctx, fmt.Sprint(w, (p+i)%w.logs), make([]byte, 128), stream.AppendOptions{
						Key: fmt.Sprint(w, p, " ", i), Retain: stream.Retention{Count: 1000, Age: time.Hour},
					})
					mine = append(mine, time.Since(began))
				}
				mu.Lock()
				defer mu.Unlock()
				took = append(took, mine...)
				if err != nil {
					failed = err
				}
			})
		}
		publishing.Wait()
		if failed != nil {
			return failed
		}
		slices.Sort(took)
		n := time.Duration(len(took))
		each := func(d time.Duration) float64 { return float64((d / n).Nanoseconds()) / 1000 }
		fmt.Printf("| %s | %d | %d | %.0f | %.1f | %.1f | %.0f | %.0f |\n", name, w.logs, w.publishers, float64(n)/d.Seconds(),
			ms(took[n/2]), ms(took[n*99/100]), each(servers()-engine), each(self()-own))
	}
	return nil
}

// servers is what all processes have used that this one has started, and those that they have.
func servers() (sum time.Duration) {
	children := map[int][]int{}
	files, _ := filepath.Glob("/proc/[0-9]*/stat")
	for _, file := range files {
		b, _ := os.ReadFile(file)
		var pid, parent int
		var state string
		_, rest, _ := strings.Cut(string(b), ") ")
		_, _ = fmt.Sscan(string(b), &pid)
		_, _ = fmt.Sscan(rest, &state, &parent)
		children[parent] = append(children[parent], pid)
	}
	for late := children[os.Getpid()]; len(late) > 0; {
		u, _ := load.UsageOf(late[0])
		sum += u.CPU()
		late = append(late[1:], children[late[0]]...)
	}
	return sum
}
