package mysql_test

import (
	"database/sql"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/storage/mysql"
)

// A task is reached from its organization on two paths, and from other tasks on two more.
const projects = `
	CREATE TABLE orgs (id int unsigned PRIMARY KEY);
	CREATE TABLE users (name varchar(20) PRIMARY KEY, org int unsigned,
		FOREIGN KEY (org) REFERENCES orgs (id) ON DELETE CASCADE);
	CREATE TABLE projects (id int PRIMARY KEY, org int unsigned,
		FOREIGN KEY (org) REFERENCES orgs (id) ON DELETE CASCADE ON UPDATE CASCADE);
	CREATE TABLE tasks (id int PRIMARY KEY, project int, owner varchar(20), parent int, blocker int, n int,
		FOREIGN KEY (project) REFERENCES projects (id) ON DELETE CASCADE,
		FOREIGN KEY (owner) REFERENCES users (name) ON DELETE SET NULL,
		FOREIGN KEY (parent) REFERENCES tasks (id) ON DELETE CASCADE,
		FOREIGN KEY (blocker) REFERENCES tasks (id) ON DELETE SET NULL);
	CREATE TABLE comments (task int, number int, PRIMARY KEY (task, number),
		FOREIGN KEY (task) REFERENCES tasks (id) ON DELETE CASCADE);`

const someRows = `
	INSERT INTO orgs VALUES (1), (2), (3);
	INSERT INTO users VALUES ('ann', 1), ('bob', 2);
	INSERT INTO projects VALUES (1, 1), (2, 2), (3, 3);
	INSERT INTO tasks VALUES (1, 1, 'ann', NULL, NULL, 0), (2, 2, 'ANN', NULL, 1, 0), (3, 2, 'bob', 1, NULL, 0), (4, 3, NULL, NULL, 2, 0);
	INSERT INTO comments VALUES (1, 1), (1, 2), (2, 1), (3, 1);`

func logsCascades(t *testing.T, db *sql.DB) bool {
	return variable(t, db, "innodb_native_foreign_keys") == "OFF"
}

func TestCascadesReachTheSink(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		statements string
		// invalid are the tables that are read again if the server does not log cascades.
		invalid []string
	}{
		"through ancestors that nobody follows": {statements: "DELETE FROM orgs WHERE id = 1"},
		"to a reference in another case":        {statements: "DELETE FROM users WHERE name = 'ann'"},
		"within one statement and table":        {statements: "DELETE FROM tasks"},
		"to rows that are newer than the snapshot": {
			statements: "INSERT INTO comments VALUES (2, 5); UPDATE comments SET task = 4 WHERE task = 2 AND number = 1; DELETE FROM tasks WHERE id = 2",
		},
		"to rows of the same transaction": {
			statements: "BEGIN; INSERT INTO comments VALUES (2, 5); DELETE FROM tasks WHERE id = 1; INSERT INTO comments VALUES (2, 6); DELETE FROM projects; COMMIT",
		},
		"of REPLACE": {statements: "REPLACE INTO projects VALUES (1, 2)"},
		"not without foreign_key_checks": {
			statements: "SET foreign_key_checks = 0; DELETE FROM projects; SET foreign_key_checks = 1",
		},
		"of a changed key": {"UPDATE orgs SET id = 9 WHERE id = 3", []string{"comments", "tasks"}},
		"to a new reference in another case": {
			"BEGIN; UPDATE tasks SET owner = 'BOB' WHERE id = 4; DELETE FROM users WHERE name = 'bob'; COMMIT", []string{"comments", "tasks"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db, adapter := newSchema(t, projects+someRows)
			m := newMirror(t, adapter, "tasks", "comments")
			run(t, db.SQL, c.statements)
			if logsCascades(t, db.SQL) {
				c.invalid = nil
			}
			m.expect(0, c.invalid...)
		})
	}
}

func TestTooManyChildrenInvalidateTheirTable(t *testing.T) {
	t.Parallel()
	db, adapter := newSchema(t, projects+someRows+`INSERT INTO comments
		WITH RECURSIVE n (i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 100) SELECT 4, a.i * 101 + b.i FROM n a, n b`)
	if logsCascades(t, db.SQL) {
		t.Skip("the server logs cascades")
	}
	m := newMirror(t, adapter, "tasks", "comments")
	run(t, db.SQL, "DELETE FROM tasks WHERE id = 4")
	m.expect(0, "comments")
}

// The mirror checks the old row of each change, so it finds a derived one that is wrong even if a
// later one hides it.
func TestRandomCascadesAreExact(t *testing.T) {
	t.Parallel()
	db, adapter := newSchema(t, projects)
	m := newMirror(t, adapter, "users", "tasks", "comments")
	seed := testenv.Seed(t)
	var writers sync.WaitGroup
	for writer := range uint64(3) {
		random := testenv.NewRand(seed, writer)
		writers.Go(func() {
			for range testenv.Size(250, 5000) {
				// Missing parents, duplicates and deadlocks are part of the load.
				_ = db.Try(randomWrite(random) + ";" + randomWrite(random))
			}
		})
	}
	writers.Wait()
	m.check()
	if m.changes < 300 {
		t.Errorf("only %d changes were compared", m.changes)
	}
	t.Logf("%d changes, %d invalidations", m.changes, len(m.invalidations))
}

func randomWrite(random *rand.Rand) string {
	few, many := random.IntN(3), random.IntN(12)
	someTask := func() string {
		return fmt.Sprintf("(SELECT max(id) FROM (SELECT id FROM tasks WHERE id <= %d LIMIT 99) t)", random.IntN(12))
	}
	switch n := random.IntN(40); {
	case n < 1:
		return fmt.Sprintf("DELETE FROM orgs WHERE id = %d", few)
	case n < 2:
		return fmt.Sprintf("DELETE FROM users WHERE name = 'u%d'", few)
	case n < 5:
		return fmt.Sprintf("DELETE FROM tasks WHERE id IN (%d, %d)", many, random.IntN(12))
	case n < 12:
		return fmt.Sprintf("INSERT IGNORE INTO orgs VALUES (%d); INSERT IGNORE INTO users VALUES ('u%[1]d', %[1]d); INSERT IGNORE INTO projects VALUES (%d, %[1]d)", few, random.IntN(3))
	case n < 24:
		return fmt.Sprintf("INSERT IGNORE INTO tasks VALUES (%d, %d, 'u%d', NULL, %s, 0)", many, few, random.IntN(3), someTask())
	case n < 28:
		return fmt.Sprintf("UPDATE IGNORE tasks SET project = %d, parent = nullif(%s, id), n = n + 1 WHERE id = %d", few, someTask(), many)
	}
	return fmt.Sprintf("INSERT IGNORE INTO comments VALUES (%d, %d)", many, random.IntN(5))
}

// The snapshot in which the children were found stays open, and must not keep its lock.
func TestDerivingACascadeDoesNotHoldUpAMigration(t *testing.T) {
	t.Parallel()
	db, adapter := newSchema(t, projects+someRows)
	m := newMirror(t, adapter, "comments")
	run(t, db.SQL, "DELETE FROM tasks WHERE id = 2")
	m.expect(0)
	if !isMariaDB(t, db.SQL) {
		// A read holds SHARED_READ. SHARED is brief, and only for the definition of a table.
		const locks = `SELECT lock_type FROM performance_schema.metadata_locks
			WHERE object_schema = database() AND object_name = 'comments'
			AND lock_type <> 'SHARED'`
		if held := db.Column(locks); held != nil {
			t.Errorf("comments has the locks %v", held)
		}
	}
	began := time.Now()
	run(t, db.SQL, "SET lock_wait_timeout = 30; ALTER TABLE comments ADD body text")
	took := time.Since(began)
	t.Logf("ALTER TABLE took %s", took)
	if took > time.Second {
		testenv.TooSlow(t, "ALTER TABLE took %s", took)
	}
	m.check()
}

// On MariaDB, a snapshot keeps the lock of a table that it has read. A decoder that waits for its
// sink never reaches the next snapshot, so the lock must end without it.
func TestALaggingDecoderDoesNotHoldUpAMigration(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	db, _ := newSchema(t, projects+someRows+"CREATE TABLE notes (id int PRIMARY KEY, body text)")
	if !isMariaDB(t, db.SQL) {
		t.Skip("the server releases the lock after each lookup")
	}
	m := newMirror(t, openAdapter(t, mysql.Options{URL: db.Source, MaxTransaction: 20_000}), "comments", "notes")
	m.check()
	m.mu.Lock()
	resumeSink := sync.OnceFunc(m.mu.Unlock)
	defer resumeSink()
	for id := range 3 { // These fill the queue.
		run(t, db.SQL, fmt.Sprintf("INSERT INTO notes VALUES (%d, repeat('x', 8000))", id))
	}
	// Nothing announces the next two steps. If one is late, the test passes without the lock.
	time.Sleep(1500 * time.Millisecond) // A snapshot that includes the notes is taken.
	run(t, db.SQL, "DELETE FROM tasks WHERE id = 2")
	time.Sleep(200 * time.Millisecond) // The decoder looks up the comments, and then waits.
	run(t, db.SQL, "SET lock_wait_timeout = 8; ALTER TABLE comments ADD body text")
	resumeSink()
	m.check()
}
