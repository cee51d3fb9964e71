package ws_test

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"iter"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"github.com/gorilla/websocket"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/ws"
)

// goWS names everything that go-ws exports, but for its bridge to Redis (package redisbridge), with
// the types that it has there: a program written for go-ws compiles if this does.
//
// Shows H16, H18, H23.
func goWS(ctx context.Context, mux *http.ServeMux) {
	config := ws.DefaultHubConfig()
	config.HeartbeatInterval = ws.DefaultHeartbeatInterval
	config.PongTimeout = ws.DefaultPongTimeout
	config.WriteTimeout = ws.DefaultWriteTimeout
	config.OnConnect = func(client *ws.Client) {
		var _ string = client.UserID
		var _ map[string]any = client.Claims
	}
	config.OnDisconnect = func(client *ws.Client) {
		var _ []string = client.Subscriptions()
		var _ iter.Seq[string] = client.AllSubscriptions()
		var _ error = client.Close()
	}
	config.OnAuthFailure = func(_ *http.Request, result ws.AuthResult) {
		var _ error = result.Error
	}
	config.CheckOrigin = func(*http.Request) bool { return true }
	var keys *ws.APIKeyAuthenticator = ws.NewAPIKeyAuth(map[string]string{"secret-key": "user-1"})
	keys = &ws.APIKeyAuthenticator{Keys: keys.Keys}
	config.Authenticator = keys
	config.Authenticator = ws.AuthenticatorFunc(func(*http.Request) ws.AuthResult {
		return ws.AuthResult{Valid: false, UserID: "", Claims: map[string]any{}, Error: ws.ErrMissingAuthHeader}
	})
	_ = []error{ws.ErrMissingAuthHeader, ws.ErrMalformedAuthHeader, ws.ErrInvalidAPIKey}

	var _ *ws.Hub = ws.NewHub()
	var hub *ws.Hub = ws.NewHubWithConfig(config)
	go hub.Run(ctx)
	mux.HandleFunc("/ws", hub.Handler())
	mux.HandleFunc("/ws2", hub.HandleWebSocket)
	message := ws.Message{Type: ws.TypeEvent, Channel: "c", ProcessID: "p", Data: 1, Timestamp: time.Now()}
	for _, err := range []error{
		hub.Broadcast(message), hub.SendToChannel("c", message), hub.SendProcessOutput("p", "line"), hub.SendProcessStatus("p", "exited", 1),
		hub.SendError("text"), hub.SendEvent("deploy", map[string]any{"env": "production"}),
	} {
		_ = err
	}
	for client := range hub.AllClients() {
		hub.Subscribe(client, "c")
		hub.Unsubscribe(client, "c")
	}
	var _ iter.Seq[string] = hub.AllChannels()
	var _ []int = []int{hub.ClientCount(), hub.ChannelCount(), hub.ChannelSubscriberCount("c")}
	var stats ws.HubStats = hub.Stats()
	var _ []int = []int{stats.Clients, stats.Channels, stats.Subscribers}
	_ = []ws.MessageType{
		ws.TypeProcessOutput, ws.TypeProcessStatus, ws.TypeEvent, ws.TypeError, ws.TypePing, ws.TypePong, ws.TypeSubscribe, ws.TypeUnsubscribe,
	}

	client := ws.NewReconnectingClient(ws.ReconnectConfig{
		URL: "ws://server/ws", InitialBackoff: time.Second, MaxBackoff: 30 * time.Second, BackoffMultiplier: 2.0, MaxRetries: 0,
		OnConnect: func() {}, OnDisconnect: func() {}, OnReconnect: func(int) {}, OnMessage: func(ws.Message) {}, OnError: func(error) {},
		Dialer: websocket.DefaultDialer, Headers: http.Header{"Authorization": {"Bearer secret-key"}},
	})
	go client.Connect(ctx)
	var _ error = client.Send(message)
	var state ws.ConnectionState = client.State()
	_ = slices.Contains([]ws.ConnectionState{ws.StateDisconnected, ws.StateConnecting, ws.StateConnected}, state)
	var _ error = client.Close()
}

var _ = goWS

func TestKeysSayTheSameAsInGoWS(t *testing.T) {
	t.Parallel()
	keys := ws.NewAPIKeyAuth(map[string]string{"secret-key": "user-1", "": "nobody"})
	keys.Keys["another"] = "user-2"
	for header, want := range map[string]ws.AuthResult{
		"Bearer secret-key": {Valid: true, UserID: "user-1"},
		"bearer another":    {Valid: true, UserID: "user-2"},
		"Bearer wrong":      {Error: ws.ErrInvalidAPIKey},
		"Bearer ":           {Error: ws.ErrMalformedAuthHeader},
		"Bearer":            {Error: ws.ErrMalformedAuthHeader},
		"Basic secret-key":  {Error: ws.ErrMalformedAuthHeader},
		"":                  {Error: ws.ErrMissingAuthHeader},
	} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/ws", nil)
		if header != "" {
			r.Header.Set("Authorization", header)
		}
		got := keys.Authenticate(r)
		if got.Valid != want.Valid || got.UserID != want.UserID || !errors.Is(got.Error, want.Error) {
			t.Errorf("%q: %+v, want %+v", header, got, want)
		}
		if method := got.Claims["auth_method"]; got.Valid && method != "api_key" {
			t.Errorf("%q: auth_method is %v", header, method)
		}
	}
	stats, err := json.Marshal(ws.NewHub().Stats())
	var members map[string]int
	if err != nil || json.Unmarshal(stats, &members) != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"clients", "channels", "subscribers"} {
		if _, ok := members[name]; !ok {
			t.Errorf("the statistics have no %q: %s", name, stats)
		}
	}
}

func TestADialerOfGoWSIsUsed(t *testing.T) {
	t.Parallel()
	hub := ws.NewHub()
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 2)
	go func() { done <- hub.Run(ctx) }()
	srv := httptest.NewTLSServer(hub.Handler())
	defer srv.Close()
	connected := make(chan struct{})
	client := ws.NewReconnectingClient(ws.ReconnectConfig{
		URL:       "wss" + srv.URL[len("https"):],
		Dialer:    &websocket.Dialer{TLSClientConfig: &tls.Config{RootCAs: srv.Client().Transport.(*http.Transport).TLSClientConfig.RootCAs}},
		OnConnect: func() { close(connected) },
		OnError:   func(err error) { t.Log(err) },
	})
	go func() { done <- client.Connect(ctx) }()
	select {
	case <-connected:
	case <-time.After(testenv.Patience):
		t.Error("not connected")
	}
	cancel()
	<-done
	<-done
}
