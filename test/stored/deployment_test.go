package stored_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/player"
)

// deployment is the directory and the database of a server.
type deployment struct {
	t        *testing.T
	formats  storedFolder
	dir      string
	database string
	exec     func(sql string)
}

func eachEngine(t *testing.T, test func(t *testing.T, engine string)) {
	testenv.Slow(t)
	t.Parallel()
	for _, engine := range []string{"sqlite", "postgres"} {
		t.Run(engine, func(t *testing.T) { test(t, engine) })
	}
}

func sqliteDeployment(t *testing.T, dir string) deployment {
	file := filepath.Join(dir, "app.db")
	exec := func(sql string) { player.ExecSQLite(t, file, sql) }
	return deployment{t, rowFormats, dir, "sqlite:app.db", exec}
}

func postgresDeployment(t *testing.T, dir, url string) deployment {
	return deployment{t, rowFormats, dir, url, func(sql string) { player.ExecPostgres(t, url, sql) }}
}

// recordDeployment leaves in dir what the released binary has stored after write.
func recordDeployment(t *testing.T, dir, engine string, write func(p *player.Player)) {
	recordRuns(t, dir, engine, func(d deployment) {
		p := d.serve()
		write(p)
		p.Server.Stop()
	})
}

// recordRuns is [recordDeployment] for a function that starts and stops the binary itself.
func recordRuns(t *testing.T, dir, engine string, run func(deployment)) {
	if !player.HasGivenBinary() {
		t.Fatal("recording needs the binary of the release: pass -binary")
	}
	d := sqliteDeployment(t, dir)
	if engine == "postgres" {
		d = postgresDeployment(t, dir, testenv.Postgres(t))
	}
	d.exec(rowFormats.read(t, "schema.sql") + rowFormats.read(t, "schema."+engine+".sql"))
	run(d)
	if engine == "postgres" {
		dumpPostgres(t, d.database, dir)
	}
}

// restoreDeployment opens what [recordDeployment] has left in dir.
func restoreDeployment(t *testing.T, dir, engine string) deployment {
	if engine == "postgres" {
		d := postgresDeployment(t, dir, restorePostgres(t, dir))
		// This is the upgrade step for keys that can repeat. The stored records lack the column.
		d.exec("ALTER TABLE projects ADD created_at timestamptz NOT NULL DEFAULT now()")
		return d
	}
	return sqliteDeployment(t, dir)
}

func (d deployment) serve() *player.Player {
	s := player.Serve(d.t, d.dir, d.database, d.formats.read(d.t, "tidewire.yaml"))
	s.Exec = d.exec
	return player.New(d.t, s)
}

func TestRecordsOfRowsOpen(t *testing.T) { eachEngine(t, checkRecordsOfRows) }

// deletions.script says what has happened to each project.
func checkRecordsOfRows(t *testing.T, engine string) {
	dir := fixture(t, "dc46299f/"+engine+"-row-records", func(t *testing.T, dir string) {
		recordDeployment(t, dir, engine, writeRecordsOfRows)
	})
	d := restoreDeployment(t, dir, engine)
	if engine == "sqlite" {
		// The change log is trimmed as after a day, so that only the records show the deletions.
		d.exec(`DELETE FROM _tidewire_changes WHERE id < (SELECT max(id) FROM _tidewire_changes)`)
	}
	d.exec(`INSERT INTO projects VALUES (2, 'Other'); INSERT INTO members VALUES (2, 'eve')`)
	p := d.serve()
	wantSecrets(p, "ann", "1", "log", "stream", "document")
	for _, id := range []string{"2", "3", "4"} {
		wantSecrets(p, "eve", id)
		for kind, path := range logPaths(id) {
			if !readsSecret(p, "backend", path) {
				t.Errorf("the backend has lost the %s of project %s", kind, id)
			}
		}
	}
}

func writeRecordsOfRows(p *player.Player) {
	for _, id := range []string{"1", "2", "3", "4"} {
		p.PlayAll(strings.ReplaceAll(rowFormats.read(p.T, "secrets.script"), "<id>", id))
		wantSecrets(p, "ann", id, "log", "stream", "document")
	}
	p.PlayAll(rowFormats.read(p.T, "deletions.script"))
	wantSecrets(p, "eve", "3")
	wantSecrets(p, "eve", "4")
}

func logPaths(id string) map[string]string {
	return map[string]string{
		"log":    "/v1/objects/project." + id + "/log",
		"stream": "/v1/durable-streams/reply." + id + ".a?offset=-1",
	}
}

// wantSecrets checks in which kinds of a project's data a user finds what secrets.script wrote. The
// other kinds may be refused or empty.
func wantSecrets(p *player.Player, who, id string, kinds ...string) {
	p.T.Helper()
	found := map[string]bool{"document": syncsSecret(p, who, "page."+id)}
	for kind, path := range logPaths(id) {
		found[kind] = readsSecret(p, who, path)
	}
	for kind, got := range found {
		if want := slices.Contains(kinds, kind); got != want {
			p.T.Errorf("%s reads the stored %s of project %s: %t, want %t", who, kind, id, got, want)
		}
	}
}

func readsSecret(p *player.Player, who, path string) bool {
	response := p.Request("GET", who, path, "")
	described := player.Encode(p.Describe(response))
	if !slices.Contains([]int{200, 403, 404}, response.StatusCode) {
		p.T.Errorf("GET %s as %s: %s", path, who, described)
	}
	return strings.Contains(described, "secret")
}

func syncsSecret(p *player.Player, who, document string) bool {
	p.Play("open editor anonymous /v1/hocuspocus")
	defer func() { _ = p.Socket("editor").CloseNow() }()
	p.Authenticate("editor", document+" "+who)
	const denied = "%02%01"
	if strings.Contains(player.Encode(p.Play("read editor 1")), document+denied) {
		return false
	}
	const askForAll = "\x00\x00\x01\x00"
	p.SendBinary("editor", fmt.Sprintf("%q", append(player.AppendText(nil, document), askForAll...)))
	return strings.Contains(player.Encode(p.Play("read editor 2")), "secret")
}

func TestWaitingCommittedEventsAreDelivered(t *testing.T) { eachEngine(t, checkCommittedEvents) }

func checkCommittedEvents(t *testing.T, engine string) {
	dir := fixture(t, "dc46299f/"+engine+"-committed-events", func(t *testing.T, dir string) {
		recordDeployment(t, dir, engine, func(p *player.Player) {
			p.Server.Backend.Failing.Store(true)
			p.PlayAll(rowFormats.read(t, "committed.script"))
		})
		copied := t.TempDir()
		check(t, os.CopyFS(copied, os.DirFS(dir)))
		requests := deliverCommittedEvents(t, copied, engine)
		// Only the first event is stored with its number. The others get theirs from the clock.
		for _, request := range requests[1:] {
			events := request.(map[string]any)["body"].(map[string]any)["events"].([]any)
			events[0].(map[string]any)["seq"] = player.AnyTime
		}
		saveWant(t, dir, requests)
	})
	released := player.Decode(player.ReadText(t, filepath.Join(dir, "want.json")))
	for _, d := range (player.Bindings{}).Compare("", released, deliverCommittedEvents(t, dir, engine), false) {
		t.Errorf("%s was %s, and is %s", d.Path, d.Recorded, d.Current)
	}
}

// deliverCommittedEvents returns the requests for the four events of committed.script.
func deliverCommittedEvents(t *testing.T, dir, engine string) []any {
	d := restoreDeployment(t, dir, engine)
	table := map[string]string{"sqlite": "_tidewire_events", "postgres": "tidewire_meta.tidewire_events"}[engine]
	// The events must be due, in their order, even if the clock is behind that of the recording.
	d.exec("UPDATE " + table + " SET due = due / 2")
	return d.serve().Play("webhooks -3 4")
}
