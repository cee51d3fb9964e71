//go:build unix

package node

import (
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/node/access"
)

type discardConn struct{ net.Conn }

func (discardConn) Write(p []byte) (int, error)      { return len(p), nil }
func (discardConn) SetWriteDeadline(time.Time) error { return nil }

func cpuTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u)
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// BenchmarkAdmin uses 100,000 channels on 20,000 in-memory connections.
func BenchmarkAdmin(b *testing.B) {
	check := func(err error) {
		if err != nil {
			b.Fatal(err)
		}
	}
	n, err := New(Options{
		Backend: auth.NewAPIKeys(map[string]auth.Identity{"key": {Claims: map[string]any{access.RoleClaim: access.RoleView}}}),
		Logger:  slog.New(slog.DiscardHandler), DrainWindow: -1,
	})
	check(err)
	check(n.Channel("**", ChannelOptions{}))
	done := make(chan error)
	go func() { done <- n.Run(b.Context()) }()
	b.Cleanup(func() { check(<-done) })
	formEvents := hub.Form(slices.Index(n.protocols.Names(), "sse"))
	for i := range 20_000 {
		pipe, _ := net.Pipe()
		c, err := n.hub.Attach(b.Context(), formEvents, func() (net.Conn, []byte, error) { return discardConn{pipe}, nil, nil })
		check(err)
		n.sessions.Serve(c, n.sessions.Dialects[formEvents].Open(nil), &Grant{Actor: Actor{ID: fmt.Sprint(i)}}, "")
		for k := range 5 {
			check(c.Join(fmt.Sprint("room.", 5*i+k), hub.Everyone, nil))
		}
		if i < 1000 {
			check(c.Join("all", hub.Everyone, nil))
		}
	}
	get := func(b *testing.B, path string) {
		r, w := httptest.NewRequest("GET", "/v1/"+path, nil), httptest.NewRecorder()
		r.Header.Set("Authorization", "Bearer key")
		if n.ServeHTTP(w, r); w.Code != http.StatusOK {
			b.Fatal(w.Body)
		}
	}
	for _, path := range []string{"channels", "channels?sort=busy", "channels?limit=1000", "channels?prefix=none", "connections", "actors/7", "findings", "samples", "nodes"} {
		b.Run(path, func(b *testing.B) {
			start := cpuTime()
			for b.Loop() {
				get(b, path)
			}
			b.ReportMetric((cpuTime()-start).Seconds()*1000/float64(b.N), "cpu-ms/op")
		})
	}
	// Periods of the console's polling alternate, with and without its most expensive screen.
	b.Run("fan-out", func(b *testing.B) {
		var cpu, deliveries [2]float64
		for b.Loop() {
			for _, open := range []int{0, 1, 1, 0} {
				runtime.GC()
				start, queued := cpuTime(), n.Stats().Queued
				if open == 1 {
					get(b, "channels?sort=busy")
				}
				for end := time.Now().Add(3 * time.Second); time.Now().Before(end); {
					_, err := n.Publish(b.Context(), "all", 1, PublishOptions{})
					check(err)
					for s := n.Stats(); s.Written < s.Queued && time.Now().Before(end); s = n.Stats() {
						time.Sleep(50 * time.Microsecond)
					}
				}
				cpu[open] += float64(cpuTime() - start)
				deliveries[open] += float64(n.Stats().Queued - queued)
			}
		}
		b.ReportMetric(cpu[0]/deliveries[0], "cpu-ns/delivery-closed")
		b.ReportMetric(cpu[1]/deliveries[1], "cpu-ns/delivery-open")
	})
}
