package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// withEachDatabase creates a schema, in which SERIAL stands for a generated integer.
func withEachDatabase(t *testing.T, ddl string, test func(t *testing.T, url string, sql func(string))) {
	t.Parallel()
	app.OnDatabases(t, func(t *testing.T, db *app.Database) {
		if db.Kind == app.Postgres {
			owned := newAppDB(t, db.Source, ddl)
			test(t, strings.Replace(owned.url, "@", ":hunter2$X'@", 1), func(text string) { owned.sql(text) })
			return
		}
		db.Exec(strings.ReplaceAll(ddl, "SERIAL", "integer"))
		test(t, db.Source, db.Exec)
	})
}

func mustRun(t *testing.T, args ...string) string {
	t.Helper()
	out, log, err := tw(t, nil, args...)
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", args[0], err, out, log)
	}
	return out + log
}

func initProject(t *testing.T, args ...string) (config, output string) {
	t.Helper()
	config = filepath.Join(t.TempDir(), "tidewire.yaml")
	return config, mustRun(t, append([]string{"init", "-c", config}, args...)...)
}

func fileText(path string) string { return string(orPanic(os.ReadFile(path))) }

func wantInText(t *testing.T, text string, parts ...string) {
	t.Helper()
	var missing []string
	for _, part := range parts {
		if !strings.Contains(text, part) {
			missing = append(missing, part)
		}
	}
	if missing != nil {
		t.Errorf("missing %q in:\n%s", missing, text)
	}
}

// serveProject serves a generated configuration after replacing pairs of strings in it.
func serveProject(t *testing.T, config string, edits ...string) *running {
	t.Helper()
	return serve(t, strings.NewReplacer(edits...).Replace(fileText(config))+"streams: {objects: memory}\n", env{
		"TIDEWIRE_ENV_FILE": filepath.Join(filepath.Dir(config), ".env"), "TIDEWIRE_JWT_SECRET": jwtSecret, "TIDEWIRE_AUTH_ANONYMOUS": "true",
	})
}

func queryOnce(t *testing.T, s *running, name, bearer string) (string, error) {
	t.Helper()
	out, _, err := tw(t, env{"TIDEWIRE_TOKEN": bearer}, "query", name, "--once", "--url", s.url)
	return out, err
}

const shopSchema = `
CREATE TABLE users (id text PRIMARY KEY, name text, password_digest text NOT NULL, "resetToken" text, is_admin boolean);
CREATE TABLE todos (id SERIAL PRIMARY KEY, user_id text NOT NULL REFERENCES users, title text NOT NULL, done boolean NOT NULL DEFAULT false,
	created_at timestamp NOT NULL, updated_at timestamp NOT NULL);
CREATE TABLE "Tag" (id text PRIMARY KEY, name text NOT NULL UNIQUE, "createdAt" timestamp NOT NULL DEFAULT CURRENT_TIMESTAMP, "updatedAt" timestamp NOT NULL);
CREATE TABLE "_TagToTodo" ("A" text NOT NULL REFERENCES "Tag", "B" integer NOT NULL REFERENCES todos, PRIMARY KEY ("A", "B"));
CREATE TABLE tags (id SERIAL PRIMARY KEY, tag text REFERENCES "Tag" (name), "order" integer REFERENCES todos, now text, "null" text);
CREATE TABLE "a.b ${HOME}: */ <i>'""` + "\n" + `guard: public #" ("the key" int PRIMARY KEY, "${X} ,]` + "\u2028" + `" text, "<<" text, "!名前" text, "${Y} token" text);
CREATE TABLE "名前" (id SERIAL PRIMARY KEY); CREATE TABLE nulls (id SERIAL PRIMARY KEY);
CREATE TABLE audit (line text); CREATE VIEW titles AS SELECT title FROM todos; CREATE TABLE sessions (token text PRIMARY KEY);
CREATE TABLE ar_internal_metadata (key text PRIMARY KEY);
INSERT INTO users VALUES ('ann', 'Ann', 'classified', 'classified', false);`

// Shows F09, F11.
func TestInitIsClosedUntilOpened(t *testing.T) {
	withEachDatabase(t, shopSchema, func(t *testing.T, url string, _ func(string)) {
		config, out := initProject(t, "--database", url)
		wantInText(t, out, "Using 8 of 12", "Rails", "skipped  audit: ", "titles: it is a view", "sessions: its primary key looks secret", "access may depend on it: is_admin")
		wantInText(t, fileText(config), "hide: [password_digest, resetToken]", "writable: [name]", "todosByUser", "tagRow: {one: tag, by: {name: tag}}")
		out += mustRun(t, "check", "-c", config) + mustRun(t, "doctor", "-c", config) + mustRun(t, "types", "-c", config)
		if strings.Contains(out+fileText(config), "hunter2") {
			t.Error("the password was printed or written to the configuration")
		}
		ann := token(t, "ann", nil)
		for _, half := range [][]string{{`"FALSE"`, `"TRUE"`}, {`&guard "false"`, "&guard authenticated"}} {
			s := serveProject(t, config, half...)
			rows, _ := queryOnce(t, s, "users", ann)
			if code, body := tryMutation(t, s, "createTodo", "closed", `{"title":"x"}`); rows != "" || code != 403 {
				t.Errorf("with only %s: rows %q, write %d %s", half[1], rows, code, body)
			}
			_ = s.stop()
		}
		s := serveProject(t, config, `"FALSE"`, `"TRUE"`, `&guard "false"`, "&guard authenticated")
		list := watch(t, s, "todos", "ann", nil)
		create := func(name, input string) string {
			body := applyMutation(t, s, name, name, input)
			return strings.TrimPrefix(regexp.MustCompile(`"id":[^,}]+`).FindString(body), `"id":`)
		}
		todo, tag := create("createTodo", `{"title":"first"}`), create("createTag", `{"name":"urgent"}`)
		applyMutation(t, s, "updateTodo", "update", `{"id":`+todo+`,"done":true}`)
		create("createTagToTodo", `{"A":`+tag+`,"B":`+todo+`}`)
		create("createABHomeIGuardPublic", `{"theKey":1,"x":"a","item":"b","item2":"c"}`)
		testenv.Eventually(t, "the tag is included", func() bool {
			return strings.Contains(list.rows(), "urgent") && strings.Contains(list.rows(), `"done":true`)
		})
		if rows := list.rows(); !strings.Contains(rows, `"name":"Ann"`) || strings.Contains(rows, "classified") {
			t.Errorf("rows = %s", rows)
		}
	})
}

func TestInitOverwritesNothing(t *testing.T) {
	t.Parallel()
	path, _ := sqliteFile(t, shopSchema)
	before, variables := fileText(path), "# mine\nexport DATABASE_URL=\"file:"+path+"\"\n"
	dotenv := file(t, ".env", variables)
	config := filepath.Join(filepath.Dir(dotenv), "tidewire.yaml")
	mustRun(t, "init", "-c", config, "--tables", "to*,users")
	written := fileText(config)
	wantInText(t, written, "database: ${DATABASE_URL}", `env_file: [".env", ".env.tidewire"]`)
	mustRun(t, "token", "-c", config, "--subject", "ann")
	wantInText(t, mustRun(t, "init", "-c", config, "--print"), "from: Tag")
	if _, _, err := tw(t, nil, "init", "-c", config); err == nil || strings.Contains(written, "Tag") {
		t.Errorf("second init = %v, after:\n%s", err, written)
	}
	if fileText(config) != written || fileText(dotenv) != variables || fileText(path) != before {
		t.Error("an existing file has changed")
	}
}

func TestInitWithoutDatabaseIsClosed(t *testing.T) {
	t.Parallel()
	config, _ := initProject(t)
	if err := publish(t, connect(t, serveProject(t, config).url, token(t, "ann", nil)), "room.1"); err == nil {
		t.Error("the channel is open")
	}
}

func TestBadDatabaseURLsShowNoPassword(t *testing.T) {
	t.Parallel()
	for _, url := range []string{
		"postgres://u:hunter2@127.0.0.1:%s/db", "postgres://u:hunter2/x@127.0.0.1:%s/db", "postgres://u:hunter2#@127.0.0.1:%s/db",
		"mysql://u:hunter2@127.0.0.1:%s/db", "postgres://127.0.0.1:%s/db?password=hunter2&sslmode=wrong",
	} {
		dir := t.TempDir()
		for _, command := range [][]string{{"init", "-c", dir + "/c.yaml"}, {"dev", "--port", "0"}} {
			out, log, err := tw(t, nil, append(command, "--database", fmt.Sprintf(url, testenv.FreePort(t)))...)
			if err == nil || strings.Contains(fmt.Sprint(out, log, err), "hunter2") || len(orPanic(os.ReadDir(dir))) > 0 {
				t.Errorf("%s %s: %s%s%v", command[0], url, out, log, err)
			}
		}
	}
}

func TestInitListsMissingPrivileges(t *testing.T) {
	t.Parallel()
	db := newAppDB(t, testenv.Postgres(t), `CREATE TABLE mine (id int PRIMARY KEY); COMMENT ON TABLE mine IS E'one\n    visible: "TRUE"'`)
	db.super(`CREATE TABLE theirs (id int PRIMARY KEY); CREATE TABLE readable (id int PRIMARY KEY); GRANT SELECT ON readable TO PUBLIC;
		CREATE TABLE partly (id int PRIMARY KEY, name text, salary int); GRANT SELECT (id, name) ON partly TO PUBLIC;
		CREATE SCHEMA private; CREATE TABLE private.t (id int PRIMARY KEY)`)
	before := db.dump()
	config, out := initProject(t, "--database", db.url)
	wantInText(t, out, "theirs: this role may not read it: GRANT", "skipped  private.t", "readable: no insert mutation")
	wantInText(t, fileText(config), `# one visible: "TRUE"`, "columns: [id, name]")
	if mustRun(t, "types", "-c", config); db.dump() != before {
		t.Error("the database has changed")
	}
}

func TestInitFollowsSQLiteTimestampConventions(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ migrations, typ, stored, want string }{
		{"_prisma_migrations", "DATETIME DEFAULT CURRENT_TIMESTAMP", "NULL", "$now.ms"},
		{"_prisma_migrations", "DATETIME", "'2026-01-01T00:00:00.000+00:00'", "$now.iso"},
		{"__drizzle_migrations", "integer", "NULL", "$now.s"},
		{"__drizzle_migrations", "integer", "1798159633000", "$now.ms"},
		{"django_migrations", "datetime", "'2026-01-01 00:00:00.123456'", "$now.sql"},
		{"django_migrations", "datetime", "NULL", "$now.sql"},
		{"ar_internal_metadata", "datetime(6)", "NULL", "$now.sql"},
	} {
		path, _ := sqliteFile(t, fmt.Sprintf(`CREATE TABLE %s (id integer PRIMARY KEY); CREATE TABLE t (id text PRIMARY KEY, createdAt %s);
			INSERT INTO t VALUES ('a', %s)`, c.migrations, c.typ, c.stored))
		config, _ := initProject(t, "--database", path)
		wantInText(t, fileText(config), "insert: {id: $new.uuid, createdAt: "+c.want+"}", "#   "+c.migrations)
	}
}

// js/lint/docs.test.ts type-checks the quickstart against this file.
func TestQuickstartTypes(t *testing.T) {
	t.Parallel()
	path, _ := sqliteFile(t, "CREATE TABLE todos (id integer PRIMARY KEY, user_id integer NOT NULL, title text NOT NULL, done boolean NOT NULL)")
	config, _ := initProject(t, "--database", path)
	withoutSecrets := writeConfig(t, fileText(config))
	testenv.Written(t, "testdata/quickstart.gen.ts.txt", []byte(mustRun(t, "types", "-c", withoutSecrets)), *update)
}

func manyTables(n int) string {
	var ddl strings.Builder
	for i := range n {
		fmt.Fprintf(&ddl, `CREATE TABLE t%04d (id integer PRIMARY KEY, parent_id integer REFERENCES t%04d, title varchar(80), api_key varchar(40),
			amount integer, done boolean, created_at timestamp, updated_at timestamp);`, i, i/2)
	}
	return ddl.String()
}

func TestInitWithManyTables(t *testing.T) {
	testenv.Heavy(t)
	n := testenv.Size(200, 1000)
	withEachDatabase(t, manyTables(n), func(t *testing.T, url string, _ func(string)) {
		began := time.Now()
		config, out := initProject(t, "--database", url)
		if t.Logf("%d tables: %v", n, time.Since(began)); time.Since(began) > 10*time.Second {
			testenv.TooSlow(t, "init took %v", time.Since(began))
		}
		wantInText(t, out, "Read 200 of", fmt.Sprintf("Using %d of %[1]d", n))
		mustRun(t, "check", "-c", config)
	})
}

func TestInitEndsWithoutADatabase(t *testing.T) {
	t.Parallel()
	if _, _, err := tw(t, nil, "init", "--print", "--database", "postgres://app@"+nobody(t)+"/app"); exitCode(err) != exitAway {
		t.Errorf("%v, exit code %d, want %d", err, exitCode(err), exitAway)
	}
}

// Indexes depend on their table in the same way as the sequence of a serial column.
func TestDoctorAcceptsIndexesBesideSequences(t *testing.T) {
	t.Parallel()
	ddl := "CREATE TABLE notes (id serial PRIMARY KEY, title text); CREATE INDEX ON notes (title);"
	for i := range 50 {
		ddl += fmt.Sprintf("CREATE SEQUENCE s%d;", i)
	}
	db := newAppDB(t, testenv.Postgres(t), ddl)
	db.super("ANALYZE pg_class, pg_depend") // the plan then starts from the dependencies
	config, _ := initProject(t, "--database", db.url)
	wantInText(t, mustRun(t, "doctor", "-c", config), "ok    database")
}
