package mysql_test

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/feedtest"
	"github.com/tidewire/tidewire/storage/mysql"
)

const items = "CREATE TABLE items (id int PRIMARY KEY, a int, b int);"

// underLoad calls f while two writers keep changing items, and lets them write before and after.
// Their statements may fail.
func underLoad(t *testing.T, db *sql.DB, f func()) {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	var writers sync.WaitGroup
	defer writers.Wait()
	defer stop()
	written := make(chan struct{})
	for writer := range 2 {
		writers.Go(func() {
			for i := 0; ctx.Err() == nil && i < 1_000_000; i++ {
				_, err := db.Exec(fmt.Sprintf("REPLACE INTO items (id, a, b) VALUES (%d, %d, -1)", i%20*2+writer, i))
				if err != nil {
					continue
				}
				select {
				case written <- struct{}{}:
				default:
				}
			}
		})
	}
	awaitWrites := func() {
		for range 20 {
			<-written
		}
	}
	awaitWrites()
	f()
	awaitWrites()
}

func TestFeedConvergesAfterAMigrationUnderLoad(t *testing.T) {
	t.Parallel()
	for name, statements := range map[string]string{
		"columns trade places": "ALTER TABLE items MODIFY b int AFTER id",
		"a column is added":    "/*!40000 ALTER TABLE `items` ADD c int DEFAULT 7 FIRST */",
		"a table is swapped in": `CREATE TABLE ghost (b int, a int, id int PRIMARY KEY); INSERT INTO ghost VALUES (1, 2, 1000);
			RENAME TABLE items TO former, ghost TO items`,
		"the table is emptied":       "TRUNCATE items",
		"the table is created again": "DROP TABLE items; DO sleep(0.1); CREATE TABLE items (b int, a int, id int PRIMARY KEY)",
		"a statement is logged":      "SET binlog_format = 'STATEMENT'; INSERT INTO items VALUES (1000, 1, 1); SET binlog_format = 'ROW'",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db, adapter := newSchema(t, items)
			m := newMirror(t, adapter, "items")
			underLoad(t, db.SQL, func() { run(t, db.SQL, statements) })
			m.check()
			if m.resets < 2 {
				t.Error("the feed was not reset")
			}
		})
	}
}

func TestOtherTablesDoNotDisturbTheFeed(t *testing.T) {
	t.Parallel()
	db, adapter := newSchema(t, items)
	m := newMirror(t, adapter, "items")
	column := "text"
	if isMariaDB(t, db.SQL) {
		column = "text COMPRESSED"
	}
	run(t, db.SQL, "CREATE TABLE line_items (body "+column+") ENGINE=MyISAM; INSERT INTO line_items VALUES (repeat('a', 1000));"+
		"DROP TABLE line_items; INSERT INTO items VALUES (1, 2, 3)")
	m.expect(0)
}

// The decoder may be anywhere when a table is added, and its description must not be used too
// early.
func TestTablesCanBeAddedUnderLoad(t *testing.T) {
	t.Parallel()
	db, adapter := newSchema(t, items+"CREATE TABLE first (id int PRIMARY KEY)")
	m := newMirror(t, adapter, "first")
	underLoad(t, db.SQL, func() {
		run(t, db.SQL, "ALTER TABLE items MODIFY b int AFTER id")
		m.mu.Lock()
		defer m.mu.Unlock()
		m.names = append(m.names, "items")
		m.loadLocked()
	})
	m.expect(0)
}

func TestReadAcrossAMigrationFails(t *testing.T) {
	t.Parallel()
	db, adapter := newSchema(t, items+"CREATE TABLE ghost LIKE items")
	table := newMirror(t, adapter, "items").tables["items"]
	err := adapter.Read(t.Context(), func(s feed.Snapshot) error {
		run(t, db.SQL, "INSERT INTO ghost VALUES (1, 1, 1); RENAME TABLE items TO former, ghost TO items")
		_, err := selectAll(t.Context(), s, table)
		return err
	})
	if !errors.Is(err, feed.ErrAltered) {
		t.Errorf("Read = %v, want ErrAltered", err)
	}
}

func TestTableThatHasBecomeUnfitCannotBeRead(t *testing.T) {
	t.Parallel()
	db, adapter := newSchema(t, items)
	table := newMirror(t, adapter, "items").tables["items"]
	run(t, db.SQL, "ALTER TABLE items ENGINE = MyISAM")
	must(t, adapter.Probe(t.Context()))
	err := adapter.Read(t.Context(), func(s feed.Snapshot) error {
		_, err := selectAll(t.Context(), s, table)
		return err
	})
	if !errors.Is(err, feed.ErrAltered) {
		t.Errorf("Read = %v, want ErrAltered", err)
	}
}

func TestTransactionsThatTheLogDoesNotShowInFull(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		statements    string
		isMySQLs      bool
		resets        int
		invalidations []string
	}{
		"a minimal image": {statements: "SET binlog_row_image = 'MINIMAL'; UPDATE items SET a = 5", invalidations: []string{"items"}},
		"too large": {
			statements:    "BEGIN; INSERT INTO notes VALUES (2, NULL); INSERT INTO items WITH RECURSIVE n (i) AS (SELECT 2 UNION ALL SELECT i + 1 FROM n WHERE i < 500) SELECT i, i, i FROM n; COMMIT",
			invalidations: []string{"items"},
		},
		"partial JSON": {
			statements: "SET binlog_row_value_options = 'PARTIAL_JSON'; UPDATE notes SET body = json_set(body, '$.n', 2)",
			isMySQLs:   true, invalidations: []string{"notes"},
		},
		"compressed": {statements: "SET binlog_transaction_compression = ON; UPDATE items SET a = 5", isMySQLs: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db, _ := newSchema(t, items+`CREATE TABLE notes (id int PRIMARY KEY, body json);
				INSERT INTO items VALUES (1, 1, 1); INSERT INTO notes VALUES (1, json_object('n', 1, 'rest', repeat('a', 200)))`)
			if c.isMySQLs && isMariaDB(t, db.SQL) {
				t.Skip("MariaDB has no such setting")
			}
			m := newMirror(t, openAdapter(t, mysql.Options{URL: db.Source, MaxTransaction: 20_000}), "items", "notes")
			run(t, db.SQL, c.statements)
			m.expect(c.resets, c.invalidations...)
		})
	}
}

func TestSinkThatTakesNoInvalidationIsReset(t *testing.T) {
	t.Parallel()
	db, adapter := newSchema(t, items+"INSERT INTO items VALUES (1, 1, 1)")
	_, err := adapter.Table(t.Context(), public("items"))
	must(t, err)
	r := feedtest.NewRecorder()
	r.Start(t, adapter)
	run(t, db.SQL, "SET binlog_row_image = 'MINIMAL'; UPDATE items SET a = 5")
	r.Until(t, "a second reset", func(resets []string, txs []*feed.Tx) bool { return len(resets) == 2 && len(txs) == 0 })
}

// ownServer starts a server with the database shop, for a test that would disturb the shared one.
func ownServer(t *testing.T, options ...string) (*testenv.Service, *sql.DB) {
	t.Helper()
	server := testenv.MySQL(t, options...)
	connect := func(database string) *sql.DB {
		db, err := sql.Open("mysql", "root@tcp("+server.Addr+")/"+database+"?multiStatements=true")
		must(t, err)
		t.Cleanup(func() { _ = db.Close() })
		return db
	}
	run(t, connect(""), "CREATE DATABASE shop")
	return server, connect("shop")
}

func TestFeedConvergesAfterWhatHappensToAServer(t *testing.T) {
	t.Parallel()
	// A crash must not lose what the log has, as it would not on a real server.
	server, db := ownServer(t, "--innodb-flush-log-at-trx-commit=2")
	run(t, db, items)
	m := newMirror(t, openAdapter(t, mysql.Options{URL: "mysql://root@" + server.Addr + "/shop"}), "items")

	underLoad(t, db, func() { run(t, db, "FLUSH BINARY LOGS; PURGE BINARY LOGS BEFORE now() + INTERVAL 1 DAY") })
	run(t, db, "FLUSH BINARY LOGS")
	m.expect(0)

	run(t, db, "XA START 'x'; INSERT INTO items VALUES (1000, 1, 1); XA END 'x'; XA PREPARE 'x'; XA COMMIT 'x'")
	m.check()

	reset := "RESET BINARY LOGS AND GTIDS"
	if isMariaDB(t, db) || strings.HasPrefix(variable(t, db, "version"), "8.0") {
		reset = "RESET MASTER"
	}
	run(t, db, reset)
	underLoad(t, db, func() {})
	m.check()

	underLoad(t, db, func() {
		server.Kill()
		server.Start()
	})
	m.check()
}

// A backfill always has more rows ahead of the decoder than a read can compare. The sink holds the
// decoder back here, so that one such transaction is certain to be there when the read begins.
func TestReadIsNotRepeatedForTransactionsBeforeIt(t *testing.T) {
	t.Parallel()
	server, db := ownServer(t)
	run(t, db, items+`INSERT INTO items
		WITH RECURSIVE n (i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 39) SELECT a.i * 40 + b.i, 0, 0 FROM n a, n b`)
	var snapshots atomic.Int64
	begun := make(chan struct{})
	count := func(packet []byte) {
		if bytes.Contains(packet, []byte("CONSISTENT SNAPSHOT")) && snapshots.Add(1) == 1 {
			close(begun)
		}
	}
	proxy := testenv.NewProxy(t, server.Addr, testenv.ProxyOptions{Watch: func() testenv.Hooks { return testenv.Hooks{ToServer: count} }})
	adapter := openAdapter(t, mysql.Options{URL: "mysql://root@" + proxy.Addr + "/shop?ssl-mode=DISABLED", MaxTransaction: 600_000})
	_, err := adapter.Table(t.Context(), public("items"))
	must(t, err)
	r := feedtest.NewRecorder()
	r.OnCommit = func(*feed.Tx) { <-begun }
	r.Start(t, adapter)
	run(t, db, strings.Repeat("UPDATE items SET a = a + 1;", 4))
	var fence feed.Fence
	must(t, adapter.Read(t.Context(), func(s feed.Snapshot) error {
		fence = s.Fence()
		return nil
	}))
	txs := r.Until(t, "the backfill", func(_ []string, txs []*feed.Tx) bool { return len(txs) == 4 })
	if !fence.Includes(txs[3]) || snapshots.Load() != 1 {
		t.Errorf("the read took %d snapshots, and includes the backfill: %t", snapshots.Load(), fence.Includes(txs[3]))
	}
}
