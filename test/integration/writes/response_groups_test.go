package writes_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tidewire/tidewire"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/live/query"
)

const afterRenaming = "WITH u AS (" + renameAnn + "id) "

// wantNoteFor checks who gets the default note of the parts from a statement.
func (w *world) wantNoteFor(reader, sql string) {
	w.t.Helper()
	name := w.declare(tidewire.Write{SQL: []string{sql}})
	for _, user := range []string{"ann", "bob"} {
		got := w.post(user, name, "", "{}")
		if !strings.Contains(got, `"result":`) || strings.Contains(got, "private") != (user == reader) {
			w.t.Errorf("%s: %s got %s, want the note for %s", sql, user, got, reader)
		}
	}
}

func worldWithParts(t *testing.T, key string, rows int) *world {
	w := newWorld(t, onPostgres, nil)
	w.createStaff()
	w.serveStaff(ownPayroll)
	w.serveParts("parts", key, inOwnTeam)
	w.fillParts("parts", rows)
	return w
}

func TestResponsesKeepDistinctValuesOutsideAScalarSubquery(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	w := worldWithParts(t, "id", 10_010)
	w.exec("UPDATE parts SET team = 2, note = 'other' WHERE id = 5")
	for _, form := range []string{
		"%s",
		", l AS (%s) SELECT * FROM l",
		"SELECT j FROM u, LATERAL (%s AND lot = u.id) l",
		"SELECT NULL AS j UNION %s",
	} {
		const list = "SELECT array_agg(DISTINCT note) AS j FROM parts WHERE "
		w.wantNoteFor("ann", afterRenaming+fmt.Sprintf(form, list+"team = 1"))
		w.wantNoteFor("nobody", afterRenaming+fmt.Sprintf(form, list+"team > 0"))
	}
}

func TestResponsesDoNotJudgeOneSampleByAnother(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	w := worldWithParts(t, "id", 2)
	const sample = afterRenaming + ", s AS (SELECT * FROM parts TABLESAMPLE BERNOULLI (%d)) "
	w.wantNoteFor("nobody", fmt.Sprintf(sample, 100)+"SELECT (SELECT array_agg(note) FROM s)")
	w.wantNoteFor("ann", fmt.Sprintf(sample, 100)+"SELECT array_agg(DISTINCT note) FROM s")
	name := w.declare(tidewire.Write{SQL: []string{fmt.Sprintf(sample, 30) + "SELECT array_agg(DISTINCT note) FROM s"}})
	for range 30 {
		if got := w.post("bob", name, "", "{}"); strings.Contains(got, "private") {
			t.Fatalf("bob got %s", got)
		}
	}
}

// The least id and the least code of Ann's two parts are together the key of Bob's.
func TestResponsesTakeTheWholeKeyOfOneRowOfAGroup(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	w := worldWithParts(t, "id, code", 1)
	w.exec("UPDATE parts SET team = 2, note = 'other'; INSERT INTO parts (id, code) VALUES (1, 'c2'), (2, 'c1')")
	const groups = "SELECT note, count(*) FROM parts GROUP BY note"
	w.wantNoteFor("ann", afterRenaming+groups)
	w.wantNoteFor("ann", afterRenaming+"SELECT * FROM ("+groups+") g")
}

func TestResponsesFollowTheElementsOfASubquerysList(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	w := payrollOnPostgres(t)
	const list = "(SELECT jsonb_agg(jsonb_build_object('s', salary)) FROM people p WHERE p.id = 1)"
	w.wantOnlyForAnn(renameAnn+"(SELECT jsonb_agg(x) FROM jsonb_array_elements("+list+") x) AS j", `[{"s":7001}]`)
}

func TestResponsesLoseOnlyTheRowWhoseRuleRaises(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	for _, key := range []string{"id", "id, code"} {
		w := newWorld(t, onPolicies, nil)
		w.createStaff()
		w.serveStaff(ownPayroll)
		w.exec(`CREATE TABLE parts (id integer, code text, note text DEFAULT 'private', PRIMARY KEY (` + key + `));
			CREATE FUNCTION is_open(id integer) RETURNS boolean STABLE LANGUAGE plpgsql
				AS $$ BEGIN IF id IN (3, 70) THEN RAISE 'closed'; END IF; RETURN true; END $$;
			GRANT SELECT ON parts TO app_user; ALTER TABLE parts ENABLE ROW LEVEL SECURITY;
			CREATE POLICY reads ON parts USING (is_open(id))`)
		check(w.node.Entity(tidewire.Entity{Name: "part", From: "parts", RowSecurity: true}))
		check(w.node.Query(tidewire.Query{Entity: "part", Guard: tidewire.Public, Definition: query.Definition{Name: "part", Where: "id = $id"}}))
		w.fillParts("parts", 100)
		for _, sql := range []string{"UPDATE parts SET code = code", "DELETE FROM parts"} {
			got := w.post("ann", w.declare(tidewire.Write{SQL: []string{sql + " RETURNING id, note"}}), "", "{}")
			if notes := strings.Count(got, "private"); notes != 98 || !strings.Contains(got, `{"id":70}`) {
				t.Errorf("%s with the key %s: got %d notes in %.200s, want all but those of 3 and 70", sql, key, notes, got)
			}
		}
	}
}

// Each branch is behind only one of the two merged rows, so "no row" must not be chosen for both.
func TestResponsesJudgeAMergedValueByARowThatHasIt(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	w := worldWithParts(t, "id", 2)
	const either = "(SELECT note FROM parts WHERE id = 1 AND t.id = 1 UNION ALL SELECT note FROM parts WHERE id = 2 AND t.id = 2)"
	for _, value := range []string{either, "ARRAY" + either} {
		w.wantNoteFor("ann", afterRenaming+"SELECT v FROM (SELECT "+value+" AS v FROM teams t) s GROUP BY v")
		w.wantNoteFor("ann", renameAnn+"(SELECT json_agg(DISTINCT "+value+") FROM teams t) AS j")
	}
}

// In both merged rows, the alternative that is not chosen is Bob's and has the least key.
func TestResponsesDoNotJudgeAMergedValueByItsUnusedAlternatives(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	w := worldWithParts(t, "id", 2)
	w.exec("UPDATE parts SET team = 2, note = 'other' WHERE id = 1")
	const (
		value = "CASE WHEN a.id = 2 THEN jsonb_build_object('n', a.note) ELSE jsonb_build_object('n', b.note) END"
		pairs = " FROM parts a JOIN parts b ON a.id <> b.id"
	)
	w.wantNoteFor("nobody", afterRenaming+"SELECT "+value+pairs+" GROUP BY 1")
	w.wantNoteFor("nobody", afterRenaming+"SELECT (SELECT json_agg(DISTINCT "+value+")"+pairs+")")
}

func TestResponsesKeepDistinctObjectsFromTwoLargeTables(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	for _, kind := range []string{onPostgres, onSQLite} {
		w := newWorld(t, kind, nil)
		w.createStaff()
		w.serveStaff(ownPayroll)
		w.serveParts("parts", "id", inOwnTeam)
		w.fillParts("parts", 10_010)
		w.exec("UPDATE parts SET team = 2, note = 'other' WHERE id = 1")
		list := "jsonb_agg(DISTINCT jsonb_build_object"
		if kind == onSQLite {
			list = "json_group_array(DISTINCT json_object"
		}
		sql := renameAnn + "(SELECT " + list + "('a', a.note, 'b', b.note)) FROM parts a, parts b WHERE %s) AS j"
		w.wantNoteFor("ann", fmt.Sprintf(sql, "a.id = 2 AND b.id > 1"))
		w.wantNoteFor("nobody", fmt.Sprintf(sql, "a.id <= 2 AND b.id = 3 - a.id"))
	}
}

// The inner boss is the one of q, although teams has such a column too.
func TestResponsesKeepADistinctListThatUsesAnOuterName(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	w := worldWithParts(t, "id", 2)
	for _, from := range []string{
		"(SELECT note FROM parts WHERE id = boss) s, teams",
		"parts s JOIN parts b ON s.id = boss, teams",
		"(SELECT note FROM parts WHERE id::text = q.boss::text) s, teams q",
	} {
		w.wantNoteFor("ann", afterRenaming+"SELECT x.* FROM (SELECT 1 AS boss) q, LATERAL (SELECT array_agg(DISTINCT s.note) FROM "+from+") x")
	}
}
