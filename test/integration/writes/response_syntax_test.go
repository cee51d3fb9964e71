package writes_test

import (
	"crypto/rand"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/tidewire/tidewire"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

func TestResponsesJudgeOldAndNewRowsOnPostgreSQL18(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	w := partsOnPostgres(t, 18)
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
			w.wantNoteOnlyForAnn(fmt.Sprintf(statement, list))
		}
	}
}

func TestResponsesJudgeStandardJSONOnPostgreSQL18(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	w := partsOnPostgres(t, 16)
	for _, value := range []string{
		"JSON_OBJECT('a': note)",
		"JSON_OBJECT('a' VALUE lot, 'b' VALUE note ABSENT ON NULL WITH UNIQUE KEYS RETURNING jsonb)",
		"JSON_OBJECT('a': note RETURNING text FORMAT JSON)",
		"JSON_OBJECT('a': to_json(note) FORMAT JSON, 'b': 1)",
		"JSON_OBJECT(note: 1)",
		"json_object(ARRAY['a', note])",
		"JSON_ARRAY(note NULL ON NULL)",
		"JSON_ARRAY(SELECT note FROM parts RETURNING jsonb)",
		"JSON_ARRAY(SELECT p FROM parts p)",
		"JSON_SCALAR(note)",
		"(SELECT JSON_OBJECT('a' VALUE value) FROM (SELECT note AS value FROM parts) p)",
		"(SELECT JSON_ARRAYAGG(p) FROM parts p)",
		"(SELECT JSON_ARRAYAGG(p) FROM (SELECT note FROM parts) p)",
		"(SELECT JSON_ARRAYAGG(note ORDER BY lot NULL ON NULL RETURNING jsonb) FILTER (WHERE id > 0) FROM parts)",
		"(SELECT JSON_OBJECTAGG(id: note) FROM parts)",
		"(SELECT jsonb_agg_strict(p) FROM parts p)",
		"(SELECT json_object_agg_unique(id, note) FROM parts)",
	} {
		w.wantNoteOnlyForAnn("UPDATE parts SET lot = 5 RETURNING " + value + " AS j")
	}
}

func TestResponsesJudgeRowsUnderRareFormsOfNames(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	w := partsOnPostgres(t, 14)
	for _, sql := range []string{
		"UPDATE ONLY (parts) p SET lot = 5 RETURNING to_jsonb(p)",
		"DELETE FROM ONLY (public.parts) RETURNING to_jsonb(parts)",
		"UPDATE parts SET lot = 5 RETURNING (SELECT to_jsonb(u) FROM parts a JOIN parts b USING (note) AS u)",
		"UPDATE parts SET lot = 5 FROM parts a JOIN parts b USING (note) AS u RETURNING u.*",
		`UPDATE U&"p\0061rts" SET lot = 5 RETURNING to_jsonb(parts)`,
		`UPDATE parts u&"!+000070!!" UESCAPE '!' SET lot = 5 RETURNING to_jsonb("p!".note)`,
	} {
		w.wantNoteOnlyForAnn(sql)
	}
}

func partsOnPostgres(t *testing.T, minVersion int) *world {
	w := newWorld(t, onPostgres, nil)
	if len(w.rows(fmt.Sprint("SELECT 'older' WHERE current_setting('server_version_num')::int / 10000 < ", minVersion))) > 0 {
		t.Skip("scripts/test-matrix runs this test on PostgreSQL 18")
	}
	w.createStaff()
	w.serveStaff(ownPayroll)
	w.serveParts("parts", "id", inOwnTeam)
	return w
}

func (w *world) wantNoteOnlyForAnn(sql string) {
	name := w.declare(tidewire.Write{SQL: []string{sql}})
	for user, want := range map[string][]string{"ann": {"ann-1"}, "bob": nil} {
		w.exec("DELETE FROM parts; INSERT INTO parts (id, code, note) VALUES (1, '', 'ann-1')")
		got := w.post(user, name, "", "{}")
		if !strings.Contains(got, `"result":`) || !slices.Equal(notesIn(got), want) {
			w.t.Errorf("%s: %s got %s, want the notes %v", sql, user, strings.TrimSpace(got), want)
		}
	}
}

func TestResponsesFollowViewsThroughASchemaWithoutAccess(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	w := newWorld(t, onPostgres, nil)
	w.createStaff()
	role := "server_" + strings.ToLower(rand.Text())
	w.exec(fmt.Sprintf(`CREATE ROLE %[1]s LOGIN REPLICATION; GRANT ALL ON SCHEMA public TO %[1]s;
		GRANT ALL ON ALL TABLES IN SCHEMA public TO %[1]s; ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO %[1]s`, role))
	w.exec("CREATE PUBLICATION tidewire FOR ALL TABLES")
	w.db = w.sql.Open(app.OpenOptions{Through: func(source string) string {
		address := must(url.Parse(source))
		address.User = url.User(role)
		return address.String()
	}})
	w.serveStaff(ownPayroll)
	w.serveParts("parts", "id", inOwnTeam)
	w.exec(`CREATE SCHEMA "Inner"; CREATE VIEW "Inner".notes AS SELECT id, note FROM parts;
		CREATE TABLE "Inner".mottos AS SELECT 'for all' AS motto;
		CREATE VIEW exposed AS SELECT id, note, motto FROM "Inner".notes, "Inner".mottos`)
	w.exec("ALTER TABLE parts OWNER TO " + role + "; ALTER TABLE teams OWNER TO " + role)
	w.wantNoteOnlyForAnn(afterRenaming + "SELECT * FROM exposed")
	if _, bob := w.returningFromParts("(SELECT motto FROM exposed)"); !strings.Contains(bob, "for all") {
		t.Errorf("got %s, want the value of the table without an entity", bob)
	}
	w.exec(`CREATE TABLE stock (id integer PRIMARY KEY, team integer, note text) PARTITION BY RANGE (id);
		CREATE TABLE "Inner".recent (note text, dropped text, team integer, id integer NOT NULL);
		ALTER TABLE "Inner".recent DROP dropped; ALTER TABLE stock ATTACH PARTITION "Inner".recent DEFAULT;
		ALTER TABLE stock REPLICA IDENTITY FULL; ALTER TABLE "Inner".recent REPLICA IDENTITY FULL;
		INSERT INTO stock VALUES (1, 1, 'ann-1'); CREATE VIEW recent_stock AS SELECT * FROM "Inner".recent r (a, b, c)`)
	w.serveToOwnTeam("stock")
	w.wantNoteOnlyForAnn(afterRenaming + "SELECT a FROM recent_stock")
	w.wantNoteOnlyForAnn(afterRenaming + "SELECT jsonb_agg(r) FROM recent_stock r")
}

func TestResponsesJudgeTheFirstArgumentOfCoalesce(t *testing.T) {
	testenv.Rare(t)
	withTwoOwners(t, func(_ *testing.T, w *world) {
		w.wantOwnNotes("coalesce(note, code)")
		w.wantOwnNotes("nullif(note, code)")
		w.wantOwnNotes("(SELECT coalesce(p.note, code) FROM (SELECT note) p)")
		w.wantOwnNotes("coalesce(note, (SELECT note FROM parts p WHERE p.id <> parts.id))")
		if w.kind == onPostgres {
			w.wantOwnNotes("(SELECT coalesce(p.note, code) FROM (SELECT note) p, generate_series(1, 1))")
		}
		w.wantNoteOnlyForAnn("DELETE FROM parts RETURNING coalesce(note, code)")
		w.wantNoteOnlyForAnn("INSERT INTO parts (id, code, note) VALUES (2, 'ann-1', NULL) RETURNING coalesce(note, code)")
	})
}

func TestResponsesKeepAChoiceWhoseRowIsUnknown(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	w := partsOfAlternatingOwners(t)
	inherited := fmt.Sprintf(walkParts, "NULL::text, note", "coalesce(b, p.note), b")
	if ann, _ := w.returningFromParts(inherited); !strings.Contains(ann, "ann-1") {
		t.Errorf("got %s, want the note that the recursion passes on", ann)
	}
}
