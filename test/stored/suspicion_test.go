package stored_test

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestUpgradeReleasesSuspicionsAndKeepsSeenReusesClosed(t *testing.T) {
	eachEngine(t, func(t *testing.T, engine string) {
		dir := fixture(t, "dc46299f/"+engine+"-suspicions", func(t *testing.T, dir string) {
			recordRuns(t, dir, engine, writeSuspicions)
		})
		d := restoreDeployment(t, dir, engine)
		for range 2 { // The second server reads the converted records.
			p := d.serve()
			wantSecrets(p, "eve", "1", "log", "stream", "document")
			for _, id := range []string{"2", "3", "4"} {
				wantSecrets(p, "eve", id)
			}
			p.Server.Stop()
		}
	})
}

// writeSuspicions gives Eve all projects. The first is only handed over, and the others are new
// rows with reused keys.
func writeSuspicions(d deployment) {
	p := d.serve()
	for _, id := range []string{"1", "2", "3", "4"} {
		p.PlayAll(strings.ReplaceAll(rowFormats.read(p.T, "secrets.script"), "<id>", id))
		wantSecrets(p, "ann", id, "log", "stream", "document")
	}
	p.Server.Stop()
	d.exec(`UPDATE projects SET name = 'Renamed' WHERE id = 1; UPDATE members SET user_id = 'eve' WHERE project_id = 1;
		UPDATE edits SET data = data WHERE project_id = 1; ALTER TABLE projects ADD color TEXT`)
	p = d.serve()
	if readsSecret(p, "eve", logPaths("1")["log"]) {
		d.t.Fatal("the release has not withheld the log of project 1")
	}
	readsSecret(p, "eve", logPaths("1")["stream"])
	syncsSecret(p, "eve", "page.1")

	const (
		remove   = "DELETE FROM members WHERE project_id = <id>; DELETE FROM projects WHERE id = <id>;"
		recreate = "INSERT INTO projects (id, name) VALUES (<id>, 'Plan');"
		share    = "INSERT INTO members VALUES (<id>, 'eve');"
	)
	commit := func(id string, transactions ...string) {
		for _, statements := range transactions {
			d.exec("BEGIN;" + strings.ReplaceAll(statements, "<id>", id) + "COMMIT")
			readsSecret(p, "bob", logPaths(id)["log"]) // It waits for the feed.
		}
	}
	for _, id := range []string{"2", "3", "4"} {
		wantSecrets(p, "ann", id, "log", "stream", "document")
	}
	commit("2", remove, recreate, share)
	wantSecrets(p, "eve", "2")

	// The store refuses the other two, which stay in PostgreSQL's journal or in SQLite's log.
	store := filepath.Join(d.dir, "objects.db")
	command(d.t, "sqlite3", "-cmd", ".timeout 60000", store, "CREATE TRIGGER refuse BEFORE INSERT ON stream_entries BEGIN SELECT raise(ABORT, 'full'); END")
	commit("3", remove, recreate, share)
	commit("4", remove+recreate+share)
	p.Server.Stop()
	command(d.t, "sqlite3", store, "DROP TRIGGER refuse")
}
