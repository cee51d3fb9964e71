// Package bridgetest has the tests that every engine of package bridge passes.
package bridgetest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/ws"
	"github.com/tidewire/tidewire/ws/bridge"
)

// Engine is a running server, and how to open a bridge through it.
type Engine struct {
	Service *testenv.Service
	Open    func(hub *ws.Hub, prefix string, opts bridge.Options) (*bridge.Bridge, error)
}

func (e Engine) serve(t *testing.T, prefix string, timeout time.Duration) *Server {
	t.Helper()
	return Serve(t, func(hub *ws.Hub) (*bridge.Bridge, error) {
		return e.Open(hub, prefix, bridge.Options{Timeout: timeout, Logger: slog.New(slog.DiscardHandler)})
	})
}

// Run runs all tests. start starts an engine, which ends with its test.
func Run(t *testing.T, start func(*testing.T) Engine) {
	for name, test := range map[string]func(*testing.T, Engine){
		"every server gets a message once":                  everyServerGetsAMessageOnce,
		"what cannot be sent reaches nobody":                whatCannotBeSentReachesNobody,
		"every publisher keeps its order":                   everyPublisherKeepsItsOrder,
		"the engine is killed under load and started again": engineIsKilledUnderLoadAndStartedAgain,
		"an engine that hangs holds up nobody for long":     engineThatHangsHoldsUpNobodyForLong,
		"a bridge can be stopped at any moment":             bridgeCanBeStoppedAtAnyMoment,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, start(t))
		})
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func everyServerGetsAMessageOnce(t *testing.T, e Engine) {
	a, b, c := e.serve(t, "ws", 0), e.serve(t, "ws", 0), e.serve(t, "ws", 0)
	other := e.serve(t, "other", 0)
	must(t, a.PublishBroadcast(Event("all")))
	must(t, a.PublishToChannel("room", Event("room")))
	must(t, a.PublishToChannel("elsewhere", Event("nobody")))
	for _, s := range []*Server{a, b, c} {
		s.Expect(t, "all")
		if m := s.Next(t); m.Data != "room" || m.Channel != "room" {
			t.Errorf("got %+v, want room", m)
		}
	}
	must(t, b.PublishToChannel("room", Event("from b")))
	for _, s := range []*Server{a, b, c} {
		s.Expect(t, "from b")
	}
	for _, name := range Names {
		must(t, a.PublishToChannel(name, Event(name)))
		for _, s := range []*Server{a, b, c} {
			if m := s.Next(t); m.Data != name || m.Channel != name {
				t.Errorf("got %+v, want %q", m, name)
			}
		}
	}
	must(t, a.PublishBroadcast(Event("end")))
	for _, s := range []*Server{a, b, c} {
		s.Expect(t, "end")
	}
	must(t, other.PublishBroadcast(Event("end")))
	other.Expect(t, "end")
	if n := other.Stats().Received; n != 0 {
		t.Errorf("%d messages came with another prefix", n)
	}
	if a.SourceID() == b.SourceID() || len(a.SourceID()) != 32 {
		t.Errorf("the bridges are %s and %s, want two names of 32 digits", a.SourceID(), b.SourceID())
	}
}

func everyPublisherKeepsItsOrder(t *testing.T, e Engine) {
	a, b, c := e.serve(t, "ws", 0), e.serve(t, "ws", 0), e.serve(t, "ws", 0)
	const publishers, each = 3, 100
	var wg sync.WaitGroup
	for p := range publishers {
		for _, s := range []*Server{a, b} {
			wg.Go(func() {
				for n := range each {
					if err := s.PublishToChannel("room", Event(fmt.Sprint(s.SourceID(), p, " ", n))); err != nil {
						t.Error(err)
					}
				}
			})
		}
	}
	wg.Wait()
	for _, s := range []*Server{a, b, c} {
		next := map[string]int{}
		for range 2 * publishers * each {
			publisher, n, _ := strings.Cut(s.Next(t).Data.(string), " ")
			if n != fmt.Sprint(next[publisher]) {
				t.Fatalf("%s came from %s, want %d", n, publisher, next[publisher])
			}
			next[publisher]++
		}
	}
}

func whatCannotBeSentReachesNobody(t *testing.T, e Engine) {
	s := e.serve(t, "ws", 0)
	if err := s.PublishBroadcast(Event(strings.Repeat("x", bridge.DefaultMaxMessageBytes))); !errors.Is(err, bridge.ErrTooLarge) {
		t.Errorf("a large message: %v", err)
	}
	if err := s.PublishBroadcast(Event(func() {})); err == nil {
		t.Error("a function was encoded")
	}
	for _, name := range []string{"", strings.Repeat("x", 256)} {
		if err := s.PublishToChannel(name, Event(1)); !errors.Is(err, ws.ErrChannelName) {
			t.Errorf("a channel's name of %d bytes: %v", len(name), err)
		}
	}
	must(t, s.PublishBroadcast(Event("good")))
	s.Expect(t, "good")
	if got := s.Stats(); got.Sent != 1 || got.Failed != 0 {
		t.Errorf("%+v, want 1 sent", got)
	}
}

// up reads the metric.
func up(t *testing.T, s *Server) float64 {
	t.Helper()
	reg := prometheus.NewPedanticRegistry()
	reg.MustRegister(s.Bridge)
	families, err := reg.Gather()
	must(t, err)
	for _, f := range families {
		if f.GetName() == "tidewire_bridge_up" {
			return f.GetMetric()[0].GetGauge().GetValue()
		}
	}
	t.Fatal("no metric")
	return 0
}

func engineIsKilledUnderLoadAndStartedAgain(t *testing.T, e Engine) {
	testenv.Slow(t)
	a, b := e.serve(t, "ws", 0), e.serve(t, "ws", 0)
	if up(t, a) != 1 {
		t.Error("the metric says that the bridge is down")
	}

	// A publisher that never stops. failed[i] says whether publishing i returned an error.
	stop := make(chan struct{})
	var failed []bool
	var wg sync.WaitGroup
	wg.Go(func() {
		for pace := time.NewTicker(time.Millisecond); ; <-pace.C {
			select {
			case <-stop:
				pace.Stop()
				return
			default:
			}
			failed = append(failed, a.PublishToChannel("room", Event(len(failed))) != nil)
		}
	})
	reached := func(s *Server, n uint64) func() bool { return func() bool { return s.Stats().Received >= n } }
	testenv.Eventually(t, "messages reach the other server", reached(b, 100))
	for range 2 {
		e.Service.Kill()
		testenv.Eventually(t, "the loss is noticed", func() bool { return up(t, a) == 0 && up(t, b) == 0 })
		before := a.Stats().Failed
		testenv.Eventually(t, "publishing fails at once", func() bool { return a.Stats().Failed >= before+100 })
		e.Service.Start()
		testenv.Eventually(t, "both connect again", func() bool { return up(t, a) == 1 && up(t, b) == 1 })
		testenv.Eventually(t, "messages reach the other server again", reached(b, b.Stats().Received+100))
	}
	close(stop)
	wg.Wait()
	must(t, a.PublishBroadcast(Event("end")))

	for i := range failed {
		a.Expect(t, float64(i)) // its own clients have missed nothing
	}
	a.Expect(t, "end")
	last, got := -1.0, 0
	for m := b.Next(t); m.Data != "end"; m = b.Next(t) {
		if n := m.Data.(float64); n <= last {
			t.Fatalf("%v after %v", n, last)
		} else {
			last = n
		}
		got++
	}
	missing := 0
	for _, f := range failed {
		if f {
			missing++
		}
	}
	t.Logf("%d published, %d not taken by the engine, %d reached the other server", len(failed), missing, got)
	if s := a.Stats(); s.Losses != 2 || int(s.Failed) != missing {
		t.Errorf("%+v, want 2 losses and %d failed", s, missing)
	}
}

func engineThatHangsHoldsUpNobodyForLong(t *testing.T, e Engine) {
	testenv.Slow(t)
	a, b := e.serve(t, "ws", time.Second), e.serve(t, "ws", time.Second)

	// A pause that is shorter than the timeout costs no message.
	e.Service.Freeze()
	published := make(chan error, 1)
	go func() { published <- a.PublishBroadcast(Event("slow")) }()
	a.Expect(t, "slow")
	e.Service.Thaw()
	must(t, <-published)
	b.Expect(t, "slow")

	e.Service.Freeze()
	var wg sync.WaitGroup
	for range 3000 { // more than the client of an engine may have places for
		wg.Go(func() {
			if err := a.PublishBroadcast(Event("hangs")); err == nil {
				t.Error("a frozen engine took a message")
			}
		})
	}
	start := time.Now()
	wg.Wait()
	if d := time.Since(start); d > 8*time.Second {
		testenv.TooSlow(t, "publishing took %s", d)
	}
	for range 3000 {
		a.Expect(t, "hangs")
	}
	testenv.Eventually(t, "the loss is noticed", func() bool { return !a.Stats().Up && !b.Stats().Up })
	if err := a.PublishBroadcast(Event("away")); !errors.Is(err, bridge.ErrAway) {
		t.Errorf("publishing: %v, want ErrAway", err)
	}
	a.Expect(t, "away")

	e.Service.Thaw()
	testenv.Eventually(t, "both connect again", func() bool { return a.Stats().Up && b.Stats().Up })
	must(t, a.PublishBroadcast(Event("end")))
	a.Expect(t, "end")
	for m := b.Next(t); m.Data != "end"; m = b.Next(t) {
		if m.Data != "hangs" { // the engine may deliver what it had before it hung
			t.Errorf("got %+v", m)
		}
	}

	e.Service.Freeze()
	start = time.Now()
	_ = a.Stop()
	if d := time.Since(start); d > 5*time.Second {
		testenv.TooSlow(t, "Stop took %s", d)
	}
	e.Service.Thaw()
}

func bridgeCanBeStoppedAtAnyMoment(t *testing.T, e Engine) {
	testenv.Slow(t)
	s := e.serve(t, "ws", 0)
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			for range 10 {
				_ = s.PublishBroadcast(Event("x"))
				_ = s.Stop()
				_ = s.Start(t.Context())
			}
		})
	}
	wg.Wait()
	must(t, s.Stop())
	must(t, s.Stop())
	if err := s.PublishBroadcast(Event("x")); !errors.Is(err, bridge.ErrAway) {
		t.Errorf("publishing after Stop: %v", err)
	}
	for range 50 {
		must(t, s.Start(t.Context()))
		must(t, s.PublishBroadcast(Event("x"))) // at once
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if err := s.Start(ended); err == nil {
		t.Error("a bridge with an ended context started")
	}
	e.Service.Kill()
	if err := s.Start(t.Context()); err == nil {
		t.Error("a bridge without its engine started")
	}
	e.Service.Start()
	ctx, cancel := context.WithCancel(t.Context())
	must(t, s.Start(ctx))
	cancel() // stops it too
	testenv.Eventually(t, "the bridge stops", func() bool { return !s.Stats().Up })
}
