package rowguards_test

import (
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/node/keyreuse"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// outcome is what the user of project 7 gets of the data from before an event.
type outcome int

const (
	everything outcome = iota
	nothing
	// undoIfUndated is for an equal row, which only a created_at tells from the deleted one.
	undoIfUndated
	// nothingIfNoticed is for a reuse that only a created_at or SQLite's log shows.
	nothingIfNoticed
)

// everydayEvents happen to one project, in this order.
var everydayEvents = []struct {
	name   string
	happen func(*application)
	user   string
	want   outcome
}{
	{"a restart with a new member", func(a *application) { a.whileStopped(editSeven, share("bob")) }, "bob", everything},
	{"a table that an ORM rebuilds", func(a *application) { a.whileStopped(a.rebuild(), share("cyd")) }, "cyd", everything},
	{"a changed rule", func(a *application) {
		a.visible += " OR open = 1"
		a.whileStopped("ALTER TABLE projects ADD open integer DEFAULT 0", "UPDATE projects SET name = 'retitled'")
	}, "ann", everything},
	{"a move", func(a *application) { a.whileStopped(moveSeven, "DELETE FROM members", share("dan"), migrate) }, "dan", everything},
	{"the trash", func(a *application) {
		a.whileRunning("UPDATE projects SET deleted_at = CURRENT_TIMESTAMP")
		a.whileStopped("UPDATE projects SET deleted_at = NULL")
	}, "dan", everything},
	{"an undo", func(a *application) { a.whileRunning(backUp, deleteSeven, restoreBackup) }, "dan", everything},
	{"an undo in an outage", func(a *application) { a.whileStopped(backUp, deleteSeven, restoreBackup) }, "dan", everything},
	{"a save", func(a *application) { a.whileRunning(backUp, deleteSeven+";"+restoreBackup) }, "dan", everything},
	{"a restored dump", func(a *application) {
		restored := a.copyOfDatabase()
		a.whileRunning("UPDATE projects SET org = 'third'")
		a.node.stop()
		a.db = restored
		a.start()
	}, "dan", everything},
	{"a reseed", func(a *application) { a.whileRunning(a.emptyTables(), create("other"), share("dan")) }, "dan", undoIfUndated},
	{"a stranger with an equal row", func(a *application) { a.whileRunning(deleteSeven, create("other"), share("eve")) }, "eve", nothing},
	{"a stranger in one transaction", func(a *application) { a.whileRunning(deleteSeven + ";" + create("fay") + ";" + share("fay")) }, "fay", nothing},
	{"a stranger after an outage", func(a *application) {
		a.whileStopped(deleteSeven)
		a.whileRunning(create("gus"), share("gus"))
	}, "gus", nothing},
	{"a stranger in an outage", func(a *application) { a.whileStopped(deleteSeven, create("hal"), share("hal")) }, "hal", nothingIfNoticed},
}

func TestEverydayEventsLeaveDataWithItsRightfulUsers(t *testing.T) {
	t.Parallel()
	for name, isDated := range map[string]bool{"with created_at": true, "without": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			app.OnDatabases(t, func(t *testing.T, db *app.Database) { newApplication(t, db, isDated).liveThroughEvents() })
		})
	}
}

func (a *application) liveThroughEvents() {
	const all = "log stream document"
	a.write("ann", 0)
	for i, event := range everydayEvents {
		event.happen(a)
		want := ""
		switch {
		case event.want == everything:
			want = all
		case event.want == undoIfUndated && !a.isDated, event.want == nothingIfNoticed && a.isWarnedOf():
			want = "log stream" // The edits of the document were deleted with their row.
		}
		if got := a.read(event.user, i); got != want {
			a.t.Errorf("after %s, %s finds the earlier data in %q, want %q", event.name, event.user, got, want)
		}
		if want == all && strings.Contains(a.node.noticeFor(event.user), `"generation"`) {
			a.t.Errorf("after %s, the copies of the document on devices are refused", event.name)
		}
		a.write(event.user, i+1)
	}
	if got, want := a.isWarnedOf(), a.db.Kind == app.Postgres && !a.isDated; got != want {
		a.t.Errorf("doctor warns of the table: %t, want %t", got, want)
	}
}

const (
	backUp = `CREATE TABLE old_projects AS SELECT * FROM projects WHERE id = 7;
		CREATE TABLE old_members AS SELECT * FROM members; CREATE TABLE old_edits AS SELECT * FROM edits`
	restoreBackup = `INSERT INTO projects SELECT * FROM old_projects; DROP TABLE old_projects;
		INSERT INTO members (project_id, user_id) SELECT project_id, user_id FROM old_members; DROP TABLE old_members;
		INSERT INTO edits (project_id, data) SELECT project_id, data FROM old_edits; DROP TABLE old_edits`
)

func share(user string) string {
	return "INSERT INTO members (project_id, user_id) VALUES (7, '" + user + "')"
}

func create(org string) string {
	return "INSERT INTO projects (id, name, org) VALUES (7, 'retitled', '" + org + "')"
}

// application is a server whose store outlasts restarts, over a schema as an ORM makes it.
type application struct {
	t       *testing.T
	db      *app.Database
	isDated bool
	visible string
	store   *remoteStore
	node    *node
}

func newApplication(t *testing.T, db *app.Database, isDated bool) *application {
	a := &application{t: t, db: db, isDated: isDated, store: newRemoteStore()}
	a.visible = "deleted_at IS NULL AND (org = $actor.org OR id IN (SELECT project_id FROM members WHERE user_id = $actor.id))"
	child := "id " + a.either("serial", "integer") + " PRIMARY KEY, project_id integer NOT NULL REFERENCES projects ON DELETE CASCADE"
	db.Exec("CREATE TABLE projects " + a.columns() + `;
		CREATE TABLE members (` + child + `, user_id text NOT NULL);
		CREATE TABLE edits (` + child + ", data " + a.either("bytea", "blob") + `);
		INSERT INTO projects (id, name, org) VALUES (7, 'seven', 'acme'), (8, 'eight', 'acme');` + share("ann"))
	if isDated { // Both rows are from one import.
		db.Exec("UPDATE projects SET created_at = '2021-02-03 04:05:06'")
	}
	a.start()
	return a
}

func (a *application) either(onPostgres, onSQLite string) string {
	if a.db.Kind == app.Postgres {
		return onPostgres
	}
	return onSQLite
}

func (a *application) columns() string {
	columns := "id integer PRIMARY KEY, name text, org text, deleted_at timestamptz"
	if a.isDated {
		columns += ", created_at timestamptz NOT NULL DEFAULT CURRENT_TIMESTAMP"
	}
	return "(" + columns + ")"
}

func (a *application) rebuild() string {
	return a.either("ALTER TABLE projects ALTER name TYPE varchar(80)", `PRAGMA foreign_keys = OFF;
		CREATE TABLE new_projects `+a.columns()+`; INSERT INTO new_projects SELECT * FROM projects;
		DROP TABLE projects; ALTER TABLE new_projects RENAME TO projects; PRAGMA foreign_keys = ON`)
}

func (a *application) emptyTables() string {
	return a.either("TRUNCATE projects CASCADE", "DELETE FROM projects")
}

func (a *application) copyOfDatabase() *app.Database {
	copied := app.NewDatabase(a.t, a.db.Kind)
	if a.db.Kind == app.SQLite {
		must(a.db.SQL.Exec("VACUUM INTO ?", copied.Source))
		return copied
	}
	dump := filepath.Join(a.t.TempDir(), "dump")
	check(a.t, exec.Command(testenv.PostgresBin(a.t, "pg_dump"), "-Fc", "-f", dump, a.db.Source).Run())
	check(a.t, exec.Command(testenv.PostgresBin(a.t, "pg_restore"), "-d", copied.Source, dump).Run())
	return copied
}

func (a *application) start() {
	guard := &tidewire.RowGuard{Entity: "project", Write: "TRUE"}
	a.node = startWith(a.t, a.db.Open(app.OpenOptions{}), tidewire.Options{Streams: a.store}, func(n *tidewire.Node) {
		check(a.t,
			n.Entity(tidewire.Entity{Name: "project", From: "projects", Visible: a.visible}),
			n.Object("project.{id}", tidewire.ObjectOptions{Guard: tidewire.Authenticated, Row: guard}),
			n.DurableStream("reply.{id}.{run}", tidewire.DurableStreamOptions{Guard: tidewire.Authenticated, Row: guard}),
			n.Document("page.{id}", tidewire.DocumentOptions{Guard: tidewire.Authenticated, Row: guard, Updates: "edits"}))
	})
	a.node.catchUp()
}

func (a *application) whileRunning(transactions ...string) { a.node.commitEach(a.db, transactions) }

func (a *application) whileStopped(statements ...string) {
	a.node.stop()
	for _, statement := range statements {
		must(a.db.SQL.Exec(statement))
	}
	a.start()
}

func (a *application) isWarnedOf() bool {
	db := a.node.feed
	return keyreuse.MayMissReuse(must(db.Table(a.t.Context(), row.ParseName(db.Engine(), "projects"))))
}

func textOfStep(step int) string { return fmt.Sprintf("text%02d", step) }

func streamOfStep(step int) string { return fmt.Sprint("/v1/durable-streams/reply.7.", step) }

// write adds a text to the log, a new stream and the document, and checks that a user finds it.
func (a *application) write(user string, step int) {
	text := textOfStep(step)
	if status, body := a.node.request("POST", objectPath, user, `{"text":"`+text+`"}`); status != http.StatusOK {
		a.t.Errorf("%s appends in step %d: %d %s", user, step, status, body)
	}
	a.node.mustRequest("PUT", streamOfStep(step), `"`+text+`"`)
	update := fmt.Appendf(nil, "\x01\x01%c\x00\x04\x01\x01t%c%s\x00", step+1, len(text), text)
	must(a.db.SQL.Exec("INSERT INTO edits (project_id, data) VALUES (7, $1)", update))
	if got := a.read(user, step); got != "log stream document" {
		a.t.Fatalf("%s finds the new text of step %d only in %q", user, step, got)
	}
}

// read returns the kinds of data in which a user finds the text of a step.
func (a *application) read(user string, step int) string {
	var kinds []string
	for _, data := range []struct{ kind, path, token string }{
		{"log", objectPath, user},
		{"stream", streamOfStep(step), user},
		{"document", `/v1/documents/page.7?actor={"id":"` + user + `"}`, backendKey},
	} {
		if _, body := a.node.request("GET", data.path, data.token, ""); strings.Contains(body, textOfStep(step)) {
			kinds = append(kinds, data.kind)
		}
	}
	return strings.Join(kinds, " ")
}
