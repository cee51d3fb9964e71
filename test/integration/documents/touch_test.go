package documents_test

import (
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv/app"
)

func TestTouchStoresANumberOnlyInAKnownUnit(t *testing.T) {
	t.Parallel()
	const newerRows = `WITH RECURSIVE n (i) AS (SELECT 10 UNION ALL SELECT i + 1 FROM n WHERE i < 200)
		INSERT INTO tasks (id, edited_at) SELECT i, NULL FROM n`
	for name, c := range map[string]struct{ column, oldTime, wantDigits string }{
		"seconds in an old row":      {"integer", "1700000000", "10"},
		"milliseconds in an old row": {"integer", "1700000000000", "13"},
		"seconds by default":         {"integer DEFAULT (unixepoch())", "NULL", "10"},
		"nothing shows it":           {"integer", "NULL", "0"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, app.NewDatabase(t, app.SQLite))
			s.run("CREATE TABLE tasks (id integer PRIMARY KEY, edited_at " + c.column + ")")
			s.run("INSERT INTO tasks VALUES (1, NULL), (2, " + c.oldTime + ")")
			s.run(newerRows)
			s.createUpdates("edits", "task integer NOT NULL REFERENCES tasks ON DELETE CASCADE")
			task := documentOf("task", "TRUE")
			task.Touch = "edited_at"
			n := s.start(declarations{"task.{id}": task})
			reader := n.open("bob", "task.1")
			n.open("ann", "task.1").insert(1, "added")
			reader.await("added")
			s.awaitRows("SELECT count(*) FROM edits", "1")
			n.stop() // It sets the column at once.

			got := s.run("SELECT coalesce(length(edited_at), 0) FROM tasks WHERE id = 1")[0]
			if got != c.wantDigits {
				t.Errorf("the time has %s digits, want %s", got, c.wantDigits)
			}
			if hasFix := strings.Contains(s.log.String(), "unixepoch()"); hasFix != (c.wantDigits == "0") {
				t.Errorf("the log is %s", s.log.String())
			}
		})
	}
}
