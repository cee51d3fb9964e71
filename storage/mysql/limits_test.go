package mysql_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/lanes"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/storage/mysql"
)

const lockedTables = listTables + "; INSERT INTO one VALUES (1, 0)"

// access returns work that writes or reads a table.
type access func(t *testing.T, adapter *mysql.Database, table string) func(context.Context) error

func writing(t *testing.T, adapter *mysql.Database, table string) func(context.Context) error {
	statement := map[string]string{"one": "UPDATE one SET n = n + 1", "list": "INSERT INTO list () VALUES ()"}[table]
	store := storeOf(t, adapter)
	return func(ctx context.Context) error {
		return store.Write(ctx, func(tx mutation.Tx) error { return execute(ctx, tx, statement) })
	}
}

func reading(t *testing.T, adapter *mysql.Database, name string) func(context.Context) error {
	table, err := adapter.Table(t.Context(), public(name))
	must(t, err)
	return func(ctx context.Context) error {
		return adapter.Read(ctx, func(s feed.Snapshot) error {
			_, err := selectAll(ctx, s, table)
			return err
		})
	}
}

// hold runs a statement in a session of the application, and returns what frees its locks.
func hold(t *testing.T, db *app.Database, statement string) (release func()) {
	session, err := db.SQL.Conn(t.Context())
	must(t, err)
	_, err = session.ExecContext(t.Context(), statement)
	must(t, err)
	release = sync.OnceFunc(func() {
		_, _ = session.ExecContext(context.Background(), "ROLLBACK; UNLOCK TABLES")
		_ = session.Close()
	})
	t.Cleanup(release)
	return release
}

func sessionsAt(db *app.Database, table string) int {
	return len(db.Column("SELECT id FROM information_schema.processlist WHERE db = database() AND id <> connection_id() AND info LIKE '%" + table + "%'"))
}

func TestALockStopsOnlyTheWorkThatNeedsIt(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, lock string
		work       access
		wantTotal  string
	}{
		{"writes of a locked row", "BEGIN; UPDATE one SET n = 100", writing, "10"},
		{"reads of a locked table", "LOCK TABLES one WRITE", reading, "0"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			db, adapter := newSchema(t, lockedTables)
			blocked, other := c.work(t, adapter, "one"), c.work(t, adapter, "list")
			release := hold(t, db, c.lock)
			ctx, cancel := context.WithTimeout(lanes.Repeatable(t.Context()), 30*time.Second)
			defer cancel()
			var users sync.WaitGroup
			for range 10 {
				users.Go(func() {
					if err := blocked(ctx); err != nil {
						t.Errorf("the blocked work fails: %v", err)
					}
				})
			}
			testenv.Eventually(t, "the work waits", func() bool { return sessionsAt(db, "one") >= 4 })
			if err := other(ctx); err != nil {
				t.Errorf("the other work fails: %v", err)
			}
			release()
			users.Wait()
			if got := db.Column("SELECT n FROM one")[0]; got != c.wantTotal {
				t.Errorf("n is %s, want %s", got, c.wantTotal)
			}
		})
	}
}

// MySQL does not notice that a socket has closed while its session waits for a table.
func TestNoSessionWaitsLongAfterItsDeadline(t *testing.T) {
	t.Parallel()
	for name, repeat := range map[string]lanes.Repeat{"declared": lanes.InPlace, "function": lanes.Never} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db, adapter := newSchema(t, lockedTables)
			hold(t, db, "LOCK TABLES one READ")
			ctx, cancel := context.WithTimeout(lanes.With(t.Context(), lanes.Work{Repeat: repeat}), 500*time.Millisecond)
			defer cancel()
			if writing(t, adapter, "one")(ctx) == nil {
				t.Fatal("a locked table was written")
			}
			testenv.Eventually(t, "the server has ended the wait", func() bool { return sessionsAt(db, "one") == 0 })
		})
	}
}

// A function that does not return stands for a frozen process.
func TestTheServerEndsATransactionThatOutlastsItsDeadline(t *testing.T) {
	t.Parallel()
	isFree := func(db *app.Database) func() bool {
		return func() bool {
			_, err := db.SQL.Exec("SET lock_wait_timeout = 1; ALTER TABLE one ADD COLUMN more int")
			return err == nil
		}
	}
	t.Run("a write", func(t *testing.T) {
		t.Parallel()
		db, adapter := newSchema(t, lockedTables)
		ctx := testenv.AlwaysDue(t.Context())
		_ = storeOf(t, adapter).Write(ctx, func(tx mutation.Tx) error {
			must(t, execute(ctx, tx, "UPDATE one SET n = 1"))
			testenv.Eventually(t, "the application can migrate", isFree(db))
			return nil
		})
		if got := db.Column("SELECT n FROM one")[0]; got != "0" {
			t.Errorf("n is %s after a rollback", got)
		}
		must(t, writing(t, adapter, "one")(t.Context()))
	})
	t.Run("a snapshot", func(t *testing.T) {
		t.Parallel()
		db, adapter := newSchema(t, lockedTables)
		table, err := adapter.Table(t.Context(), public("one"))
		must(t, err)
		ctx := testenv.AlwaysDue(t.Context())
		_ = adapter.Read(ctx, func(s feed.Snapshot) error {
			_, err := selectAll(ctx, s, table)
			must(t, err)
			testenv.Eventually(t, "the application can migrate", isFree(db))
			return nil
		})
	})
}

// outlastLock runs a write while the application holds a row for longer than a brief attempt.
func outlastLock(t *testing.T, db *app.Database, write func() error) error {
	release := hold(t, db, "BEGIN; UPDATE one SET n = 100")
	done := make(chan error, 1)
	go func() { done <- write() }()
	const waited = `SELECT id FROM information_schema.processlist
		WHERE db = database() AND time >= 2 AND info LIKE 'UPDATE one%'`
	testenv.Eventually(t, "the write has outlasted a brief attempt", func() bool {
		return len(done) > 0 || len(db.Column(waited)) > 0 || len(db.Column("SELECT id FROM list")) > 1
	})
	release()
	err := <-done
	if got := db.Column("SELECT id FROM list"); len(got) != 1 {
		t.Errorf("one write has left the rows %v", got)
	}
	return err
}

func TestALockRepeatsNoWriteToATableWithoutTransactions(t *testing.T) {
	t.Parallel()
	const convert = "ALTER TABLE list ENGINE = MyISAM"
	for name, c := range map[string]struct {
		beforeOpen, afterOpen string
		hasFeed, isRefused    bool
	}{
		"from the start":   {convert, "DO 0", false, false},
		"seen by the feed": {"DO 0", convert, true, false},
		"unseen":           {"DO 0", convert, false, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db, adapter := newSchema(t, lockedTables+"; "+c.beforeOpen)
			run(t, db.SQL, c.afterOpen)
			if c.hasFeed {
				newMirror(t, adapter, "one")
			}
			ctx, cancel := context.WithTimeout(lanes.Repeatable(t.Context()), testenv.Patience)
			defer cancel()
			store := storeOf(t, adapter)
			write := func() error {
				return store.Write(ctx, func(tx mutation.Tx) error {
					return errors.Join(execute(ctx, tx, "INSERT INTO list () VALUES ()"),
						execute(ctx, tx, "UPDATE one SET n = 1"))
				})
			}
			if c.isRefused { // The client must not repeat it either, and the next one waits.
				release := hold(t, db, "BEGIN; UPDATE one SET n = 100")
				err := write()
				release()
				_, isRefusal := errors.AsType[*mutation.Refusal](err)
				if rows := db.Column("SELECT id FROM list"); !isRefusal || len(rows) != 1 {
					t.Fatalf("got %v and the rows %v, want a refusal and one row", err, rows)
				}
				run(t, db.SQL, "DELETE FROM list")
			}
			must(t, outlastLock(t, db, write))
		})
	}
}
