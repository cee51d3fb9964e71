package ws_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"

	"github.com/tidewire/tidewire/hub"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/ws"
)

func TestHubsOnOneCoreReachOnlyTheirOwnClients(t *testing.T) {
	core := hub.New(hub.Options{})
	var running sync.WaitGroup
	running.Go(func() { _ = core.Run(t.Context()) })
	t.Cleanup(running.Wait)
	names := []string{"first", "second"}
	var hubs []*ws.Hub
	var clients []*client
	for i := range names {
		h := ws.On(core, hub.Form(i), ws.HubConfig{})
		s := &server{Hub: h, http: httptest.NewServer(h.Handler())}
		t.Cleanup(s.http.Close)
		c := s.dial(t, nil)
		c.send(`{"type":"ping"}`)
		c.next()
		hubs, clients = append(hubs, h), append(clients, c)
	}
	for i, name := range names {
		if err := hubs[i].SendError(name); err != nil {
			t.Fatal(err)
		}
		if got := clients[i].next().Data; got != name {
			t.Errorf("client of the %s hub received %v", name, got)
		}
	}
}

func TestDeprecatedHeaderIsSent(t *testing.T) {
	s := start(t, ws.HubConfig{Authenticator: ws.NewAPIKeyAuth(map[string]string{"key": "user"})})
	c := ws.NewReconnectingClient(ws.ReconnectConfig{URL: s.url(), Header: http.Header{"Authorization": {"Bearer key"}}})
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() { _ = c.Connect(ctx) })
	testenv.Eventually(t, "the client is authenticated", func() bool { return s.ClientCount() == 1 })
}
