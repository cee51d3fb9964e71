package bridgetest

import (
	"context"
	"log/slog"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tidewire/tidewire/ws"
	"github.com/tidewire/tidewire/ws/bridge"
)

// Patience bounds every wait of a test that goes right.
const Patience = 20 * time.Second

// Names are the channels that the client of a [Server] has.
var Names = []string{"room", "process:abc", "a.b", ".", "*", ">", "two words", "line\r\nend", "50%2E/+?", "Füße"}

// Server is a hub with one client and a bridge.
type Server struct {
	*bridge.Bridge
	messages chan ws.Message
}

// Serve starts a server, which ends with the test.
func Serve(t testing.TB, open func(*ws.Hub) (*bridge.Bridge, error)) *Server {
	t.Helper()
	s := &Server{messages: make(chan ws.Message, 100_000)}
	var hub *ws.Hub
	joined := make(chan struct{})
	hub = ws.NewHubWithConfig(ws.HubConfig{Logger: slog.New(slog.DiscardHandler), QueueMessages: 10_000, OnConnect: func(c *ws.Client) {
		for _, name := range Names {
			if err := hub.Subscribe(c, name); err != nil {
				t.Error(err)
			}
		}
		close(joined)
	}})
	web := httptest.NewServer(hub.Handler())
	client := ws.NewReconnectingClient(ws.ReconnectConfig{URL: "ws" + strings.TrimPrefix(web.URL, "http"), OnMessage: func(m ws.Message) { s.messages <- m }})
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { _ = hub.Run(ctx) })
	wg.Go(func() { _ = client.Connect(ctx) })
	t.Cleanup(func() {
		cancel()
		wg.Wait()
		web.Close()
	})
	<-joined

	var err error
	if s.Bridge, err = open(hub); err != nil {
		t.Fatal(err)
	}
	if err := s.Start(ctx); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Stop() })
	return s
}

// Next returns the next message that the client gets.
func (s *Server) Next(t testing.TB) ws.Message {
	t.Helper()
	select {
	case m := <-s.messages:
		return m
	case <-time.After(Patience):
		t.Fatal("no message came")
		panic("unreachable")
	}
}

// Expect fails unless messages with exactly these data come next.
func (s *Server) Expect(t testing.TB, data ...any) {
	t.Helper()
	for _, want := range data {
		if m := s.Next(t); m.Data != want {
			t.Fatalf("got %+v, want %v", m, want)
		}
	}
}

// Event returns a message with data.
func Event(data any) ws.Message { return ws.Message{Type: ws.TypeEvent, Data: data} }
