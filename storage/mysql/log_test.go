package mysql_test

import (
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/storage/mysql"
)

func TestLoggedStatementsThatNameNoFollowedTable(t *testing.T) {
	t.Parallel()
	for name, statement := range map[string]string{
		"a view":     "UPDATE shown SET a = 5",
		"a trigger":  "INSERT INTO orders VALUES (2)",
		"a function": "DO bump()",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db, adapter := newSchema(t, items+`INSERT INTO items VALUES (1, 1, 1);
				CREATE VIEW shown AS SELECT * FROM items;
				CREATE TABLE orders (id int PRIMARY KEY);
				CREATE TRIGGER ordered AFTER INSERT ON orders FOR EACH ROW UPDATE items SET a = 5;
				CREATE FUNCTION bump() RETURNS int DETERMINISTIC
					BEGIN UPDATE items SET a = 5; RETURN 1; END`)
			m := newMirror(t, adapter, "items")
			run(t, db.SQL, "SET binlog_format = 'STATEMENT'; "+statement)
			m.expect(0, "items")
		})
	}
}

// The server is the test's own, because a new stream rereads its tables at any XA COMMIT whose
// transaction it has not seen.
func TestTransactionsOfSeveralPhases(t *testing.T) {
	t.Parallel()
	server, db := ownServer(t, "--loose-gtid-mode=OFF", "--loose-enforce-gtid-consistency=OFF")
	db.SetMaxOpenConns(1) // A prepared transaction may belong to its session.
	run(t, db, items+`CREATE DATABASE other; CREATE TABLE other.items (id int PRIMARY KEY);
		CREATE TABLE other.notes (id int) ENGINE=MyISAM`)
	prepare := func(write string) string {
		return "XA START 'x'; " + write + "; XA END 'x'; XA PREPARE 'x';"
	}
	run(t, db, prepare("INSERT INTO items VALUES (1, 1, 1)"))
	adapter := openAdapter(t, mysql.Options{URL: "mysql://root@" + server.Addr + "/shop"})
	m := newMirror(t, adapter, "items")
	run(t, db, "XA COMMIT 'x'")
	m.expect(0, "items")

	for _, harmless := range []string{
		prepare("INSERT INTO other.items VALUES (1)") + "XA COMMIT 'x'",
		prepare("INSERT INTO other.items VALUES (2)") + "XA ROLLBACK 'x'",
		"XA START 'x'; INSERT INTO other.items VALUES (3); XA END 'x'; XA COMMIT 'x' ONE PHASE",
		prepare("DELETE FROM items") + "XA ROLLBACK 'x'",
		`BEGIN; INSERT INTO other.items VALUES (4); SAVEPOINT s; INSERT INTO other.items VALUES (5);
			INSERT INTO other.notes VALUES (1); ROLLBACK TO s; UPDATE items SET a = a + 1; COMMIT`,
	} {
		run(t, db, harmless)
		m.expect(0)
	}

	run(t, db, prepare("UPDATE items SET b = 7"))
	m.expect(0)
	run(t, db, "XA COMMIT 'x'")
	m.expect(1)

	run(t, db, `BEGIN; INSERT INTO other.items VALUES (6); SAVEPOINT s; DELETE FROM items;
		INSERT INTO other.notes VALUES (1); ROLLBACK TO s; COMMIT`)
	m.check()

	run(t, db, "XA START 'x'; UPDATE items SET b = 8; XA END 'x'; XA COMMIT 'x' ONE PHASE")
	m.check()
}

func TestEncryptedLogCausesNoReset(t *testing.T) {
	t.Parallel()
	if !isMariaDB(t, app.NewDatabase(t, app.MySQL).SQL) {
		t.Skip("MySQL's log has no event for its encryption")
	}
	keys := filepath.Join(t.TempDir(), "keys")
	must(t, os.WriteFile(keys, []byte("1;"+strings.Repeat("ab", 32)+"\n"), 0o600))
	server, db := ownServer(t, "--plugin-load-add=file_key_management",
		"--file-key-management-filename="+keys, "--encrypt-binlog=ON")
	run(t, db, items)
	adapter := openAdapter(t, mysql.Options{URL: "mysql://root@" + server.Addr + "/shop"})
	m := newMirror(t, adapter, "items")
	for _, statement := range []string{
		"DO 0", "INSERT INTO items VALUES (1, 1, 1)", "FLUSH BINARY LOGS", "DELETE FROM items",
	} {
		run(t, db, statement)
		m.expect(0)
	}
}

func TestTableWithAColumnThatTheUserCannotSeeIsRefused(t *testing.T) {
	t.Parallel()
	db, _ := newSchema(t, `CREATE TABLE users (id int PRIMARY KEY, password_hash text, name text);
		CREATE TABLE members (id int, name text, team int, PRIMARY KEY (id, team))`)
	address, err := url.Parse(db.Source)
	must(t, err)
	name := address.Path[1:]
	address.User = url.User(name)
	user := name + "@'127.0.0.1'"
	run(t, db.SQL, fmt.Sprintf(`CREATE USER %[1]s; GRANT CREATE ON %[2]s.* TO %[1]s;
		GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO %[1]s;
		GRANT SELECT (id, name) ON users TO %[1]s; GRANT SELECT (id, name) ON members TO %[1]s`,
		user, name))
	t.Cleanup(func() { run(t, db.SQL, "DROP USER "+user) })
	adapter := openAdapter(t, mysql.Options{URL: address.String()})
	for _, table := range []string{"users", "members"} {
		_, err := adapter.Table(t.Context(), public(table))
		if !errors.Is(err, feed.ErrTableUnfit) {
			t.Fatalf("Table(%s) = %v, want ErrTableUnfit", table, err)
		}
		run(t, db.SQL, statementsOf(t, err.Error()))
	}
	m := newMirror(t, adapter, "users", "members")
	run(t, db.SQL, "INSERT INTO users VALUES (2, 'hash-of-cy', 'Cy')")
	m.expect(0)
}

func TestTableWithAHiddenGeneratedKeyIsRefused(t *testing.T) {
	t.Parallel()
	if isMariaDB(t, app.NewDatabase(t, app.MySQL).SQL) {
		t.Skip("MariaDB generates no keys")
	}
	server, db := ownServer(t, "--sql-generate-invisible-primary-key=ON",
		"--show-gipk-in-create-table-and-information-schema=OFF")
	run(t, db, "CREATE TABLE links (a int NOT NULL, b int NOT NULL, UNIQUE (a, b))")
	opts := mysql.Options{URL: "mysql://root@" + server.Addr + "/shop"}
	_, err := openAdapter(t, opts).Table(t.Context(), public("links"))
	if !errors.Is(err, feed.ErrTableUnfit) {
		t.Fatalf("Table = %v, want ErrTableUnfit", err)
	}
	run(t, db, statementsOf(t, err.Error()))
	m := newMirror(t, openAdapter(t, opts), "links")
	run(t, db, "INSERT INTO links VALUES (7, 99)")
	m.expect(0)
}

// An index of an expression or of a long text has a column that no catalog shows. It stays last.
func TestColumnsOfIndexesAndDroppedOnesAreNoObstacle(t *testing.T) {
	t.Parallel()
	db, adapter := newSchema(t, items+"ALTER TABLE items ADD body text")
	index := "INDEX ((b + 1))"
	if isMariaDB(t, db.SQL) {
		index = "UNIQUE (body)"
	}
	run(t, db.SQL, "ALTER TABLE items ADD "+index+`; ALTER TABLE items DROP a;
		ALTER TABLE items ADD c int INVISIBLE; ALTER TABLE items ADD d int COMMENT 'one
		"two" int'`)
	m := newMirror(t, adapter, "items")
	run(t, db.SQL, "INSERT INTO items (id, b, body, c, d) VALUES (1, 2, 'three', 4, 5)")
	m.expect(0)
}
