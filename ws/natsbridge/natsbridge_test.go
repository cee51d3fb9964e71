package natsbridge_test

import (
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"go.uber.org/goleak"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/bridgetest"
	"github.com/tidewire/tidewire/ws"
	"github.com/tidewire/tidewire/ws/bridge"
	"github.com/tidewire/tidewire/ws/natsbridge"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// Shows H22.
func TestNATSKeepsWhatEveryBridgePromises(t *testing.T) {
	t.Parallel()
	bridgetest.Run(t, func(t *testing.T) bridgetest.Engine {
		server := testenv.NATS(t)
		return bridgetest.Engine{Service: server, Open: func(hub *ws.Hub, prefix string, opts bridge.Options) (*bridge.Bridge, error) {
			return natsbridge.NewNATSBridge(hub, natsbridge.NATSConfig{URL: "nats://" + server.Addr, Prefix: prefix, Options: opts})
		}}
	})
}

func TestNATSThatCannotBeUsedIsAnError(t *testing.T) {
	t.Parallel()
	web := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(web.Close)
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = silent.Close() })
	wantErrors(t, map[string]natsbridge.NATSConfig{
		"no address":     {},
		"nobody listens": {URL: "127.0.0.1:1"},
		"two, nobody":    {URL: "127.0.0.1:1,127.0.0.1:2"},
		"not a NATS":     {URL: web.Listener.Addr().String()},
		"silent":         {URL: silent.Addr().String()},
	})
}

func TestWrongSettingsForANATSAreAnError(t *testing.T) {
	t.Parallel()
	server := testenv.NATS(t, "--user", "app", "--pass", "secret")
	wantErrors(t, map[string]natsbridge.NATSConfig{
		"no password":      {URL: server.Addr},
		"wrong password":   {URL: server.Addr, Connect: []nats.Option{nats.UserInfo("app", "wrong")}},
		"prefix with gaps": {URL: "nats://app:secret@" + server.Addr, Prefix: "a b"},
		"prefix for all":   {URL: "nats://app:secret@" + server.Addr, Prefix: "*"},
	})
}

func wantErrors(t *testing.T, configs map[string]natsbridge.NATSConfig) {
	for name, cfg := range configs {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg.Timeout = 500 * time.Millisecond
			start := time.Now()
			if b, err := natsbridge.NewNATSBridge(ws.NewHub(), cfg); err == nil {
				t.Errorf("a bridge: %+v", b.Stats())
			}
			if d := time.Since(start); d > 20*time.Second {
				testenv.TooSlow(t, "it took %s", d)
			}
		})
	}
}

func TestOneOfSeveralServersIsEnough(t *testing.T) {
	t.Parallel()
	server := testenv.NATS(t, "--user", "app", "--pass", "secret")
	open := func(hub *ws.Hub) (*bridge.Bridge, error) {
		return natsbridge.NewNATSBridge(hub, natsbridge.NATSConfig{
			URL: "127.0.0.1:1," + server.Addr, Connect: []nats.Option{nats.UserInfo("app", "secret")},
			Options: bridge.Options{Logger: slog.New(slog.DiscardHandler)},
		})
	}
	a, b := bridgetest.Serve(t, open), bridgetest.Serve(t, open)
	if err := a.PublishBroadcast(bridgetest.Event("all")); err != nil {
		t.Fatal(err)
	}
	a.Expect(t, "all")
	b.Expect(t, "all")
}
