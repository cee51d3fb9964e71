package postgres_test

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/storage/postgres"
)

// statementLog is a proxy right in front of PostgreSQL. It keeps the tag of each statement that the
// server completes, so it also counts those that share a message, and those of a pooler.
type statementLog struct {
	url string

	mu   sync.Mutex // guards below
	tags []string
	busy map[int64]bool // the sessions that are in a transaction
}

func newStatementLog(t *testing.T, database string) *statementLog {
	l := &statementLog{busy: map[int64]bool{}}
	var sessions atomic.Int64
	watch := func() testenv.Hooks {
		session := sessions.Add(1)
		return testenv.Hooks{
			ToClient: testenv.PostgresMessages(func(kind byte, body []byte) { l.note(session, kind, body) }),
			Closed:   func() { l.note(session, testenv.ReadyForQuery, []byte(noTransaction)) },
		}
	}
	l.url = testenv.NewProxy(t, database, testenv.ProxyOptions{Watch: watch}).URL
	return l
}

// noTransaction is the body of ReadyForQuery outside a transaction.
const noTransaction = "I"

func (l *statementLog) note(session int64, kind byte, body []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch kind {
	case testenv.CommandComplete:
		verb := body[:bytes.IndexAny(body, " \x00")]
		l.tags = append(l.tags, string(verb))
		l.busy[session] = true
	case testenv.ErrorResponse:
		l.tags = append(l.tags, "ERROR")
	case testenv.ReadyForQuery:
		if string(body) == noTransaction {
			delete(l.busy, session)
		}
	}
}

// settled returns all statements so far, once no transaction is open. A result may be shown before
// its transaction has ended.
func (l *statementLog) settled(t *testing.T) (tags []string) {
	testenv.Eventually(t, "no transaction is open", func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		tags = l.tags
		return len(l.busy) == 0
	})
	return tags
}

// fewest returns the statements of the read, among several, that took the fewest. The others may
// have met a new connection, or the engine's periodic statements.
func (l *statementLog) fewest(t *testing.T, read func()) string {
	var calls [][]string
	for range 5 {
		before := l.settled(t)
		read()
		calls = append(calls, l.settled(t)[len(before):])
	}
	return strings.Join(slices.MinFunc(calls, func(a, b []string) int { return len(a) - len(b) }), " ")
}

// unsure is a database whose fences never know that the feed has passed them, as when it lags.
type unsure struct{ feed.Database }

type unsureSnapshot struct{ feed.Snapshot }

func (d unsure) Read(ctx context.Context, f func(feed.Snapshot) error) error {
	return d.Database.Read(ctx, func(s feed.Snapshot) error { return f(unsureSnapshot{s}) })
}

func (s unsureSnapshot) Fence() feed.Fence { return struct{ feed.Fence }{s.Snapshot.Fence()} }

// caughtUp is a database whose feed has passed each snapshot when its read ends. That takes one
// statement.
type caughtUp struct{ feed.Database }

func (d caughtUp) Read(ctx context.Context, f func(feed.Snapshot) error) error {
	if err := d.Database.Read(ctx, f); err != nil {
		return err
	}
	return d.Probe(ctx)
}

const chatSchema = `CREATE TABLE member (room int, person int, PRIMARY KEY (room, person));
	CREATE TABLE message (id int PRIMARY KEY, room int, sent date DEFAULT '2030-01-02');
	INSERT INTO member SELECT 1, n FROM generate_series(1, 50) n;
	INSERT INTO message SELECT n, 1 FROM generate_series(1, 5) n;
	DO $$ BEGIN EXECUTE format('ALTER DATABASE %I SET DateStyle = German', current_database()); END $$`

// openChat runs an engine, and returns a function that opens another result of a query.
func openChat(t *testing.T, db feed.Database) (_ *live.Engine, open func(name string)) {
	engine := live.New(live.Options{Database: db, Logger: options(t, "").Logger})
	for name, where := range map[string]string{"plain": "id <> $n", "joined": "room IN (SELECT room FROM member WHERE person = $n)"} {
		if err := engine.Declare(query.Definition{Name: name, From: "message", Where: where}); err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = engine.Run(ctx) })
	t.Cleanup(func() {
		cancel()
		running.Wait()
	})
	n := 5
	return engine, func(name string) {
		n++
		en, err := engine.Acquire(t.Context(), name, fmt.Appendf(nil, `{"n":%d}`, n), nil)
		if err != nil {
			t.Fatal(err)
		}
		if rows := en.Snapshot(); bytes.Count(rows.Payload, []byte("2030-01-02")) != 5 {
			t.Fatalf("%s = %s, want five rows with ISO dates", name, rows.Payload)
		}
	}
}

func TestSmallReadTakesFewStatements(t *testing.T) {
	t.Parallel()
	for _, way := range []string{"direct", "PgBouncer"} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			server := testenv.Postgres(t)
			exec(t, connect(t, server), chatSchema)
			log := newStatementLog(t, server)
			o := options(t, log.url)
			o.ReplicationURL = server
			if way == "PgBouncer" {
				o.URL = testenv.PgBouncer(t, log.url, "transaction")
			}
			_, openResult := openChat(t, unsure{open(t, o)})
			for name, want := range map[string]string{
				"plain":  "BEGIN SELECT SELECT ROLLBACK",
				"joined": "BEGIN SELECT SELECT SELECT ROLLBACK SELECT", // The last one is the probe.
			} {
				if way == "PgBouncer" {
					want = strings.NewReplacer("BEGIN", "BEGIN RESET", "ROLLBACK SELECT", "ROLLBACK SET SELECT SELECT").Replace(want)
				}
				if got := log.fewest(t, func() { openResult(name) }); got != want {
					t.Errorf("%s: PostgreSQL ran %s, want %s", name, got, want)
				}
			}
		})
	}
}

func TestReadLeavesNoSettingBehindAPooler(t *testing.T) {
	t.Parallel()
	server := testenv.Postgres(t)
	exec(t, connect(t, server), chatSchema)
	o := options(t, testenv.PgBouncer(t, server, "transaction"))
	o.TimestampsUTC = true
	db, application := open(t, o), connect(t, o.URL).PgConn()
	session := func() string {
		results, err := application.Exec(t.Context(), `SELECT pg_backend_pid() || string_agg(name || '=' || setting, ' ') FROM pg_settings`).ReadAll()
		if err != nil {
			t.Fatal(err)
		}
		return string(results[0].Rows[0][0])
	}
	before := session()
	if err := db.Read(t.Context(), func(feed.Snapshot) error { return nil }); err != nil {
		t.Fatal(err)
	}
	if after := session(); after != before {
		t.Errorf("after a read the application has the session\n%s\nwant\n%s", after, before)
	}
}

func TestReadThatTheFeedHasPassedNeedsNoProbe(t *testing.T) {
	t.Parallel()
	e := prepare(t, chatSchema)
	engine, openResult := openChat(t, caughtUp{e.db})
	openResult("joined")
	before := engine.Stats().Probes
	openResult("joined")
	if n := engine.Stats().Probes - before; n != 0 {
		t.Errorf("the engine made %d probes, want none", n)
	}
}

func TestFenceKnowsWhetherTheFeedHasPassedIt(t *testing.T) {
	t.Parallel()
	e := start(t, "CREATE TABLE t (id int PRIMARY KEY)", func(o *postgres.Options) { o.Tables = append(o.Tables, named("t")) })
	blocked := make(chan struct{})
	release := sync.OnceFunc(func() { close(blocked) })
	defer release()
	e.sink.mu.Lock()
	e.sink.block = blocked
	e.sink.mu.Unlock()
	e.exec("INSERT INTO t VALUES (1)")
	e.sink.tx(t)
	var fence sqlinfo.DeliveredFence
	err := e.db.Read(t.Context(), func(s feed.Snapshot) error {
		fence = s.Fence().(sqlinfo.DeliveredFence)
		return nil
	})
	if err != nil || fence.Delivered() {
		t.Fatalf("Read = %v, or its fence is delivered while the sink still holds a commit", err)
	}
	release()
	if err := e.db.Probe(t.Context()); err != nil || !fence.Delivered() {
		t.Errorf("Probe = %v, or the fence is not delivered after it", err)
	}
}

// migrating is a database that runs a migration just before its feed begins.
type migrating struct {
	feed.Database
	migrate func()
}

func (d migrating) Run(ctx context.Context, sink feed.Sink) error {
	d.migrate()
	return d.Database.Run(ctx, sink)
}

func TestMigrationOfAnInnerTableBeforeTheFeedBeginsIsNoticed(t *testing.T) {
	t.Parallel()
	e := prepare(t, chatSchema)
	migrate := func() {
		if _, err := e.sql.Exec(t.Context(), "ALTER TABLE member ADD role text"); err != nil {
			t.Error(err)
		}
	}
	engine, openResult := openChat(t, migrating{e.db, migrate})
	openResult("plain")
	q, err := engine.Compiled(t.Context(), "joined")
	if err != nil {
		t.Fatal(err)
	}
	if member := q.InnerTables()[0]; member.Column("role") < 0 {
		t.Errorf("the query is compiled for the columns %v, want role among them", member.Columns)
	}
}
