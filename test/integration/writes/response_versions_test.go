package writes_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/tidewire/tidewire"
)

func TestResponsesJudgeOldAndNewRowsOnPostgreSQL18(t *testing.T) {
	t.Parallel()
	w := newWorld(t, onPostgres, nil)
	if len(w.rows("SELECT 'older' WHERE current_setting('server_version_num')::int < 180000")) > 0 {
		t.Skip("scripts/test-matrix runs this test on PostgreSQL 18")
	}
	w.createStaff()
	w.serveStaff(ownPayroll)
	w.serveParts("parts", "id", inOwnTeam)
	statements := []string{
		"UPDATE parts SET lot = 5 WHERE id = 1 RETURNING %s",
		"UPDATE parts SET team = 2, note = 'handed over' WHERE id = 1 RETURNING %s",
		"INSERT INTO parts (id, code) VALUES (1, '') ON CONFLICT (id) DO UPDATE SET lot = 5 RETURNING %s",
		"WITH gone AS (DELETE FROM parts WHERE id = 1 RETURNING %s) SELECT * FROM gone",
		"MERGE INTO parts USING (SELECT 1 AS k) s ON id = k WHEN MATCHED THEN UPDATE SET lot = 5 RETURNING %s",
	}
	// Each list has the former note once.
	lists := []string{
		"old.note, new.lot",
		"to_jsonb(old) AS j",
		"WITH (OLD AS o) o.*",
		"WITH (OLD AS o) new.id, to_jsonb(o) AS j",
		"WITH (OLD AS o) jsonb_build_object('was', o.note) AS j",
		`WITH (NEW AS o, OLD AS "O") "O".note, o.lot`,
		"WITH (OLD AS new) new.note",
		"WITH (OLD AS new, NEW AS old) new.note, old.lot",
	}
	for _, statement := range statements {
		for _, list := range lists {
			sql := fmt.Sprintf(statement, list)
			name := w.declare(tidewire.Write{SQL: []string{sql}})
			for user, want := range map[string][]string{"ann": {"ann-1"}, "bob": nil} {
				w.exec("DELETE FROM parts; INSERT INTO parts (id, code, note) VALUES (1, '', 'ann-1')")
				got := w.post(user, name, "", "{}")
				if !strings.Contains(got, `"result":`) || !slices.Equal(notesIn(got), want) {
					t.Errorf("%s: %s got %s, want the notes %v", sql, user, strings.TrimSpace(got), want)
				}
			}
		}
	}
}
