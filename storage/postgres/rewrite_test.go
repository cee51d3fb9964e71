package postgres_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/testenv"
)

// The stream does not mention that an ALTER TABLE has rewritten all rows. The feed must still
// notice, even if the table changes or is described again before the next comparison.
func TestARewrittenTableIsAReset(t *testing.T) {
	t.Parallel()
	for name, sql := range map[string]string{
		"other type":        `ALTER TABLE t ALTER a TYPE bigint`,
		"other precision":   `ALTER TABLE t ALTER n TYPE numeric(20,2)`,
		"same type":         `ALTER TABLE t ALTER n TYPE numeric USING n * 100`,
		"volatile default":  `ALTER TABLE t ADD r float DEFAULT random()`,
		"twice":             `BEGIN; ALTER TABLE t ALTER n TYPE int; ALTER TABLE t ALTER n TYPE numeric; COMMIT`,
		"with rows":         `BEGIN; INSERT INTO t VALUES (8, 8, 8); ALTER TABLE t ALTER n TYPE numeric USING -n; INSERT INTO t VALUES (9, 9, 9); COMMIT`,
		"other collation":   `ALTER TABLE t ALTER l TYPE text COLLATE "POSIX"`,
		"made again":        `ALTER TABLE t DROP a, ADD a2 int; ALTER TABLE t DROP a2; ALTER TABLE t ADD a int DEFAULT 5`,
		"names exchanged":   `ALTER TABLE t RENAME a TO x; ALTER TABLE t RENAME b TO a; ALTER TABLE t RENAME x TO b`,
		"unlogged for once": `ALTER TABLE t SET UNLOGGED; UPDATE t SET a = 7; ALTER TABLE t SET LOGGED`,
		"partitions":        `ALTER TABLE p ALTER n TYPE numeric USING n * 100`,
		"partition away":    `ALTER TABLE p DETACH PARTITION p1`,
		"another table":     `DROP TABLE t; CREATE TABLE t (id int PRIMARY KEY, n numeric, l text COLLATE "C", b int, a int)`,
		"another name":      `CREATE TABLE spare (LIKE t INCLUDING ALL); ALTER TABLE t RENAME TO away; ALTER TABLE spare RENAME TO t`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := start(t, `CREATE PUBLICATION tidewire FOR ALL TABLES;
				CREATE TABLE t (id int PRIMARY KEY, n numeric, l text COLLATE "C", b int, a int)`+full+`;
				CREATE TABLE p (id int PRIMARY KEY, n numeric) PARTITION BY RANGE (id);
				CREATE TABLE p1 PARTITION OF p FOR VALUES FROM (0) TO (10);
				CREATE TABLE p2 PARTITION OF p FOR VALUES FROM (10) TO (20)`, beat(300*time.Millisecond))
			e.table("t")
			e.table("p")
			e.exec(`INSERT INTO t VALUES (1, 1, 1); INSERT INTO p VALUES (1, 1), (11, 1)`)
			e.sink.tx(t)
			e.exec(sql)
			e.exec(`INSERT INTO t (id) VALUES (20); INSERT INTO p VALUES (12, 1)`)
			e.table("t")
			e.table("p")
			for ev := e.sink.await(t); ev.reason == ""; ev = e.sink.await(t) {
			}
		})
	}
}

// A table whose rows only moved is not read again.
func TestAMovedTableIsNoReset(t *testing.T) {
	t.Parallel()
	e := start(t, `CREATE TABLE t (id int PRIMARY KEY, a text); CREATE TABLE last (id int PRIMARY KEY)`+full,
		beat(50*time.Millisecond))
	e.table("t")
	e.table("last")
	for _, sql := range []string{
		`INSERT INTO t VALUES (1, 'a')`, `VACUUM FULL t`, `CLUSTER t USING t_pkey`, `TRUNCATE t`, `ANALYZE t`,
		`ALTER TABLE t ALTER a SET DEFAULT 'x'`, `ALTER TABLE t ALTER a SET STATISTICS 10`,
		`INSERT INTO t VALUES (1, 'a')`, `DROP TABLE last`,
	} {
		e.exec(sql)
	}
	for {
		if ev := e.sink.await(t); ev.tx == nil {
			if !strings.Contains(ev.reason, "last was dropped") {
				t.Errorf("reset: %s", ev.reason)
			}
			return
		}
	}
}

// The catalog shows a reason for a reset, and the connection is lost before the feed is reset. The
// next connection does it.
func TestAResetOutlivesTheConnection(t *testing.T) {
	t.Parallel()
	e := start(t, `CREATE TABLE t (id int PRIMARY KEY, n numeric)`+full, durable, beat(50*time.Millisecond))
	t.Cleanup(func() {
		_ = e.stop()
		if err := e.db.DropSlot(context.Background()); err != nil {
			t.Error(err)
		}
	})
	e.table("t")
	e.sink.mu.Lock()
	e.sink.block = make(chan struct{})
	e.sink.mu.Unlock()
	e.exec(`INSERT INTO t VALUES (1, 1)`) // the stream is still here
	e.sink.tx(t)
	e.exec(`ALTER TABLE t ALTER n TYPE numeric USING n * 100`)
	altered := e.value(`clock_timestamp()`)
	testenv.Eventually(t, "the state of the sessions", func() bool { // the last query of a comparison
		return e.value(`SELECT count(*) FROM pg_stat_activity WHERE state = 'idle' AND query_start > '`+altered+`'
			AND query LIKE '%FROM pg_publication WHERE pubname = $1'`) != "0"
	})
	e.exec(`SELECT pg_terminate_backend(active_pid) FROM pg_replication_slots WHERE database = current_database()`)
	close(e.sink.block)
	for r := e.sink.await(t); r.reason != "table public.t was rewritten"; r = e.sink.await(t) {
	}
}

// While the replica identity is an index, old rows come without the primary key. They must not be
// taken for changes of other rows.
func TestAnotherReplicaIdentityForAWhile(t *testing.T) {
	t.Parallel()
	for name, sql := range map[string]string{
		"deletion":    `DELETE FROM t WHERE id = 1`,
		"another key": `UPDATE t SET id = 5 WHERE id = 1`,
		"both keys":   `UPDATE t SET id = 5, code = 5 WHERE id = 1`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := start(t, `CREATE TABLE t (id int PRIMARY KEY, code int NOT NULL UNIQUE, n int)`)
			e.table("t")
			e.exec(`INSERT INTO t VALUES (1, 10, 0), (2, 20, 0)`)
			e.sink.tx(t)
			e.exec(`ALTER TABLE t REPLICA IDENTITY USING INDEX t_code_key; ` + sql + `; ALTER TABLE t REPLICA IDENTITY DEFAULT`)
			if ev := e.sink.await(t); ev.tx != nil {
				t.Errorf("%s instead of a reset", show(ev.tx))
			}
		})
	}
}

// A sink knows a row by its former key, and would miss its deletion.
func TestAResetComesBeforeTheChangesOfRenumberedRows(t *testing.T) {
	t.Parallel()
	for sql, wantsReset := range map[string]bool{
		`ALTER TABLE t ALTER id TYPE bigint USING id + 100`: true,
		`ALTER TABLE t ALTER id TYPE int USING id + 100`:    true,
		`ALTER TABLE t DROP id, ADD id serial PRIMARY KEY`:  true,
		`ALTER TABLE t ALTER id SET DEFAULT 5`:              false,
		`VACUUM FULL t`:                                     false,
	} {
		t.Run(sql, func(t *testing.T) {
			t.Parallel()
			e := start(t, `CREATE TABLE t (id int PRIMARY KEY, a text)`, beat(10*time.Second))
			e.table("t")
			e.exec(`INSERT INTO t VALUES (7, 'a')`)
			e.sink.tx(t)
			e.exec(sql)
			e.exec(`DELETE FROM t`)
			if ev := e.sink.await(t); (ev.tx == nil) != wantsReset {
				t.Errorf("the first event has the reason %q; a reset is wanted: %v", ev.reason, wantsReset)
			}
		})
	}
}

// startWithOneRow uses a server of its own.
func startWithOneRow(t *testing.T) *env {
	s := testenv.NewServer(t)
	e := &env{TB: t, url: s.URL, sink: &sink{}, sql: connect(t, s.URL)}
	e.exec(`CREATE TABLE t (id int NOT NULL UNIQUE); ALTER TABLE t REPLICA IDENTITY FULL`)
	o := options(t, s.URL)
	o.Heartbeat = 10 * time.Second
	e.db = open(t, o)
	e.run()
	e.table("t")
	e.exec(`INSERT INTO t VALUES (7)`)
	e.sink.tx(t)
	return e
}

// execWithoutStandby has a commit wait for a synchronous standby. It is then in the stream, but not
// yet in the catalog.
func (e *env) execWithoutStandby(sql string) (release func()) {
	e.exec(`ALTER SYSTEM SET synchronous_standby_names = 'nobody'`)
	e.exec(`SELECT pg_reload_conf()`)
	writer, done := connect(e.TB, e.url), make(chan error, 1)
	// These pauses only make the wait likely. The order of the events must not depend on them.
	time.Sleep(300 * time.Millisecond)
	go func() {
		_, err := writer.Exec(e.Context(), sql)
		done <- err
	}()
	time.Sleep(300 * time.Millisecond)
	return func() {
		e.exec(`ALTER SYSTEM RESET synchronous_standby_names`)
		e.exec(`SELECT pg_reload_conf()`)
		if err := <-done; err != nil {
			e.Fatal(err)
		}
	}
}

func TestARolledBackMigrationDoesNotMakeTheFeedWait(t *testing.T) {
	t.Parallel()
	e := startWithOneRow(t)
	e.exec(`BEGIN; ALTER TABLE t ALTER id TYPE bigint; ROLLBACK`)
	e.exec(`ANALYZE t`) // The stream describes the table again.
	defer e.execWithoutStandby(`DELETE FROM t`)()
	if ev := e.sink.await(t); ev.tx == nil {
		t.Errorf("got a reset (%s), want the deletion", ev.reason)
	}
}

func TestAResetComesBeforeAMigrationThatRenumbersAndDeletes(t *testing.T) {
	t.Parallel()
	e := startWithOneRow(t)
	release := e.execWithoutStandby(`BEGIN; SAVEPOINT s; ALTER TABLE t ALTER id TYPE int USING id + 100; DELETE FROM t; COMMIT`)
	release()
	if ev := e.sink.await(t); ev.tx != nil {
		t.Errorf("%s came before the reset", show(ev.tx))
	}
}
