package session_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gobwas/ws"

	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/protocol/dialect"
	"github.com/tidewire/tidewire/internal/node/protocol/native"
	"github.com/tidewire/tidewire/internal/node/session"
	"github.com/tidewire/tidewire/internal/node/source"
	"github.com/tidewire/tidewire/wire"
)

// piped runs a server in a bubble of synctest. connect makes a session whose client says what send
// is given and hears nothing.
func piped(t *testing.T, sources ...source.Source) (sv *session.Server, connect func() (s *session.Session, send func(string))) {
	h := hub.New(hub.Options{Portable: true, Logger: slog.New(slog.DiscardHandler)})
	sv = session.New(session.Config{
		Hub: h, Dialects: dialect.Table{&native.Dialect{}}, Sources: sources, Tenants: &access.Tenants{}, Logger: slog.New(slog.DiscardHandler),
		Limits: wire.Announced{FramesPerSecond: 100, FrameBurst: 100}, CommandTimeout: time.Minute,
		Refused: func(wire.Code) {}, Closed: func(uint16) {},
	})
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- h.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return sv, func() (*session.Session, func(string)) {
		there, here := net.Pipe()
		c, err := h.Attach(t.Context(), 0, func() (net.Conn, []byte, error) { return there, nil, nil })
		if err != nil {
			t.Fatal(err)
		}
		go func() { _, _ = io.Copy(io.Discard, here) }()
		return sv.Serve(c, &native.Dialect{}, nil, ""), func(text string) {
			if err := ws.WriteFrame(here, ws.MaskFrameInPlace(ws.NewTextFrame([]byte(text)))); err != nil {
				t.Error(err)
			}
		}
	}
}

// A task of one session waits for something that does not come. A drain gives that some seconds,
// and not once more for each few hundred of the others.
//
// Shows S30.
func TestSessionThatHangsHoldsUpADrainOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		sv, connect := piped(t)
		hanging, _ := connect()
		for range 2000 {
			connect()
		}
		over := make(chan struct{})
		hanging.Conn().Go("", func() { <-over })
		began := time.Now()
		sv.Drain(0)
		if took := time.Since(began); took > 5*time.Second {
			t.Errorf("the drain took %s", took)
		}
		close(over)
	})
}

// ending is a source whose subscriptions take their time to end.
type ending struct {
	counts
	begun, end chan struct{}
}

type endingSub struct {
	count
	of ending
}

func (e ending) Subscribe(cl source.Client, c wire.Command) (source.Subscription, error) {
	return &endingSub{count{cl, c.Channel}, e}, nil
}

func (s *endingSub) End(func()) {
	s.of.begun <- struct{}{}
	<-s.of.end
}

// The subscription ends because the client leaves it, or because the application says so. Until it
// has ended, it may still deliver.
//
// Shows S03.
func TestReauthorizeWaitsForWhatIsEnding(t *testing.T) {
	t.Parallel()
	for _, by := range []string{"client", "application"} {
		synctest.Test(t, func(t *testing.T) {
			e := ending{begun: make(chan struct{}, 1), end: make(chan struct{})}
			sv, connect := piped(t, e)
			_, send := connect()
			send(`{"type":"hello","protocol":1}`)
			send(`{"type":"subscribe","sid":"1","channel":"count.1"}`)
			synctest.Wait()
			if by == "client" {
				send(`{"type":"unsubscribe","sid":"1"}`)
			} else if n := sv.Unsubscribe("", "count.1"); n != 1 {
				t.Fatal(fmt.Sprint(n, " subscriptions"))
			}
			<-e.begun
			var returned atomic.Bool
			go func() {
				sv.Reauthorize(context.Background(), "")
				returned.Store(true)
			}()
			synctest.Wait()
			if returned.Load() {
				t.Errorf("by the %s: Reauthorize has returned before the subscription has ended", by)
			}
			close(e.end)
			synctest.Wait()
			if !returned.Load() {
				t.Errorf("by the %s: Reauthorize does not return", by)
			}
		})
	}
}
