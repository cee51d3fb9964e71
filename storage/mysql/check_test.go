package mysql_test

import (
	"errors"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/storage/mysql"
)

// statementsOf returns the SQL that follows "run: " in a text.
func statementsOf(t *testing.T, text string) string {
	t.Helper()
	_, statements, found := strings.Cut(text, "run: ")
	if !found {
		t.Fatalf("no statement in %q", text)
	}
	return statements[:strings.LastIndex(statements, ";")]
}

// The statements of the errors alone lead from a user without grants to a working feed.
func TestErrorsNameTheMissingGrants(t *testing.T) {
	t.Parallel()
	db, _ := newSchema(t, projects+someRows)
	address, err := url.Parse(db.Source)
	must(t, err)
	user := address.Path[1:]
	address.User = url.UserPassword(user, "p@ss/word")
	run(t, db.SQL, "CREATE USER "+user+"@'127.0.0.1' IDENTIFIED BY 'p@ss/word'; GRANT SELECT ON comments TO "+user+"@'127.0.0.1'")
	t.Cleanup(func() { run(t, db.SQL, "DROP USER "+user+"@'127.0.0.1'") })

	for _, grant := range []string{"DO 0", "GRANT REPLICATION CLIENT ON *.* TO " + user + "@'127.0.0.1'"} {
		run(t, db.SQL, grant)
		_, err = mysql.Open(t.Context(), mysql.Options{URL: address.String()})
		if refused, ok := errors.AsType[*mysql.Error](err); !ok || refused.Code != mysql.CodePrivileges || !errors.Is(err, mysql.ErrConfig) {
			t.Fatalf("after %s, Open = %v, want %s", grant, err, mysql.CodePrivileges)
		}
	}
	run(t, db.SQL, statementsOf(t, err.Error()))
	adapter := openAdapter(t, mysql.Options{URL: address.String()})

	ancestors := 4
	if logsCascades(t, db.SQL) {
		ancestors = 0
	}
	for range ancestors {
		_, err := adapter.Table(t.Context(), public("comments"))
		if !errors.Is(err, feed.ErrTableUnfit) {
			t.Fatalf("Table = %v, want an error for an ancestor", err)
		}
		run(t, db.SQL, statementsOf(t, err.Error()))
	}
	m := newMirror(t, adapter, "comments")
	run(t, db.SQL, "DELETE FROM orgs WHERE id = 1")
	m.expect(0)

	address.User = url.UserPassword(user, "wrong")
	if _, err := mysql.Open(t.Context(), mysql.Options{URL: address.String()}); !errors.Is(err, mysql.ErrConfig) {
		t.Errorf("with a wrong password, Open = %v, want ErrConfig", err)
	}
}

func TestTablesThatCannotBeFollowed(t *testing.T) {
	t.Parallel()
	db, adapter := newSchema(t, `CREATE TABLE orders (id int PRIMARY KEY) ENGINE=MyISAM;
		CREATE TABLE pivot (a float, b float NOT NULL, UNIQUE (a, b));
		CREATE TABLE wide (id int PRIMARY KEY, name varchar(5) CHARACTER SET utf16);
		CREATE VIEW recent AS SELECT 1 AS id;
		CREATE TABLE _TagToTask (A varchar(20) NOT NULL, B varchar(20) NOT NULL, UNIQUE (B, A))`)
	wanted := map[row.Name]string{
		public("orders"):                  "orders uses MyISAM; it needs InnoDB",
		public("pivot"):                   "pivot has no primary key",
		public("wide"):                    "wide.name has the character set utf16",
		public("recent"):                  "recent is a view",
		{Schema: "other", Table: "items"}: "other.items names a database",
	}
	if isMariaDB(t, db.SQL) {
		run(t, db.SQL, "CREATE TABLE packed (id int PRIMARY KEY, body text COMPRESSED); CREATE TABLE history (id int PRIMARY KEY) WITH SYSTEM VERSIONING")
		wanted[public("packed")] = "packed.body is COMPRESSED"
		wanted[public("history")] = "history is system versioned"
	}
	for name, want := range wanted {
		if _, err := adapter.Table(t.Context(), name); !errors.Is(err, feed.ErrTableUnfit) || !strings.Contains(err.Error(), want) {
			t.Errorf("Table(%s) = %v, want %q", name, err, want)
		}
	}
	pairs, err := adapter.Table(t.Context(), public("_TagToTask"))
	if err != nil || !slices.Equal(pairs.Key, []int{1, 0}) {
		t.Errorf("a unique index has not become the key: %+v, %v", pairs, err)
	}
}

func TestWrongSettingsAreReportedWithTheirCorrections(t *testing.T) {
	t.Parallel()
	server, db := ownServer(t, "--binlog-format=MIXED", "--binlog-row-image=MINIMAL", "--binlog-ignore-db=hidden")
	run(t, db, "CREATE DATABASE hidden")
	address := "mysql://root@" + server.Addr
	causes := func(database string) (all []string) {
		for _, f := range openAdapter(t, mysql.Options{URL: address + database, Inspect: true}).Check(t.Context()) {
			all = append(all, f.Cause)
		}
		return all
	}
	want := []string{"live queries need binlog_format=ROW, and it is MIXED", "live queries need binlog_row_image=FULL, and it is MINIMAL"}
	if got := causes("/shop"); !slices.Equal(got, want) {
		t.Fatalf("got %q, want %q", got, want)
	}
	_, err := mysql.Open(t.Context(), mysql.Options{URL: address + "/shop"})
	if !errors.Is(err, mysql.ErrConfig) {
		t.Fatalf("Open = %v, want ErrConfig", err)
	}
	if isMariaDB(t, db) {
		run(t, db, "SET GLOBAL binlog_format = 'ROW', binlog_row_image = 'FULL'")
	} else {
		for line := range strings.Lines(err.Error()) {
			run(t, db, statementsOf(t, line))
		}
	}
	if got := causes("/shop"); got != nil {
		t.Errorf("after the corrections, got %q", got)
	}
	run(t, db, "SET GLOBAL read_only = ON")
	if got, want := causes("/hidden"), []string{"the server is a replica, or read-only", "the binary log omits hidden"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// The user may only connect with TLS, so a working feed shows that both kinds of connection use it.
func TestTLS(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	own, key := selfSigned(t, "localhost")
	other, _ := selfSigned(t, "localhost")
	for name, content := range map[string][]byte{"own.pem": own, "key.pem": key, "other.pem": other} {
		must(t, os.WriteFile(filepath.Join(dir, name), content, 0o600))
	}
	server, db := ownServer(t, "--ssl-cert="+dir+"/own.pem", "--ssl-key="+dir+"/key.pem")
	run(t, db, items+`CREATE USER reader@localhost IDENTIFIED BY 'secret' REQUIRE SSL;
		GRANT SELECT, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO reader@localhost`)
	byName := strings.Replace(server.Addr, "127.0.0.1", "localhost", 1)
	for address, works := range map[string]bool{
		server.Addr + "/shop":                                              true,
		server.Addr + "/shop?ssl-mode=REQUIRED":                            true,
		server.Addr + "/shop?sslca=DIR/own.pem":                            true,
		byName + "/shop?sslaccept=strict&sslcert=DIR/own.pem":              true,
		server.Addr + "/shop?ssl_mode=verify_identity&sslca=DIR/own.pem":   false,
		server.Addr + "/shop?ssl-mode=VERIFY_CA&ssl-ca=DIR/other.pem":      false,
		server.Addr + "/shop?ssl-mode=DISABLED":                            false,
		server.Addr + "/shop?ssl-mode=VERIFY_CA&ssl-ca=DIR/is-missing.pem": false,
	} {
		opts := mysql.Options{URL: "mysql://reader:secret@" + strings.ReplaceAll(address, "DIR", dir)}
		if works {
			newMirror(t, openAdapter(t, opts), "items").expect(0)
		} else if _, err := mysql.Open(t.Context(), opts); !errors.Is(err, mysql.ErrConfig) {
			t.Errorf("Open(%s) = %v, want ErrConfig", address, err)
		}
	}
	socket := "mysql://root@localhost/shop?socket=" + filepath.Join(server.Dir, "data", "socket")
	newMirror(t, openAdapter(t, mysql.Options{URL: socket}), "items").expect(0)
}
