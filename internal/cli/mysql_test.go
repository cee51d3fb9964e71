package cli

import (
	"crypto/rand"
	"database/sql"
	"errors"
	"io"
	"net/url"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/doctor"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// mysqlApp is an application's database on MySQL or MariaDB.
type mysqlApp struct {
	t    *testing.T
	url  string // of root
	name string
	// session has the server's default settings, like that of a user who runs printed SQL.
	session *sql.DB
}

func newMySQLApp(t *testing.T, schema string) *mysqlApp {
	t.Helper()
	db := app.NewDatabase(t, app.MySQL)
	address := orPanic(url.Parse(db.Source))
	a := &mysqlApp{t: t, url: db.Source, name: address.Path[1:]}
	a.session = orPanic(sql.Open("mysql", "root@tcp("+address.Host+")/"+a.name+"?multiStatements=true"))
	t.Cleanup(func() { _ = a.session.Close() })
	a.exec(schema)
	return a
}

func (a *mysqlApp) exec(statements string) {
	a.t.Helper()
	if _, err := a.session.Exec(statements); err != nil {
		a.t.Fatalf("%v: %s", err, statements)
	}
}

func (a *mysqlApp) value(query string) (text string) {
	a.t.Helper()
	if err := a.session.QueryRow(query).Scan(&text); err != nil {
		a.t.Fatalf("%v: %s", err, query)
	}
	return text
}

// newUser creates a user with the password hunter2 and privileges on the database. It returns the
// user's name and URL.
func (a *mysqlApp) newUser(privileges string) (name, address string) {
	a.t.Helper()
	name = "u" + strings.ToLower(rand.Text()[:12])
	a.exec("CREATE USER " + name + " IDENTIFIED BY 'hunter2'; GRANT " + privileges + " ON " + a.name + ".* TO " + name)
	a.t.Cleanup(func() { a.exec("DROP USER " + name) })
	return name, strings.Replace(a.url, "root@", name+":hunter2@", 1)
}

// readerURL is that of a user who may only read and replicate.
func (a *mysqlApp) readerURL() string {
	name, address := a.newUser("SELECT")
	a.exec("GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO " + name)
	return address
}

// followFixes runs the statements of a report's fixes that begin with a text, and counts them.
func (a *mysqlApp) followFixes(report, start string) int {
	a.t.Helper()
	fixes := regexp.MustCompile(`(?m)fix: (?:run: )?(`+start+`.*)$`).FindAllStringSubmatch(report, -1)
	for _, fix := range fixes {
		a.exec(fix[1])
	}
	return len(fixes)
}

// withExamples opens a generated configuration with the rules that its comments offer.
func withExamples(config string) {
	opened := regexp.MustCompile(`"FALSE" # for example: `).ReplaceAllString(fileText(config), "")
	writeFiles(filepath.Dir(config), filepath.Base(config), strings.Replace(opened, `&guard "false"`, "&guard authenticated", 1))
}

// mysqlSchemas are the files of testdata/mysql. In each, user 1 shares no team with user 2.
var mysqlSchemas = map[string]struct {
	report, types      []string
	rename, leave      string
	newTask, taskOfBob string
}{
	"laravel": {
		report: []string{"conventions of Laravel", "jobs: it belongs to a framework", "open_tasks: it is a view", "MyISAM", "task_views: ", "users: password, remember_token"},
		types:  []string{"done: boolean", "tasksByTeam"},
		rename: "UPDATE tasks SET title = concat(title, ', renamed')", leave: "DELETE FROM teams WHERE id = 1",
		newTask: `{"team_id":1,"title":"new","done":true,"estimate":"1.50","due_on":"2030-01-02"}`, taskOfBob: "2",
	},
	"prisma": {
		report: []string{"conventions of Prisma", "Using 4 of 5", "User: passwordHash"},
		types:  []string{"pinned: boolean", `'open' | 'done'`},
		rename: "UPDATE Task SET title = concat(title, ', renamed')", leave: "DELETE FROM TeamMember WHERE userId = '1'",
		newTask: `{"teamId":"cm1design","title":"new","state":"done","settings":{"color":"blue"}}`, taskOfBob: "cm6",
	},
}

// A team points the commands at its schema as it is, with a user who cannot write.
func TestMySQLCommandsNeedOnlyAReader(t *testing.T) {
	t.Parallel()
	for name, schema := range mysqlSchemas {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := newMySQLApp(t, fileText("testdata/mysql/"+name+".sql"))
			config, out := initProject(t, "--database", db.readerURL())
			wantInText(t, out, append(schema.report, "no insert mutation: the database role lacks the privilege")...)
			withExamples(config)
			out += mustRun(t, "check", "-c", config) + mustRun(t, "doctor", "--strict", "-c", config)
			out += mustRun(t, "serve", "--print-config", "-c", config)
			wantInText(t, mustRun(t, "types", "-c", config), schema.types...)

			s := serveProject(t, config, "\nentities:", "\nbackend_keys: [{name: b, key: backend-key-0123456789, role: admin}]\nentities:")
			tasks := watch(t, s, "tasks", "1", nil)
			tasks.awaitText("of Ann")
			why, _, _ := tw(t, nil, "explain", "tasks", schema.taskOfBob, "--actor", "1", "--url", s.url, "--key", "backend-key-0123456789")
			wantInText(t, why, "a condition excludes the row")
			db.exec(schema.rename)
			tasks.awaitText("of Ann, renamed")
			out += tasks.rows() + fileText(config) + s.stderr.String()
			for _, secret := range []string{"hunter2", "classified", "of Bob"} {
				if strings.Contains(out, secret) {
					t.Errorf("%s is in:\n%s", secret, out)
				}
			}
			db.exec(schema.leave)
			testenv.Eventually(t, "Ann has no task", func() bool { return !strings.Contains(tasks.rows(), "of Ann") })
		})
	}
}

func TestMySQLAcceptsTheMutationsOfInitAndUninstallLeavesNothing(t *testing.T) {
	t.Parallel()
	for name, schema := range mysqlSchemas {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := newMySQLApp(t, fileText("testdata/mysql/"+name+".sql"))
			const countTables = "SELECT count(*) FROM information_schema.tables WHERE table_schema = database()"
			before := db.value(countTables)
			config, _ := initProject(t, "--database", db.url)
			withExamples(config)
			mustRun(t, "doctor", "-c", config)
			s := serveProject(t, config)
			mutate := func(name, input string) string {
				t.Helper()
				code, body := callAPI(t, "POST", s.url+"/v1/mutations/"+name, token(t, "1", nil), name, `{"input":`+input+`}`)
				if code != 200 {
					t.Fatalf("%s(%s) = %d %s", name, input, code, body)
				}
				return regexp.MustCompile(`"id":[^,}]+`).FindString(body)
			}
			tasks := watch(t, s, "tasks", "1", nil)
			id := mutate("createTask", schema.newTask)
			mutate("updateTask", `{`+id+`,"title":"edited"}`)
			tasks.awaitText("edited")
			mutate("deleteTask", `{`+id+`}`)
			testenv.Eventually(t, "the task is gone", func() bool { return !strings.Contains(tasks.rows(), "edited") })
			if name == "laravel" { // The key has the default uuid(), which cannot be read back.
				mutate("createReminder", `{"title":"call"}`)
			}

			orPanic(0, s.stop())
			db.exec("CREATE TABLE _tidewire_events (id int PRIMARY KEY); INSERT INTO _tidewire_events VALUES (1)")
			if _, _, err := tw(t, nil, "uninstall", db.url); err == nil || !strings.Contains(err.Error(), "events still wait") {
				t.Errorf("with an event that waits: %v", err)
			}
			db.exec("DELETE FROM _tidewire_events")
			wantInText(t, mustRun(t, "uninstall", "-c", config), "done: DROP TABLE `_tidewire_mutations`")
			wantInText(t, mustRun(t, "uninstall", db.url), "Nothing was removed")
			if after := db.value(countTables); after != before {
				t.Errorf("there are %s tables, want %s", after, before)
			}
		})
	}
}

func TestMySQLRunsTheFixesOfDoctor(t *testing.T) {
	t.Parallel()
	db := newMySQLApp(t, "CREATE TABLE notes (id varchar(30) PRIMARY KEY, `group` int, url text, at datetime);"+
		"CREATE TABLE bans (email varchar(100) PRIMARY KEY)")
	_, address := db.newUser("SELECT")
	yaml := "database: " + address + `
entities: [{name: note, from: notes, visible: $actor.email NOT IN (SELECT email FROM bans), write: "TRUE", writable: [url]}]
queries:
  - {name: newest, entity: note, where: '"group" = $group', order: at DESC, limit: 20, guard: public}
  - {name: linking, entity: note, where: url = $url, guard: public}
mutations: [{name: link, entity: note, update: {url: $url}, guard: public}]
` + openConfig
	_, _, err := tw(t, nil, "serve", "-c", writeConfig(t, yaml))
	wantConfigError(t, err, "GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO")

	out, err := doctorSays(t, yaml)
	if !errors.Is(err, doctor.ErrUnwell) || db.followFixes(out, "(?:GRANT|USE)") != 3 || db.followFixes(out, "CREATE INDEX") != 2 {
		t.Fatalf("%v\n%s", err, out)
	}
	if out, err := doctorSays(t, yaml); err != nil || strings.Contains(out, "CREATE INDEX") {
		t.Errorf("after the fixes: %v\n%s", err, out)
	}

	_, _, err = tw(t, nil, "serve", "-c", writeConfig(t, strings.Replace(yaml, "hunter2", "wrong", 1)))
	wantConfigError(t, err, "Access denied")
}

func TestMySQLDevPreviewsTablesAndFollowsMigrations(t *testing.T) {
	t.Parallel()
	db := newMySQLApp(t, fileText("testdata/mysql/prisma.sql"))
	types := t.TempDir() + "/tidewire.gen.ts"
	d := startDev(t, "", "--database", db.readerURL(), "--types", types)
	users := watch(t, d.running, "users", "ann", nil)
	users.awaitText("Ann")
	db.exec("UPDATE User SET name = 'Anna'")
	users.awaitText("Anna")
	db.exec("ALTER TABLE User ADD COLUMN nickname text")
	testenv.Eventually(t, "fresh types", func() bool { return strings.Contains(fileText(types), "nickname") })
	users.awaitText("nickname")
	wantInText(t, d.stdout.String(), "binary log")
}

func TestMySQLTestServerHasADatabaseOfItsOwn(t *testing.T) {
	t.Parallel()
	db := newMySQLApp(t, "DO 0")
	config := writeConfig(t, "database: mysql://app@db/shop\nqueries: [{name: all, from: notes, guard: public}]\n"+openConfig)
	input, requests := io.Pipe()
	s := startStdin(t, nil, input, "test-server", "-c", config)
	ask := func(request, want string) string {
		t.Helper()
		orPanic(io.WriteString(requests, request+"\n"))
		return s.wait(want)
	}
	ask(`{"op":"create"}`, "set the option mysql")
	created := ask(`{"op":"create","mysql":"`+db.url+`"}`, "/tidewire_test_")
	ask(`{"op":"sql","sql":"DO 0; DO missing(); DO 0"}`, "missing does not exist")
	ask(`{"op":"sql","sql":"CREATE TABLE notes (id int unsigned PRIMARY KEY, title text, done bool); SELECT 'made' AS a"}`, `[{"a":"made"}]`)
	ask(`{"op":"sql","sql":"INSERT INTO notes VALUES ($2, $1, $3)","params":["it's $1",7,null]}`, `{"result":null}`)
	ask(`{"op":"sql","sql":"SELECT * FROM notes WHERE id = $1","params":[7]}`, `[{"done":null,"id":7,"title":"it's $1"}]`)
	ask(`{"op":"start"}`, `"url":"http://127.0.0.1:`)

	orPanic(0, requests.Close())
	orPanic(0, s.end())
	name := regexp.MustCompile(`tidewire_test_\w+`).FindString(created)
	if db.value("SELECT count(*) FROM information_schema.schemata WHERE schema_name = '"+name+"'") != "0" {
		t.Errorf("the database %s is left", name)
	}
}

func TestServeWaitsForMySQLAndDoctorSaysSo(t *testing.T) {
	t.Parallel()
	yaml := "database: mysql://app:hunter2@" + nobody(t) + "/app\n"
	out, err := doctorSays(t, yaml)
	if !errors.Is(err, doctor.ErrUnwell) || !strings.Contains(out, "FAIL  MYSQL_UNREACHABLE: ") || strings.Contains(out, "PG_") {
		t.Errorf("%v\n%s", err, out)
	}
	s := start(t, nil, "serve", "-c", writeConfig(t, "addr: 127.0.0.1:0\n"+yaml))
	testenv.Eventually(t, "a retry", func() bool { return strings.Contains(s.stderr.String(), "database unreachable; retrying") })
	if strings.Contains(out+s.stderr.String(), "hunter2") {
		t.Errorf("the password is in:\n%s%s", out, s.stderr)
	}
}

func TestMalformedMySQLURLShowsNoPassword(t *testing.T) {
	t.Parallel()
	for _, password := range []string{"hunter2%zz", "hunter2/x", "hunter2#x", "hunter2?x"} {
		_, _, err := tw(t, nil, "init", "--print", "--database", "mysql://app:"+password+"@"+nobody(t)+"/app")
		if exitCode(err) != exitUsage || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v", password, err)
		}
	}
}

func TestMySQLRefusesAComparisonOfTwoCollations(t *testing.T) {
	t.Parallel()
	db := newMySQLApp(t, `CREATE TABLE users (id int PRIMARY KEY, email varchar(99) COLLATE utf8mb4_unicode_ci);
		CREATE TABLE bans (email varchar(99) COLLATE utf8mb4_general_ci PRIMARY KEY)`)
	_, err := doctorSays(t, openConfig+"database: "+db.url+`
entities: [{name: user, from: users, visible: id = $actor.id AND NOT EXISTS (SELECT 1 FROM bans b WHERE b.email = users.email)}]
queries: [{name: me, entity: user, guard: authenticated}]`)
	if !errors.Is(err, doctor.ErrUnwell) {
		t.Errorf("doctor gives %v, but no read of the query can succeed", err)
	}
}

// The procedure commits, so a rollback would leave half of the mutation.
func TestMySQLMutationWithSQLOutlastsALock(t *testing.T) {
	t.Parallel()
	db := newMySQLApp(t, `CREATE TABLE one (id int PRIMARY KEY, n int); INSERT INTO one VALUES (1, 0);
		CREATE TABLE notes (id int AUTO_INCREMENT PRIMARY KEY);
		CREATE PROCEDURE note() BEGIN INSERT INTO notes () VALUES (); COMMIT; END`)
	s := serve(t, "database: "+db.url+`
auth: {jwt: {secret: `+jwtSecret+`}}
mutations: [{name: both, guard: public, sql: ["/* first */ CALL note()", "UPDATE one SET n = 1"]}]
`, nil)
	locking := orPanic(db.session.Begin())
	orPanic(locking.Exec("UPDATE one SET n = 100"))
	time.AfterFunc(2*time.Second, func() { _ = locking.Rollback() }) // A brief attempt lasts 1 s.
	mustMutate(t, s, "both", "{}")
	if got := db.value("SELECT concat(n, ' ', (SELECT count(*) FROM notes)) FROM one"); got != "1 1" {
		t.Errorf("n and the number of notes are %s, want 1 1", got)
	}
}
