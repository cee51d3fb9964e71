package demo

import (
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/storage/sqlite"
)

var quiet = slog.New(slog.DiscardHandler)

func newBackend(t *testing.T, dir string) *backend {
	t.Helper()
	db, _, err := openBoard(t.Context(), dir, quiet)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	b := &backend{db: db, secret: make([]byte, 32)}
	b.node, err = newNode(b.secret, "demo-0123456789abcdef", db, Options{Logger: quiet})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func (b *backend) wantValue(t *testing.T, query, want string) {
	t.Helper()
	err := b.db.Write(t.Context(), func(tx *sqlite.Tx) error {
		rows, err := tx.Query("SELECT CAST((" + query + ") AS TEXT)")
		if err == nil && rows[0][0].Text() != want {
			t.Errorf("%s = %s, want %s", query, rows[0][0].Text(), want)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestButtonsActOnlyForTheirVisitorAndOrigin(t *testing.T) {
	t.Parallel()
	const first, second = "the-first-visitor", "the-second-visitor"
	b := newBackend(t, t.TempDir())
	do := requests(t, b.handler())
	for _, c := range []struct {
		method, action, secret, origin string
		want                           int
	}{
		{"POST", "sign-in", first, "", http.StatusOK},
		{"POST", "remove-bob", second, "http://example.com", http.StatusOK},
		{"POST", "remove-bob", first, "http://example.com:3000", http.StatusForbidden},
		{"POST", "remove-bob", "", "", http.StatusBadRequest},
		{"GET", "remove-bob", first, "", http.StatusMethodNotAllowed},
		{"POST", "drop", first, "", http.StatusNotFound},
	} {
		if w := do(c.method, "/demo/project/"+c.action, "", "Demo-Secret", c.secret, "Origin", c.origin); w.Code != c.want {
			t.Errorf("%+v: got %d %s", c, w.Code, w.Body)
		}
	}
	b.wantValue(t, "SELECT group_concat(user_id ORDER BY user_id) FROM members", "ann-1,ann-2,bob-1")
}

func TestFurtherVisitorReplacesTheOldestProject(t *testing.T) {
	t.Parallel()
	b := newBackend(t, t.TempDir())
	for visitor := range maxProjects + 1 {
		if _, err := b.projectOf(t.Context(), fmt.Sprint(visitor)); err != nil {
			t.Fatal(err)
		}
	}
	b.wantValue(t, "SELECT count(*) FROM projects", fmt.Sprint(maxProjects))
	for _, table := range []string{"members", "tasks", "note_updates"} {
		b.wantValue(t, "SELECT min(project_id) FROM "+table, "2")
	}
}

func TestExistingFolderGetsTheTablesUnlessTheirNamesAreTaken(t *testing.T) {
	t.Parallel()
	const dropTables = "DROP TABLE members; DROP TABLE tasks; DROP TABLE note_updates; DROP TABLE projects;"
	dir := t.TempDir()
	b := newBackend(t, dir)
	if err := b.exec(t.Context(), dropTables+"DELETE FROM cards WHERE id > 1"); err != nil {
		t.Fatal(err)
	}
	newBackend(t, dir).wantValue(t, "SELECT count(*) FROM cards LEFT JOIN projects", "1")
	if err := b.exec(t.Context(), dropTables+"CREATE TABLE members (name TEXT)"); err != nil {
		t.Fatal(err)
	}
	if _, _, err := openBoard(t.Context(), dir, quiet); err == nil || !strings.Contains(err.Error(), "--dir") {
		t.Errorf("got the error %v, want one that names --dir", err)
	}
}
