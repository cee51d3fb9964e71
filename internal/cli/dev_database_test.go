package cli

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/ncruces/go-sqlite3"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/storage/sqlite"
)

func (f *watcher) awaitText(part string) {
	f.t.Helper()
	testenv.Eventually(f.t, "rows with "+part, func() bool { return strings.Contains(f.rows(), part) })
}

// Shows F07.
func TestDevPreviewsTablesAndFollowsMigrations(t *testing.T) {
	withEachDatabase(t, shopSchema, func(t *testing.T, url string, sql func(string)) {
		types := t.TempDir() + "/src/tidewire.gen.ts"
		d := startDev(t, "", "--database", url, "--types", types)
		users := watch(t, d.running, "users", "ann", nil)
		users.awaitText("Ann")
		sql("UPDATE users SET name = 'Anna'")
		users.awaitText("Anna")
		sql("ALTER TABLE users ADD COLUMN nickname text")
		testenv.Eventually(t, "fresh types", func() bool { return strings.Contains(fileText(types), "nickname") })
		users.awaitText("nickname")
		_, page := get(t, d.url+"/tables.json")
		wantInText(t, page, `"polling":false`, "it is a view", "ignoring row-level security")
		wantInText(t, d.stdout.String(), "ignoring row-level security")
		if all := page + users.rows() + d.stdout.String() + d.stderr.String(); strings.Contains(all, "hunter2") || strings.Contains(all, "classified") {
			t.Errorf("a secret in %s", all)
		}
	})
}

// Shows F10.
func TestDevLeavesPostgresAsItWas(t *testing.T) {
	t.Parallel()
	db := newAppDB(t, testenv.Postgres(t), "CREATE TABLE notes (id int PRIMARY KEY); CREATE PUBLICATION tidewire")
	before, killed := db.dump(), "tidewire_dev_"+strings.Repeat("a", 26)
	db.sql("CREATE PUBLICATION " + killed + " FOR TABLE notes; COMMENT ON PUBLICATION " + killed + " IS 'Created by Tidewire'")
	both := []*devServer{startDev(t, "", "--database", db.url), startDev(t, "", "--database", db.url)}
	db.want("SELECT count(*) FROM pg_publication", "3")
	for _, d := range both {
		if err := d.stop(); err != nil {
			t.Error(err)
		}
	}
	if after := db.dump(); after != before {
		t.Errorf("the schema is now:\n%s", after)
	}
	testenv.Eventually(t, "no slot", func() bool {
		return db.super("SELECT count(*) FROM pg_replication_slots WHERE database = current_database()") == "0"
	})
}

func TestDevRemovesOnlyItsOwnSQLiteInstallation(t *testing.T) {
	t.Parallel()
	for earlier, left := range map[string]string{"none": "0", "killed dev": "0", "serve": "1"} {
		path := t.TempDir() + "/app.db"
		sql := func(text string) {
			app := orPanic(sqlite3.Open(path))
			if err := errors.Join(app.Exec(text), app.Close()); err != nil {
				t.Error(err)
			}
		}
		sql("CREATE TABLE notes (id integer PRIMARY KEY)")
		if earlier == "killed dev" {
			orPanic(sqlite.InstallTemporarily(path))
		}
		if earlier != "none" {
			_ = orPanic(sqlite.OpenDatabase(path, sqlite.DatabaseOptions{})).Close()
		}
		if err := startDev(t, "", "--database", path).stop(); err != nil {
			t.Error(err)
		}
		sql(`CREATE TABLE expected (installed CONSTRAINT "after ` + earlier + `" CHECK (installed = ` + left + `));
			INSERT INTO expected SELECT count(*) > 0 FROM sqlite_master WHERE name GLOB '_tidewire*';
			INSERT INTO expected SELECT journal_mode = 'wal' FROM pragma_journal_mode`)
	}
}

// Shows F08.
func TestDevPollsWithoutReplication(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for fix, setup := range map[string]string{"SET wal_level": "", "REPLICATION": "ALTER ROLE %s NOREPLICATION", "connect as": "ALTER TABLE users OWNER TO CURRENT_USER; GRANT ALL ON users TO %s"} {
		t.Run(fix, func(t *testing.T) {
			t.Parallel()
			var db *appDB
			if setup == "" {
				db = newAppDB(t, testenv.NewServer(t, "wal_level=replica").URL, shopSchema)
			} else {
				db = newAppDB(t, testenv.Postgres(t), shopSchema)
				db.super(sprintf(setup, db.role))
			}
			d := startDev(t, db.config(`
entities: [{name: user, from: users}, {name: todo, from: todos, visible: user_id IN (SELECT id FROM users WHERE NOT is_admin)}]
queries: [{name: todos, entity: todo, include: {user: {one: user, by: user_id}}, guard: public}]
mutations: [{name: add, entity: todo, insert: {user_id: ann, title: first, created_at: $now, updated_at: $now}, guard: public}]`))
			d.wait(fix)
			list := watch(t, d.running, "todos", "ann", nil)
			applyMutation(t, d.running, "add", "k", "{}")
			list.awaitText("first")
			db.sql("UPDATE users SET name = 'Anna'")
			list.awaitText("Anna")
			db.sql("ALTER TABLE todos ADD COLUMN extra text DEFAULT 'added'")
			list.awaitText("added")
			db.sql("UPDATE users SET is_admin = true")
			testenv.Eventually(t, "revoked", func() bool { return list.rows() == "" })
			db.want("SELECT count(*) FROM pg_publication", "0")
		})
	}
}

func TestDevPreviewsDoNotBypassDeclaredRules(t *testing.T) {
	t.Parallel()
	path, _ := sqliteFile(t, shopSchema)
	d := startDev(t, `{entities: [{name: user, from: users, visible: "FALSE"}], queries: [{name: all, from: todos, guard: "false"}]}`, "--database", path)
	for bearer, allowed := range map[string]bool{"": false, d.Key: false, d.Token: true} {
		if rows, err := queryOnce(t, d.running, "dev.users", bearer); strings.Contains(rows, "Ann") != allowed {
			t.Errorf("with %q: %s, %v", bearer, rows, err)
		}
	}
	r := orPanic(http.NewRequestWithContext(t.Context(), "GET", d.url+"/tables.json", nil))
	r.Header.Set("Origin", "https://example.com")
	r.Close = true
	response := orPanic(http.DefaultClient.Do(r))
	if _ = response.Body.Close(); response.StatusCode != http.StatusForbidden {
		t.Errorf("another origin got %d", response.StatusCode)
	}
}

func TestDevTypesNeverReplaceSourceCode(t *testing.T) {
	t.Parallel()
	source := file(t, "App.tsx", "mine")
	if _, _, err := tw(t, nil, "dev", "--port", "0", "--types", source); exitCode(err) != exitUsage || fileText(source) != "mine" {
		t.Errorf("dev = %v, and the file has %q", err, fileText(source))
	}
}

func TestDevReportsUndeclaredMutations(t *testing.T) {
	t.Parallel()
	d := startDev(t, "")
	callAPI(t, "POST", d.url+"/v1/mutations/addTodo", "", "key", `{"input":{}}`)
	testenv.Eventually(t, "a warning", func() bool { return strings.Contains(d.stderr.String(), "mutation=addTodo") })
}
