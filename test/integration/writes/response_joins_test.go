package writes_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tidewire/tidewire"
	"github.com/tidewire/tidewire/internal/testenv"
)

// Bob's part is on the left, and matches nothing. The shared column then has Ann's note.
func TestResponsesJudgeASharedColumnByBothSidesOfItsJoin(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	const left, right = "(SELECT note FROM parts WHERE id = 1) a", "(SELECT note FROM parts WHERE id = 2) b"
	for _, kind := range []string{onPostgres, onSQLite} {
		w := newWorld(t, kind, nil)
		w.createStaff()
		w.serveStaff(ownPayroll)
		w.serveParts("parts", "id", inOwnTeam)
		w.fillParts("parts", 2)
		w.exec("UPDATE parts SET team = 2, note = 'other' WHERE id = 1")
		w.wantNoteFor("ann", renameAnn+"(SELECT note FROM "+left+" RIGHT JOIN "+right+" USING (note)) AS j")
		joins := []string{
			"%s RIGHT JOIN %s USING (note)", "%s FULL OUTER JOIN %s USING (note)", "%s NATURAL RIGHT JOIN %s",
			"(%s RIGHT JOIN %s USING (note))",
			"(SELECT 'x' AS note) t LEFT JOIN %s USING (note) RIGHT JOIN %s USING (note)",
			"%s RIGHT JOIN (%s JOIN (SELECT 1 AS one) t ON true) USING (note)",
		}
		if kind == onSQLite {
			joins = append(joins, "%s, (SELECT 1) t RIGHT JOIN %s USING (note)", "%s, (SELECT 1) t RIGHT NATURAL JOIN %s", "%s LEFT RIGHT JOIN %s USING (note)")
		}
		for _, join := range joins {
			for _, list := range []string{"note", "a.note", "b.note", "*", "a.*", "b.*"} {
				w.wantNoNoteForBob("SELECT " + list + " FROM " + fmt.Sprintf(join, left, right))
			}
		}
		if kind == onSQLite {
			w.wantNoNoteForBob("SELECT a.* FROM parts a RIGHT JOIN (SELECT 9 AS lot, note FROM parts) b USING (lot, note)")
			w.wantNoNoteForBob("SELECT name AS note FROM pragma_database_list() FULL JOIN (SELECT note AS name FROM parts) USING (name)")
		}
	}
}

func (w *world) wantNoNoteForBob(notes string) {
	w.t.Helper()
	name := w.declare(tidewire.Write{SQL: []string{renameAnn + "(SELECT note FROM (" + notes + ") s WHERE note LIKE 'p%') AS j"}})
	if got := w.post("bob", name, "", "{}"); !strings.Contains(got, `"result":`) || strings.Contains(got, "private") {
		w.t.Errorf("%s: %s: bob got %s", w.kind, notes, got)
	}
}

// Both branches have Ann's note, so each could leave it to the other.
func TestResponsesJudgeAValueThatTwoBranchesHave(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	for _, kind := range []string{onPostgres, onSQLite} {
		w := newWorld(t, kind, nil)
		w.createStaff()
		w.serveStaff(ownPayroll)
		w.serveParts("parts", "id", inOwnTeam)
		w.fillParts("parts", 2)
		for _, union := range []string{"UNION", "UNION ALL"} {
			for _, order := range []string{"", "ORDER BY 1", "ORDER BY note DESC", "GROUP BY note"} {
				w.wantNoteFor("ann", renameAnn+"(SELECT note FROM (SELECT note FROM parts "+union+" SELECT note FROM parts) s "+order+" LIMIT 1) AS j")
			}
		}
	}
}

func TestResponsesDoNotSendAViewThatUnitesTwoTablesUnfiltered(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	for _, kind := range []string{onPostgres, onSQLite} {
		w := newWorld(t, kind, nil)
		w.createStaff()
		w.serveStaff(ownPayroll)
		for _, table := range []string{"parts", "spares"} {
			w.serveParts(table, "id", inOwnTeam)
			w.fillParts(table, 1)
		}
		w.exec("CREATE VIEW stock AS SELECT id, note FROM parts UNION ALL SELECT id, note FROM spares")
		w.wantNoNoteForBob("SELECT CAST(note AS text) AS note FROM stock LIMIT 1")
	}
}

// Some query builders return a row and its relations as nested arrays.
func TestResponsesKeepNestedArraysForTheirOwner(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	for kind, array := range map[string]string{onPostgres: "json_build_array", onSQLite: "json_array"} {
		w := newWorld(t, kind, nil)
		w.createStaff()
		w.serveStaff(ownPayroll)
		w.serveParts("parts", "id", inOwnTeam)
		w.fillParts("parts", 2)
		related := "0"
		for range 3 {
			related = fmt.Sprintf("(SELECT %s(note, %[2]s, %[2]s) FROM parts WHERE id = 1 LIMIT 1)", array, related)
			w.wantNoteFor("ann", renameAnn+related+" AS j")
		}
	}
}
