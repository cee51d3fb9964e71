package stored_test

import (
	"encoding/json"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/internal/testenv/player"
)

// rowIdentity is what a device learns about the row of a document. If it changed in an upgrade,
// devices would set their copies aside, or send those of a deleted row.
type rowIdentity struct {
	Generation int64
	Marks      struct{ Created, Audience, Pattern string }
}

// The archive has _tidewire_generations and _tidewire_secret. Project 1 lives, project 2 is
// deleted, and the key of project 3 has gone to a new row of Eve's.
func TestMySQLRecordsOfDocumentsOpen(t *testing.T) {
	db := app.NewDatabase(t, app.MySQL)
	dir := fixture(t, "7e7a8754/mysql-document-records", writeMySQLRecords)
	// The archive has no store of streams, whose copy of the secret could stand in for the table.
	d := mysqlDeployment(t, db, t.TempDir())
	d.exec(player.ReadText(t, filepath.Join(dir, "dump.sql")))
	d.exec("INSERT INTO projects (id, name) VALUES (2, 'Other'); INSERT INTO members VALUES (2, 'eve')")
	p := d.serve()
	want := loadWant[map[string]rowIdentity](t, dir)
	for document, got := range readIdentities(p) {
		if got != want[document] {
			t.Errorf("the row of %s was %+v, and is %+v", document, want[document], got)
		}
	}
	wantSecrets(p, "ann", "1", "document")
	if identityOf(p, "eve", "page.2").Generation == 0 {
		t.Error("the deletion of project 2 is forgotten, so devices would send their copies to its successor")
	}
}

func writeMySQLRecords(t *testing.T, dir string) {
	if !player.HasGivenBinary() {
		t.Fatal("recording needs the binary of the release: pass -binary")
	}
	db := app.NewDatabase(t, app.MySQL)
	d := mysqlDeployment(t, db, t.TempDir())
	d.exec(mysqlFormats.read(t, "schema.sql"))
	d.exec(`ALTER TABLE projects ADD created_at DATETIME(6) NOT NULL DEFAULT CURRENT_TIMESTAMP(6);
		INSERT INTO projects (id, name) VALUES (2, 'Plan'), (3, 'Plan');
		INSERT INTO members VALUES (2, 'ann'), (3, 'ann')`)
	p := d.serve()
	for _, id := range []string{"1", "2", "3"} {
		p.PlayAll(strings.ReplaceAll(rowFormats.read(t, "secrets.script"), "<id>", id))
		wantSecrets(p, "ann", id, "log", "stream", "document")
	}
	d.exec("DELETE FROM members WHERE project_id > 1; DELETE FROM projects WHERE id > 1")
	readsSecret(p, "bob", logPaths("2")["log"]) // It waits for the feed.
	d.exec("INSERT INTO projects (id, name) VALUES (3, 'Other'); INSERT INTO members VALUES (3, 'eve')")
	wantSecrets(p, "eve", "3")
	identities := readIdentities(p)
	if identities["page.1"].Marks.Created == "" || identities["page.3"].Generation == 0 {
		t.Fatalf("the release has given no marks, or has missed the reuse: %+v", identities)
	}
	p.Server.Stop()
	saveWant(t, dir, identities)
	check(t, os.WriteFile(filepath.Join(dir, "dump.sql"), []byte(dumpMySQL(t, db.SQL)), 0o644))
}

func readIdentities(p *player.Player) map[string]rowIdentity {
	return map[string]rowIdentity{
		"page.1": identityOf(p, "ann", "page.1"),
		"page.3": identityOf(p, "eve", "page.3"),
	}
}

// identityOf reads the notice that follows the authentication for a document.
func identityOf(p *player.Player, who, document string) (identity rowIdentity) {
	p.Play("open editor anonymous /v1/hocuspocus?notices=1")
	defer func() { _ = p.Socket("editor").CloseNow() }()
	p.Authenticate("editor", document+" "+who)
	messages := p.Play("read editor 2")
	for _, described := range messages {
		text, _ := described.(map[string]any)["binary"].(string)
		message, err := url.PathUnescape(text)
		check(p.T, err)
		if start := strings.Index(message, `{"type":"opened"`); start >= 0 {
			check(p.T, json.Unmarshal([]byte(message[start:]), &identity))
			return identity
		}
	}
	p.T.Fatalf("%s got no notice for %s: %v", who, document, messages)
	return identity
}
