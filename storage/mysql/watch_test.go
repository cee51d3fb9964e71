package mysql_test

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/feedtest"
	"github.com/tidewire/tidewire/storage/mysql"
)

const reader = `CREATE USER reader@'127.0.0.1'; GRANT SELECT ON shop.* TO reader@'127.0.0.1';
	GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO reader@'127.0.0.1';`

func TestFeedLeavesAServerThatIsNoLongerThePrimary(t *testing.T) {
	t.Parallel()
	server, db := ownServer(t, "--log-slave-updates=OFF")
	run(t, db, items+reader)
	adapter := openAdapter(t, mysql.Options{URL: "mysql://reader@" + server.Addr + "/shop"})
	adapter.SetWatchPeriod(10 * time.Millisecond)
	m := newMirror(t, adapter, "items")
	// The replica only applies what it has, and never connects to its source.
	follow := "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1'"
	if isMariaDB(t, db) {
		follow = "CHANGE MASTER TO MASTER_HOST = '127.0.0.1'"
	}
	for demote, promote := range map[string]string{
		"SET GLOBAL read_only = ON":           "SET GLOBAL read_only = OFF",
		follow + "; START REPLICA SQL_THREAD": "STOP REPLICA; RESET REPLICA ALL",
	} {
		run(t, db, demote)
		testenv.Eventually(t, "the stream ends", func() bool { return !adapter.IsFollowing() })
		obstacles, err := adapter.Obstacles(t.Context())
		if len(obstacles) != 1 || !strings.Contains(obstacles[0].Cause, "is a replica") {
			t.Errorf("after %s, Obstacles = %v, %v", demote, obstacles, err)
		}
		run(t, db, promote+"; REPLACE INTO items VALUES (1, rand() * 1000, 1)")
		m.expect(1)
	}
}

// Only new connections lead to the second server, as after a change in the DNS.
func TestFeedFollowsItsAddressToAnotherServer(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	former, formerDB := ownServer(t)
	next, nextDB := ownServer(t)
	run(t, formerDB, items)
	run(t, nextDB, items+"INSERT INTO items VALUES (1, 1, 1)")
	proxy := testenv.NewProxy(t, former.Addr, testenv.ProxyOptions{})
	adapter := openAdapter(t, mysql.Options{URL: "mysql://root@" + proxy.Addr + "/shop"})
	m := newMirror(t, adapter, "items")
	must(t, adapter.Look(t.Context()))
	m.expect(0)

	proxy.Redirect(next.Addr)
	must(t, adapter.Look(t.Context()))
	m.expect(1)
}

// awaitNextSecond waits until a table that is created again gets another time of creation.
func awaitNextSecond(t *testing.T, db *sql.DB) {
	t.Helper()
	testenv.Eventually(t, "the tables are over a second old", func() (isOld bool) {
		must(t, db.QueryRow(`SELECT max(create_time) < now(6) - INTERVAL 1.1 SECOND
			FROM information_schema.tables WHERE table_schema = database()`).Scan(&isOld))
		return isOld
	})
}

func TestFeedNoticesADumpThatIsNotLogged(t *testing.T) {
	t.Parallel()
	db, adapter := newSchema(t, items+"INSERT INTO items VALUES (1, 1, 1)")
	adapter.SetWatchPeriod(time.Hour)
	m := newMirror(t, adapter, "items")
	awaitNextSecond(t, db.SQL)
	dump, err := db.SQL.Conn(t.Context())
	must(t, err)
	defer func() { _ = dump.Close() }()
	load := func(statements string) {
		t.Helper()
		_, err := dump.ExecContext(t.Context(), statements)
		must(t, err)
		must(t, adapter.Look(t.Context()))
		must(t, adapter.Probe(t.Context()))
	}
	load("SET sql_log_bin = 0; DROP TABLE items;" + items)
	m.expect(1)
	load("LOCK TABLES items WRITE; INSERT INTO items VALUES (2, 2, 2)")
	load("INSERT INTO items VALUES (3, 3, 3); UNLOCK TABLES; SET sql_log_bin = 1")
	m.expect(1)
	load("DO 0")
	m.expect(0)
}

// A dump creates a table, and only then locks and fills it.
func TestATableThatWasJustCreatedAgainIsNotUsed(t *testing.T) {
	t.Parallel()
	const one = "CREATE TABLE one (id int PRIMARY KEY, n int);"
	db, adapter := newSchema(t, listTables)
	read, write := reading(t, adapter, "one"), writing(t, adapter, "one")
	reading(t, adapter, "list")
	feedtest.NewRecorder().Start(t, adapter)
	began := time.Now()
	// The first statement ends the stream, so that only the search finds the others.
	run(t, db.SQL, "ALTER TABLE list ENABLE KEYS; DROP TABLE one;"+one)
	var users sync.WaitGroup
	use := func(name string, work func(context.Context) error) {
		users.Go(func() {
			err := work(t.Context())
			for errors.Is(err, feed.ErrAltered) {
				err = work(t.Context())
			}
			if err != nil || time.Since(began) < mysql.LoadPause {
				t.Errorf("the %s has ended after %s with %v", name, time.Since(began), err)
			}
		})
	}
	use("read", read)
	must(t, adapter.Probe(t.Context()))
	use("write", write)
	users.Wait()
}

func TestRowsAreNotDecodedByAnOutdatedDescription(t *testing.T) {
	t.Parallel()
	db, adapter := newSchema(t, items)
	adapter.SetWatchPeriod(time.Hour)
	_, err := adapter.Table(t.Context(), public("items"))
	must(t, err)
	r := feedtest.NewRecorder()
	var commits atomic.Int64
	r.OnCommit = func(*feed.Tx) { commits.Add(1) }
	r.Start(t, adapter)
	run(t, db.SQL, "INSERT INTO items VALUES (1, 1, 1)")
	must(t, adapter.Probe(t.Context()))
	run(t, db.SQL, `SET sql_log_bin = 0; ALTER TABLE items MODIFY b int AFTER id;
		SET sql_log_bin = 1; INSERT INTO items (id, a, b) VALUES (2, 3, 4)`)
	must(t, adapter.Probe(t.Context()))
	if commits.Load() != 1 {
		t.Errorf("got %d transactions, want a reset in place of the second", commits.Load())
	}
}
