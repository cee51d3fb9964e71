package nats_test

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/streamtest"
	"github.com/tidewire/tidewire/storage/nats"
	"github.com/tidewire/tidewire/stream"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func open(t testing.TB, o nats.Options, before ...func(*nats.Store)) *nats.Store {
	t.Helper()
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Timeout == 0 {
		o.Timeout = testenv.Patience / 2 // however busy the machine is
	}
	s, err := nats.New(o)
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range before {
		f(s)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
		s.Close()
	})
	return s
}

func url(server *testenv.Service) string { return "nats://" + server.Addr }

// Entries of 1 MiB need more than the server takes by default.
func large(t testing.TB) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "nats.conf")
	if err := os.WriteFile(file, []byte("max_payload: 2MB\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// Shows C02.
func TestStoreKeepsWhatEveryStorePromises(t *testing.T) {
	t.Parallel()
	server := testenv.JetStream(t, "--config", large(t))
	streamtest.Run(t, func(t *testing.T, now func() time.Time) stream.Store {
		return open(t, nats.Options{URL: url(server), Prefix: "p" + stream.NewEpoch(), Now: now})
	})
}

// Shows C02, C03.
func TestStoresOfOneServerAreOne(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	streamtest.RunShared(t, func(t *testing.T) streamtest.Shared {
		server := testenv.JetStream(t)
		network := testenv.NewProxy(t, server.Addr, testenv.ProxyOptions{})
		return streamtest.Shared{
			Open: func() stream.Store {
				return open(t, nats.Options{URL: url(server)}, func(s *nats.Store) { s.Listen("nats://" + network.Addr) })
			},
			Cut: network.Cut,
			Lose: func() {
				server.Kill()
				if err := os.RemoveAll(filepath.Join(server.Dir, "data")); err != nil {
					t.Fatal(err)
				}
				server.Start()
			},
		}
	})
}
