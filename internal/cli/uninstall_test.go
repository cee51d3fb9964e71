package cli

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/ncruces/go-sqlite3"
)

func TestUninstallLeavesTheApplicationsTables(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "app.db")
	raw := func(sql string) (names []string) {
		t.Helper()
		db, err := sqlite3.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = db.Close() }()
		stmt, _, err := db.Prepare(sql)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = stmt.Close() }()
		for stmt.Step() {
			names = append(names, stmt.ColumnText(0))
		}
		return names
	}
	raw("CREATE TABLE cards (id INTEGER PRIMARY KEY, title TEXT)")
	yaml := "database: sqlite:" + path + "\nqueries: [{name: all, from: cards, guard: public}]\n" + openConfig
	s := serve(t, yaml, nil)
	if _, _, err := tw(t, nil, "query", "all", "--once", "--url", s.url); err != nil {
		t.Fatal(err)
	}
	if err := s.stop(); err != nil {
		t.Fatal(err)
	}
	if out, _, err := tw(t, nil, "uninstall", path); err != nil || !strings.Contains(out, "triggers from "+path) || !strings.Contains(out, "stop the server") {
		t.Errorf("%s, %v", out, err)
	}
	if got := raw("SELECT name FROM sqlite_schema"); len(got) != 1 || got[0] != "cards" {
		t.Errorf("the file has %v, want cards alone", got)
	}
	missing := filepath.Join(t.TempDir(), "none.db")
	if _, _, err := tw(t, nil, "uninstall", missing); exitCode(err) != exitUsage {
		t.Errorf("no file: %v", err)
	}
}
