package sqlite_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/storage/sqlite"
)

func TestInspectLeavesTheFileUnchanged(t *testing.T) {
	t.Parallel()
	path, inspect := newPath(t), sqlite.DatabaseOptions{Inspect: true}
	if _, err := sqlite.OpenDatabase(path, inspect); !errors.Is(err, os.ErrNotExist) {
		t.Fatalf("opening a missing file: %v", err)
	}
	openOther(t, path).must(t, `CREATE TABLE t (id INTEGER PRIMARY KEY, n); INSERT INTO t VALUES (1, 2)`)
	before, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	db := openDatabase(t, path, inspect)
	table := tableOf(t, db, "t")
	if err := db.Read(t.Context(), func(s feed.Snapshot) error {
		rows, err := s.Select(t.Context(), feed.Select{Table: table, SQL: "SELECT * FROM t"})
		if len(rows) != 1 {
			t.Errorf("rows = %v", rows)
		}
		return err
	}); err != nil {
		t.Error(err)
	}
	if _, err := db.CheckSQL(t.Context(), "DELETE FROM t"); err != nil {
		t.Error(err)
	}
	if db.Write(t.Context(), func(*sqlite.Tx) error { return nil }) == nil || db.Run(t.Context(), nil) == nil {
		t.Error("Write and Run must fail")
	}
	closeDatabase(t, db)
	if after, err := os.ReadFile(path); err != nil || !bytes.Equal(before, after) {
		t.Errorf("the file changed (%v)", err)
	}
}

// column returns the first column of a query's rows.
func (o *other) column(t *testing.T, sql string) (out []string) {
	t.Helper()
	stmt, _, err := o.Prepare(sql)
	if err != nil {
		t.Fatal(err)
	}
	for stmt.Step() {
		out = append(out, stmt.ColumnText(0))
	}
	if err := stmt.Close(); err != nil {
		t.Fatal(err)
	}
	return out
}

func TestDeferredMigrationsAreNotInterrupted(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	path := newPath(t)
	db, o := openDatabase(t, path, sqlite.DatabaseOptions{}), openOther(t, path)
	o.must(t, `CREATE TABLE t (id INTEGER PRIMARY KEY)`)
	tableOf(t, db, "t")
	r, _ := start(t, db)
	// The feed may repair its triggers once the schema has not changed for a second. A step that a
	// stalled machine delays for that long shows nothing, and the count starts again.
	previous := time.Now()
	for i, inARow := 0, 0; inARow < 5; i++ {
		if i == 200 {
			t.Fatal("no five steps in a row were committed")
		}
		began := time.Now()
		o.must(t, `BEGIN; SELECT * FROM t`)
		time.Sleep(50 * time.Millisecond) // the feed sees the previous step meanwhile
		err := o.Exec(fmt.Sprintf(`ALTER TABLE t ADD COLUMN c%d; COMMIT`, i))
		switch {
		case err == nil:
			inARow++
			previous = began
		case time.Since(previous) < time.Second:
			t.Fatal(err)
		default:
			o.must(t, `ROLLBACK`)
			inARow = 0
		}
	}
	untilReset(t, r, 2, "t was altered")
}

func TestFollowingDoesNotWriteToTheFile(t *testing.T) {
	t.Parallel()
	path := newPath(t)
	db, o := openDatabase(t, path, sqlite.DatabaseOptions{KeepBytes: 1 << 20}), openOther(t, path)
	o.must(t, `CREATE TABLE t (id INTEGER PRIMARY KEY, b)`)
	tableOf(t, db, "t")
	before := o.column(t, `PRAGMA data_version`)[0]
	r, _ := start(t, db)
	for i := range 4 {
		o.must(t, `INSERT INTO t (b) VALUES (zeroblob(100000))`) // enough for a mark
		r.Changes(t, i+1)
	}
	if o.column(t, `PRAGMA data_version`)[0] != before {
		t.Error("the feed committed a transaction")
	}
}

// A busy application can hold the write lock for longer than the busy timeout.
func TestReopeningNeedsNoWriteLock(t *testing.T) {
	t.Parallel()
	path := newPath(t)
	first, o := openDatabase(t, path, sqlite.DatabaseOptions{}), openOther(t, path)
	o.must(t, `CREATE TABLE t (id INTEGER PRIMARY KEY)`)
	tableOf(t, first, "t")
	if err := first.Close(); err != nil {
		t.Fatal(err)
	}
	o.must(t, `BEGIN IMMEDIATE; INSERT INTO t VALUES (1)`)
	db := openDatabase(t, path, sqlite.DatabaseOptions{})
	tableOf(t, db, "t")
	r, _ := start(t, db)
	o.must(t, `COMMIT`)
	r.Changes(t, 1)
}

// The procedure of docs/operations/sqlite.md.
func TestMigrationsThatTriggersBlockPassWithoutThem(t *testing.T) {
	t.Parallel()
	for _, migration := range []string{
		`ALTER TABLE t RENAME COLUMN a TO x; ALTER TABLE t DROP COLUMN x`,
		`DROP INDEX t_b; ALTER TABLE t DROP COLUMN b`,
		`PRAGMA legacy_alter_table = ON; ALTER TABLE t RENAME TO u; UPDATE u SET a = 1;
			ALTER TABLE u RENAME TO t`,
	} {
		path := newPath(t)
		db, o := openDatabase(t, path, sqlite.DatabaseOptions{}), openOther(t, path)
		o.must(t, `CREATE TABLE t (id INTEGER PRIMARY KEY, a, b); CREATE UNIQUE INDEX t_b ON t (b)`)
		at := newReplica(t, db, "t").at
		closeDatabase(t, db)
		if o.Exec("BEGIN; "+migration) == nil {
			t.Errorf("documented as failing, but passes: %s", migration)
		}
		o.must(t, "ROLLBACK")
		for _, drop := range o.column(t, `SELECT 'DROP TRIGGER ' || name || ';' FROM sqlite_master
			WHERE type = 'trigger' AND name GLOB '_tidewire_*'`) {
			o.must(t, drop)
		}
		o.must(t, "BEGIN; "+migration+"; COMMIT")
		db = openDatabase(t, path, sqlite.DatabaseOptions{})
		if _, err := db.Since(t.Context(), at); !errors.Is(err, sqlite.ErrGap) {
			t.Errorf("Since = %v", err)
		}
		rep := newReplica(t, db, "t")
		o.must(t, `INSERT INTO t (id) VALUES (1)`)
		mustFollow(t, rep)
	}
}

func TestEachDroppedLogTableIsRepaired(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"changes", "tables", "marks", "replaced"} {
		path := newPath(t)
		db, o := openDatabase(t, path, sqlite.DatabaseOptions{}), openOther(t, path)
		o.must(t, `CREATE TABLE t (id INTEGER PRIMARY KEY, a)`)
		at := newReplica(t, db, "t").at
		o.must(t, "DROP TABLE _tidewire_"+name)
		if _, err := db.Since(t.Context(), at); !errors.Is(err, sqlite.ErrGap) {
			t.Errorf("%s: Since = %v", name, err)
		}
		rep := newReplica(t, db, "t")
		o.must(t, `SELECT * FROM t`) // reloads the connection's cached schema
		o.must(t, `INSERT INTO t VALUES (1, 1); REPLACE INTO t VALUES (1, 2)`)
		mustFollow(t, rep)
	}
}

func TestAUniqueKeyIdentifiesRows(t *testing.T) {
	t.Parallel()
	db := openDatabase(t, newPath(t), sqlite.DatabaseOptions{})
	write(t, db, `CREATE TABLE t (n UNIQUE, a NOT NULL, b NOT NULL, c NOT NULL UNIQUE, UNIQUE (a, b));
		CREATE TABLE nullable (a UNIQUE);
		CREATE TABLE partial (a NOT NULL); CREATE UNIQUE INDEX p ON partial (a) WHERE a > 0;
		CREATE TABLE folded (a NOT NULL COLLATE NOCASE, UNIQUE (a COLLATE BINARY))`)
	if key := tableOf(t, db, "t").Key; fmt.Sprint(key) != "[1 2]" {
		t.Errorf("key = %v", key)
	}
	rep := newReplica(t, db, "t")
	write(t, db, `INSERT INTO t VALUES (1, 1, 1, 1), (2, 1, 2, 2), (3, 2, 2, 3), (4, 4, 4, 4);
		REPLACE INTO t VALUES (5, 1, 1, 2); UPDATE t SET b = 9 WHERE n = 3; DELETE FROM t WHERE n = 4`)
	mustFollow(t, rep)
	for _, name := range []string{"nullable", "partial", "folded"} {
		if _, err := db.Table(t.Context(), row.Name{Table: name}); !errors.Is(err, feed.ErrTableUnfit) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestGeneratedColumnsAreCurrent(t *testing.T) {
	t.Parallel()
	db := openDatabase(t, newPath(t), sqlite.DatabaseOptions{})
	write(t, db, `CREATE TABLE t (id INTEGER PRIMARY KEY, a, s AS (a * 2) STORED UNIQUE,
		r REAL AS (a), v INTEGER AS (s + id))`)
	rep := newReplica(t, db, "t")
	for _, sql := range []string{
		`INSERT INTO t (a) VALUES (1), (2), (3)`, `UPDATE t SET a = a + 10`, `UPDATE t SET id = id + 10`,
		`REPLACE INTO t (a) VALUES (11)`, `UPDATE OR REPLACE t SET a = 12 WHERE a = 13`,
		`INSERT INTO t (a) VALUES (12) ON CONFLICT DO UPDATE SET a = 20`, `DELETE FROM t WHERE a = 11`,
	} {
		write(t, db, sql)
		mustFollow(t, rep)
	}
	write(t, db, `ALTER TABLE t DROP COLUMN v; ALTER TABLE t ADD COLUMN v TEXT AS (a || '!')`)
	if _, err := db.Since(t.Context(), rep.at); !errors.Is(err, sqlite.ErrGap) {
		t.Errorf("Since = %v", err)
	}
	if kind := tableOf(t, db, "t").Columns[4].Type.Kind; kind != row.Text {
		t.Errorf("the redefined column is %s", kind)
	}
}
