package pglog_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"go.uber.org/goleak"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/streamtest"
	"github.com/tidewire/tidewire/storage/postgres/pglog"
	"github.com/tidewire/tidewire/stream"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(testenv.M{M: m}) }

func open(t testing.TB, o pglog.Options) *pglog.Store {
	t.Helper()
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	s, err := pglog.New(o)
	if err != nil {
		t.Fatal(err)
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

// cleaning cleans all the time, as months would, until the test ends.
func cleaning(t testing.TB, s *pglog.Store) *pglog.Store {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			if err := s.CleanOnce(ctx); err != nil && ctx.Err() == nil {
				t.Errorf("cleaning: %v: %+v", err, errors.Unwrap(err))
				if e, ok := errors.AsType[*pgconn.PgError](err); ok {
					t.Errorf("%s %s", e.Detail, e.Where)
				}
				return
			}
			select {
			case <-time.After(50 * time.Millisecond):
			case <-ctx.Done():
			}
		}
	}()
	t.Cleanup(func() {
		cancel()
		<-done
	})
	return s
}

// The promises of every store hold while the tables are emptied all the time.
// Shows C02.
func TestStoreKeepsWhatEveryStorePromises(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	streamtest.Run(t, func(t *testing.T, now func() time.Time) stream.Store {
		return cleaning(t, open(t, pglog.Options{URL: testenv.Postgres(t), Now: now}))
	})
}

// Shows C02.
func TestStoresOfOneDatabaseAreOne(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	streamtest.RunShared(t, func(t *testing.T) streamtest.Shared {
		server := testenv.Postgres(t)
		return streamtest.Shared{
			Open: func() stream.Store { return open(t, pglog.Options{URL: server}) },
			Cut: func() {
				sql(t, server, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = current_database() AND query LIKE 'LISTEN%'")
			},
		}
	})
}

// Shows C03.
func TestCrashOfTheServerGivesOtherEpochs(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	streamtest.RunShared(t, func(t *testing.T) streamtest.Shared {
		server := testenv.NewServer(t)
		return streamtest.Shared{
			Open: func() stream.Store { return open(t, pglog.Options{URL: server.URL}) },
			Lose: func() { server.Kill(); server.Start() },
		}
	})
}

// Shows C03.
func TestDurableLogsSurviveACrash(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	server := testenv.NewServer(t)
	s := open(t, pglog.Options{URL: server.URL, Schema: "kept", Durable: true})
	a, err := s.Append(t.Context(), "a", []byte("1"), stream.AppendOptions{})
	if err != nil {
		t.Fatal(err)
	}
	server.Kill()
	server.Start()
	testenv.Eventually(t, "the server answers", func() bool {
		p, err := s.Read(t.Context(), "a", stream.Position{Epoch: a.Epoch}, 9)
		return err == nil && len(p.Entries) == 1
	})
}

// dropSchema takes the locks of the tables in another order than a running node does. PostgreSQL
// may therefore choose it as the victim of a deadlock, and it then begins again.
const dropSchema = `DO $$ BEGIN LOOP
	BEGIN DROP SCHEMA tidewire CASCADE; EXIT; EXCEPTION WHEN deadlock_detected THEN NULL; END;
	END LOOP; END $$;`

// Somebody drops the schema, or restores it, while its users are connected. They hear each other
// again, and notice that the logs are others.
// Shows C03.
func TestSchemaThatIsMadeAnewIsNoticed(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	server := testenv.Postgres(t)
	a, b := open(t, pglog.Options{URL: server}), open(t, pglog.Options{URL: server})
	var heard atomic.Bool
	stop, err := b.Watch("a", func(string, stream.Entry) { heard.Store(true) })
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	conn, err := pgx.Connect(t.Context(), server)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close(context.Background()) }()
	if _, err := conn.Exec(t.Context(), dropSchema); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "an entry of the other arrives", func() bool {
		_, _ = a.Append(t.Context(), "a", []byte("1"), stream.AppendOptions{})
		return heard.Load()
	})
}

func sql(t testing.TB, url, query string) string {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close(context.Background()) }()
	var out *string
	if err := conn.QueryRow(t.Context(), "SELECT ("+query+" LIMIT 1)::text").Scan(&out); err != nil {
		t.Fatal(err)
	}
	if out == nil {
		return ""
	}
	return *out
}

// What an application publishes in its transaction comes once it commits, in the order of the
// calls, and never if it rolls back.
// Shows C04.
func TestApplicationsPublishInTheirTransactions(t *testing.T) {
	t.Parallel()
	server := testenv.Postgres(t)
	got := make(chan string, 1000)
	var refuse atomic.Bool
	for range 2 { // one of them serves
		s := open(t, pglog.Options{URL: server})
		ctx, cancel := context.WithCancel(context.Background())
		done := make(chan struct{})
		go func() {
			defer close(done)
			s.Outbox(ctx, func(_ context.Context, m pglog.Outgoing) error {
				if refuse.Load() {
					return errors.New("away")
				}
				got <- m.Channel + " " + string(m.Data)
				return nil
			})
		}()
		t.Cleanup(func() { cancel(); <-done })
		if err := s.Check(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	conn, err := pgx.Connect(t.Context(), server)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close(context.Background()) }()
	exec := func(sql string) {
		t.Helper()
		if _, err := conn.Exec(t.Context(), sql); err != nil {
			t.Fatalf("%s: %v", sql, err)
		}
	}
	want := func(texts ...string) {
		t.Helper()
		for _, text := range texts {
			select {
			case m := <-got:
				if m != text {
					t.Fatalf("got %s, want %s", m, text)
				}
			case <-time.After(30 * time.Second):
				t.Fatalf("%s did not come", text)
			}
		}
	}
	exec("CREATE TABLE orders (id int)")
	exec("BEGIN; INSERT INTO orders VALUES (1); SELECT tidewire.publish('gone', '1'); ROLLBACK")
	exec("BEGIN ISOLATION LEVEL SERIALIZABLE")
	exec(`SELECT tidewire.publish('a', '{"n": 1}'), tidewire.publish('a', '{"n": 2}')`)
	exec("SELECT tidewire.publish('a', '3')")
	select {
	case m := <-got:
		t.Fatalf("%s came before the commit", m)
	case <-time.After(100 * time.Millisecond):
	}
	exec("COMMIT")
	want(`a {"n": 1}`, `a {"n": 2}`, "a 3")
	exec(`SELECT tidewire.publish('a', jsonb_build_object('n', 4)), tidewire.publish('a', '5'::text, 'id')`)
	want(`a {"n": 4}`, "a 5")

	refuse.Store(true)
	exec("SELECT tidewire.publish('a', to_json(i)) FROM generate_series(1, 20) i")
	refuse.Store(false)
	for i := range 20 {
		want(fmt.Sprint("a ", i+1))
	}
	if _, err := conn.Exec(t.Context(), "SELECT tidewire.publish('a', '{')"); err == nil {
		t.Error("what is no JSON was published")
	}
	testenv.Eventually(t, "the outbox is empty", func() bool { return sql(t, server, "SELECT count(*) FROM tidewire.outbox") == "0" })
}

// A full store takes the older half of the largest logs, keeps small ones whole, and refuses
// clients until there is room. The application may always append.
func TestTablesAreBounded(t *testing.T) {
	t.Parallel()
	s := open(t, pglog.Options{URL: testenv.Postgres(t), MaxBytes: 2 << 20})
	put := func(log string, size int, client string) error {
		_, err := s.Append(t.Context(), log, make([]byte, size), stream.AppendOptions{Client: client})
		return err
	}
	for i := range 40 {
		log, size := "large", 100_000
		if i == 0 {
			log, size = "small", 10
		}
		if err := put(log, size, "eve"); err != nil {
			t.Fatal(err)
		}
	}
	clean := func() {
		t.Helper()
		if err := s.CleanOnce(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	clean()
	if err := put("large", 10, "eve"); err == nil {
		t.Error("a client appends to a full store")
	}
	if err := put("large", 10, ""); err != nil {
		t.Errorf("the application may not append: %v", err)
	}
	for range 4 {
		clean()
	}
	if err := put("large", 10, "eve"); err != nil {
		t.Errorf("there is room again: %v", err)
	}
	small, err := s.Head(t.Context(), "small")
	if err != nil || small.First != 1 {
		t.Errorf("the small log begins at %d, %v", small.First, err)
	}
	large, err := s.Head(t.Context(), "large")
	if err != nil || large.First == 1 || large.First > large.Offset {
		t.Errorf("the large log has %d to %d, %v", large.First, large.Offset, err)
	}
}

// An append whose caller has gone is no success.
func TestAppendOfACallerWhoHasGoneFails(t *testing.T) {
	t.Parallel()
	s := open(t, pglog.Options{URL: testenv.Postgres(t)})
	for range 200 {
		ctx, cancel := context.WithCancel(t.Context())
		go cancel()
		if a, err := s.Append(ctx, "a", nil, stream.AppendOptions{}); err == nil && a.Offset == 0 {
			t.Fatal("nothing was appended, and there is no error")
		}
	}
}

// A store ends soon although its server is silent.
func TestStoreEndsWhileItsServerIsSilent(t *testing.T) {
	t.Parallel()
	server := testenv.NewServer(t)
	s, err := pglog.New(pglog.Options{URL: server.URL, Timeout: time.Second, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	// The short timeout also applies to creating the tables, which can take longer.
	testenv.Eventually(t, "the store is ready", func() bool { return s.Check(t.Context()) == nil })
	server.Freeze()
	defer server.Thaw()
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = s.Run(ctx)
		s.Close()
	}()
	if _, err := s.Append(t.Context(), "a", nil, stream.AppendOptions{}); err == nil {
		t.Error("a silent server has answered")
	}
	cancel()
	select {
	case <-done:
	case <-time.After(5 * time.Second):
		testenv.TooSlow(t, "the store waits for its server")
		<-done
	}
}

// A process that serves the outbox and is frozen loses its place.
// Shows C04.
func TestFrozenProcessDoesNotKeepTheOutbox(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	server := testenv.Postgres(t)
	s := open(t, pglog.Options{URL: server})
	if err := s.Check(t.Context()); err != nil {
		t.Fatal(err)
	}
	frozen, err := pgx.Connect(t.Context(), server)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = frozen.Close(context.Background()) }()
	if _, err := frozen.Exec(t.Context(), "SELECT pg_advisory_lock(tidewire.lock_key('outbox'))"); err != nil {
		t.Fatal(err)
	}
	got := make(chan string, 10)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		s.Outbox(ctx, func(_ context.Context, m pglog.Outgoing) error {
			got <- string(m.Data)
			return nil
		})
	}()
	defer func() { cancel(); <-done }()
	sql(t, server, "SELECT tidewire.publish('a', '1')::text")
	select {
	case <-got:
	case <-time.After(60 * time.Second):
		t.Error("the message did not come")
	}
}

// A session that listens and is idle in a transaction fills the server's queue of notifications.
// Entries come all the same, also while others notify the stores all the time, and those of the
// moment in which there is room again.
// Shows C02.
func TestEntriesComeWithoutNotifications(t *testing.T) {
	testenv.RealTime(t)
	const full = 1e-5 // ten pages
	t.Cleanup(func() { pglog.SetQueueFull(0.5) })
	pglog.SetQueueFull(full)
	server := testenv.NewServer(t)
	s, other := open(t, pglog.Options{URL: server.URL}), open(t, pglog.Options{URL: server.URL})
	got := make(chan string, 10)
	stop, err := s.Watch("a", func(_ string, e stream.Entry) { got <- string(e.Data) })
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	query := func(c *pgx.Conn, sql string, to ...any) {
		t.Helper()
		if err := c.QueryRow(t.Context(), sql).Scan(to...); err != nil {
			t.Fatal(err)
		}
	}
	connect := func() *pgx.Conn {
		conn, err := pgx.Connect(t.Context(), server.URL)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close(context.Background()) })
		return conn
	}
	holder, noisy := connect(), connect()
	exec := func(c *pgx.Conn, sql string) {
		t.Helper()
		if _, err := c.Exec(t.Context(), sql, pgx.QueryExecModeSimpleProtocol); err != nil {
			t.Fatal(err)
		}
	}
	var append string
	query(noisy, "SELECT pg_get_functiondef('tidewire.append'::regproc)", &append)
	if !strings.Contains(append, "queue_usage() < 0.5") {
		t.Fatal("the function has another bound")
	}
	exec(noisy, strings.ReplaceAll(append, "queue_usage() < 0.5", fmt.Sprint("queue_usage() < ", full)))
	until := func(enough func(used float64) bool) {
		t.Helper()
		for used := full; !enough(used); {
			exec(noisy, "SELECT pg_notify('other', repeat('x', 7000) || random())")
			query(noisy, "SELECT pg_notification_queue_usage()", &used)
		}
	}
	put := func(data string) {
		t.Helper()
		if _, err := other.Append(t.Context(), "a", []byte(data), stream.AppendOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	want := func(data string) {
		t.Helper()
		select {
		case m := <-got:
			if m != data {
				t.Errorf("got %s, want %s", m, data)
			}
		case <-time.After(time.Minute):
			t.Fatalf("%q has not come", data)
		}
	}
	exec(holder, "LISTEN nothing")
	exec(holder, "BEGIN")
	until(func(used float64) bool { return used > 2*full })
	put("noise")
	for began := time.Now(); len(got) == 0 && time.Since(began) < 15*time.Second; {
		exec(noisy, "SELECT pg_notify(channel, 'x') FROM tidewire.ear")
		time.Sleep(10 * time.Millisecond) // others notify now and then
	}
	want("noise")
	put("room")
	exec(holder, "COMMIT")
	until(func(used float64) bool { return used < full })
	want("room")
}

func TestRecordsOfRowsTakeNoRoomFromData(t *testing.T) {
	t.Parallel()
	s := open(t, pglog.Options{URL: testenv.Postgres(t), MaxBytes: 2 << 20})
	put := func(log string, size int) {
		t.Helper()
		if _, err := s.Append(t.Context(), log, make([]byte, size), stream.AppendOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	clean := func() {
		t.Helper()
		for range 3 {
			if err := s.CleanOnce(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
	}
	names := []string{"data", "data", "row-owner/a", "row-owner/b", "row-owner/c", "row-owner/d"}
	for _, name := range names {
		put(name, 500_000)
		clean()
	}
	for _, name := range names {
		if head, err := s.Head(t.Context(), name); err != nil || head.First != 1 {
			t.Errorf("%s begins at %d, %v", name, head.First, err)
		}
	}
}
