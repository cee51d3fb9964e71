package pglog_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/storage/postgres/pglog"
	"github.com/tidewire/tidewire/stream"
)

// serve runs the outbox of a store until the test ends or stop is called.
func serve(t *testing.T, s *pglog.Store, name string, got chan<- string) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var serving sync.WaitGroup
	serving.Go(func() {
		s.Outbox(ctx, func(_ context.Context, m pglog.Outgoing) error {
			got <- name + " " + string(m.Data)
			return nil
		})
	})
	stop = func() {
		cancel()
		serving.Wait()
	}
	t.Cleanup(stop)
	return stop
}

func wantNext(t *testing.T, got <-chan string, want string) {
	t.Helper()
	select {
	case m := <-got:
		if m != want {
			t.Fatalf("got %q, want %q", m, want)
		}
	case <-time.After(30 * time.Second):
		t.Fatalf("%q did not come", want)
	}
}

func TestStoresBesideEachOtherShareThreeConnections(t *testing.T) {
	t.Parallel()
	server := testenv.Postgres(t)
	quiet := slog.New(slog.DiscardHandler)
	fast := idle(t, pglog.Options{URL: server, Connections: 3, Logger: quiet})
	durable := idle(t, pglog.Options{URL: server, Schema: "kept", Durable: true, Beside: fast, Logger: quiet})
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	stores := []*pglog.Store{fast, durable}
	for _, s := range stores {
		running.Go(func() { _ = s.Run(t.Context()) })
	}
	got := make(chan string, 1)
	serve(t, fast, "fast", got)

	var load sync.WaitGroup
	for i := range 40 {
		load.Go(func() {
			s, name := stores[i%2], fmt.Sprint("log", i)
			_, appendErr := s.Append(t.Context(), name, []byte("x"), stream.AppendOptions{})
			page, readErr := s.Read(t.Context(), name, stream.Position{}, 10)
			if err := errors.Join(appendErr, readErr); err != nil || len(page.Entries) != 1 {
				t.Errorf("%s has %d entries: %v", name, len(page.Entries), err)
			}
		})
	}
	load.Wait()
	sql(t, server, "SELECT tidewire.publish('a', '1')::text")
	wantNext(t, got, "fast 1")
	const ours = "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND application_name = 'tidewire'"
	if n := sql(t, server, ours); n != "2" && n != "3" {
		t.Errorf("two stores and an outbox have %s connections, want at most 3", n)
	}

	// The one listener hears what other processes append to either schema.
	for i, o := range []pglog.Options{{URL: server}, {URL: server, Schema: "kept", Durable: true}} {
		heard := watch(t, stores[i])
		put(t, open(t, o), "from elsewhere")
		heard("from elsewhere")
	}
	if _, err := pglog.New(pglog.Options{URL: server, Schema: "late", Beside: fast}); !errors.Is(err, pglog.ErrConfig) {
		t.Errorf("New beside a store in use = %v, want ErrConfig", err)
	}
}

func TestOutboxMovesWhenItsProcessStopsServingIt(t *testing.T) {
	t.Parallel()
	server := testenv.Postgres(t)
	first, second := open(t, pglog.Options{URL: server}), open(t, pglog.Options{URL: server})
	must(t, first.Check(t.Context()))
	got := make(chan string, 2)
	stop := serve(t, first, "first", got)
	sql(t, server, "SELECT tidewire.publish('a', '1')::text")
	wantNext(t, got, "first 1")
	testenv.Eventually(t, "the outbox is empty", func() bool { return sql(t, server, "SELECT count(*) FROM tidewire.outbox") == "0" })
	serve(t, second, "second", got)
	stop() // Its store goes on, and so does the session that had the lock.
	sql(t, server, "SELECT tidewire.publish('a', '2')::text")
	wantNext(t, got, "second 2")
}
