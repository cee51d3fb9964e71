package writes_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/tidewire/tidewire"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/live/query"
)

func TestResponsesFilterViewsWhoseKeysAreUnusable(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	w := partsOfAlternatingOwners(t)
	w.exec("CREATE VIEW texts AS SELECT jsonb_agg(p::text) AS list FROM parts p")
	const walk = "WITH RECURSIVE r AS (SELECT id, note FROM parts UNION ALL SELECT * FROM r WHERE false) "
	for i, definition := range []string{
		"SELECT jsonb_build_object('id', id, 'note', note) FROM parts GROUP BY CUBE (id, note)",
		walk + "CYCLE note SET seen USING path SELECT id, path::text FROM r",
		"WITH RECURSIVE r AS (SELECT list FROM texts UNION SELECT list FROM r) SELECT list FROM r",
		walk + "SEARCH DEPTH FIRST BY note SET path SELECT id, path::text FROM r",
		"SELECT jsonb_agg(s) FROM (SELECT id, note FROM parts GROUP BY CUBE (id, note)) s",
		"SELECT id::text, note FROM parts GROUP BY CUBE (id, note)",
		`WITH RECURSIVE r (i, a, b) AS (SELECT 0, jsonb_build_object('id', id, 'more', jsonb_build_object('note', note)), '{}'::jsonb
			FROM parts UNION SELECT 1, '{}', a FROM r WHERE i = 0) SELECT b FROM r`,
	} {
		w.exec(fmt.Sprintf("CREATE VIEW v%d AS %s", i, definition))
		w.wantNoForeignNote(fmt.Sprintf("(SELECT jsonb_agg(v) FROM v%d v)", i))
		w.compareNotes(fmt.Sprintf("%sSELECT * FROM v%d", afterRenaming, i), nil)
	}
}

func TestResponsesFilterRecursionsOverViewsWithAPartOfTheKey(t *testing.T) {
	testenv.Rare(t)
	withTwoOwners(t, func(_ *testing.T, w *world) {
		w.serveParts("lots", "lot, id", inOwnTeam)
		w.exec("INSERT INTO lots SELECT * FROM parts; CREATE VIEW v AS SELECT id, note FROM lots")
		for _, value := range []string{"note", "<collect>(note)", "<object>('id', id, 'note', note)"} {
			w.wantNoForeignNote(w.inDialect("(WITH RECURSIVE r (i, a) AS (SELECT 0, " + value +
				" FROM v UNION ALL SELECT 1, a FROM r WHERE i = 0) SELECT <collect>(a) FROM r)"))
		}
	})
}

func TestResponsesFindTheRowsOfViewsThatCastTheirKeys(t *testing.T) {
	testenv.Rare(t)
	withTwoOwners(t, func(_ *testing.T, w *world) {
		for i, to := range []string{"text", "varchar", "bigint", "smallint", "numeric"} {
			w.exec(fmt.Sprintf("CREATE VIEW v%d AS SELECT CAST(id AS %s) AS id, team, note FROM parts", i, to))
			w.wantOwnNotes(fmt.Sprintf("(SELECT coalesce(note, '') FROM v%d WHERE team = parts.team)", i))
			w.wantOwnNotes(fmt.Sprintf(w.inDialect("(SELECT <collect>(<object>('id', id, 'note', note)) FROM v%d)"), i))
		}
		if w.kind == onSQLite {
			return
		}
		for i := range 5 {
			w.wantNoteOnlyForAnn(fmt.Sprintf("UPDATE v%d SET team = 1 RETURNING note", i))
			w.wantNoteOnlyForAnn(fmt.Sprintf("DELETE FROM v%d RETURNING note", i))
			w.wantNoteOnlyForAnn(fmt.Sprintf("DELETE FROM v%d RETURNING *", i))
			for _, list := range []string{"*", "note", "DISTINCT note", "jsonb_agg(v)", "array_agg(note)"} {
				w.wantNoteOnlyForAnn(fmt.Sprintf("%sSELECT %s FROM v%d v", afterRenaming, list, i))
			}
		}
	})
}

func TestResponsesFindRowsByOtherKeysThatAViewCasts(t *testing.T) {
	testenv.Rare(t)
	const uuid = "a0000000-0000-4000-8000-00000000000"
	withTwoOwners(t, func(_ *testing.T, w *world) {
		casts := [][3]string{{"uuid", uuid, "text"}, {"uuid", uuid, "varchar(36)"}, {"varchar(9)", "a", "text"}, {"integer", "", "int8"}}
		if w.kind == onPostgres {
			casts = append(casts, [3]string{"date", "2025-01-0", "text"}, [3]string{"numeric", "1.", "text"})
		}
		for i, cast := range casts {
			table, stored, prefix, to := fmt.Sprint("stock", i), cast[0], cast[1], cast[2]
			w.exec(fmt.Sprintf(`CREATE TABLE %[1]s (id %[2]s NOT NULL PRIMARY KEY, team integer, note text);
				INSERT INTO %[1]s VALUES ('%[3]s1', 1, 'ann-1'), ('%[3]s2', 2, 'bob-2');
				CREATE VIEW v%[1]s AS SELECT CAST(id AS %[4]s) AS id, team, note FROM %[1]s`, table, stored, prefix, to))
			w.serveToOwnTeam(table)
			w.wantOwnNotes("(SELECT coalesce(note, '') FROM v" + table + " WHERE team = parts.team)")
			w.wantOwnNotes(w.inDialect("(SELECT <collect>(<object>('id', id, 'note', note)) FROM v" + table + ")"))
		}
	})
}

func (w *world) serveToOwnTeam(table string) {
	check(w.node.Entity(tidewire.Entity{Name: table, From: table, Visible: inOwnTeam}))
	check(w.node.Query(tidewire.Query{Entity: table, Guard: tidewire.Public, Definition: query.Definition{Name: table}}))
}

func TestResponsesNeverFailForAKeyThatAViewCasts(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	w := partsOfAlternatingOwners(t)
	w.exec(`INSERT INTO parts (id, code, note) VALUES (100000, '', 'ann-6');
		CREATE VIEW options AS SELECT id::text, note FROM parts UNION ALL SELECT 'none', 'No part';
		CREATE VIEW prefixed AS SELECT id::text, note FROM parts UNION ALL SELECT 'n-' || id, code FROM parts;
		CREATE VIEW overflowing AS SELECT id::smallint, note FROM parts`)
	w.compareNotes(afterRenaming+"SELECT note FROM overflowing", nil)
	w.wantNoteOnlyForAnn(afterRenaming + "SELECT * FROM options")
	if ann, _ := w.returningFromParts("(SELECT jsonb_agg(note) FROM prefixed)"); !strings.Contains(ann, "ann-1") {
		t.Errorf("got %s, want her note", ann)
	}
}

func TestResponsesJudgeNestedObjectsByTheKeyAroundThem(t *testing.T) {
	testenv.Rare(t)
	withTwoOwners(t, func(_ *testing.T, w *world) {
		const nested = "SELECT <collect>(<object>('id', id, 'a', <object>('b', <object>('note', note)))) AS list FROM parts"
		list := w.inDialect(nested)
		w.exec("CREATE VIEW nested AS " + list)
		w.wantOwnNotes("(" + list + ")")
		w.wantOwnNotes("(SELECT list FROM nested)")
		w.wantNoForeignNote(w.inDialect(`(SELECT <collect>(CASE WHEN id = 1 THEN <object>('id', id, 'a', <object>('note', note))
			ELSE <object>('id', 1, 'a', <object>('note', note)) END) FROM parts)`))
	})
}

// The expressions try to put the key of one row around the note of another.
func TestResponsesOfRandomNestedObjectsHaveNoForeignNote(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	w := partsOfAlternatingOwners(t)
	g := grammar{
		"row":  {"p", "p", "p", "q"},
		"key":  {"<row>.id", "<row>.id", "1", "NULL"},
		"leaf": {"jsonb_build_object('id', <key>, 'a', jsonb_build_object('note', <row>.note))", "jsonb_build_object('note', <row>.note)", "<row>.o"},
		"rows": {
			"<leaf>", "jsonb_build_object('id', <key>, 'a', <rows>)", "(<rows> || <rows>)", "(<rows> - 'id')",
			"(<rows> || jsonb_build_object('id', <key>))", "coalesce(<rows> -> 'a', <rows>)", "(jsonb_build_array(<rows>, <rows>) -> 1)",
			"jsonb_build_array(<rows>, <rows>)", "CASE WHEN p.id % 2 = 0 THEN <rows> ELSE <rows> END", "jsonb_strip_nulls(<rows>)",
		},
		"value": {"<rows>", "jsonb_agg(<rows>)"},
		"set":   {"", "EXCEPT SELECT 0, '', '{}'"}, // No key can be added to the latter.
	}
	const pairs = `SELECT * FROM (WITH s AS (SELECT id, note, jsonb_build_object('id', id, 'a', jsonb_build_object('note', note)) AS o
		FROM parts <set>) SELECT <value> AS x FROM s p JOIN s q ON q.id = p.id + 1) r`
	answered := 0
	for seed := range testenv.Size(80, 120) {
		answered += w.compareNotes(afterRenaming+g.expand(rand.New(rand.NewPCG(uint64(seed), 0)), pairs, 2+seed%3), nil)
	}
	w.wantSomeAnswered(answered)
}

// No row can be found for these values, so filtering them would take them from their owners too.
func TestResponsesKeepViewsThatLeaveOutOrChangeTheKey(t *testing.T) {
	t.Parallel()
	w := partsOfAlternatingOwners(t)
	w.serveParts("lots", "lot, id", inOwnTeam)
	w.exec("INSERT INTO lots SELECT * FROM parts")
	for i, definition := range []string{
		"SELECT note FROM parts",
		"SELECT * FROM v0",
		"SELECT lot, note FROM lots",
		"SELECT count(id), note FROM parts GROUP BY note",
		"SELECT array_agg(id) AS ids, array_agg(note) AS notes FROM parts",
		"SELECT jsonb_build_object('id', id), note FROM parts",
		"SELECT to_jsonb(p) - 'id' FROM parts p",
		"SELECT md5(p::text), note FROM parts p",
		"SELECT jsonb_object_agg(id, note) FROM parts",
		"SELECT jsonb_agg(jsonb_build_array(id, note)) FROM parts",
		"SELECT lot, jsonb_agg(jsonb_build_object('id', id, 'note', note)) FROM lots GROUP BY lot",
		"SELECT id, jsonb_agg(note) FROM parts GROUP BY id",
		"SELECT coalesce(id, 0), note FROM parts",
		"SELECT jsonb_agg(to_jsonb(p) || jsonb_build_object(code, 1)) FROM parts p",
		"SELECT a.id, b.note FROM parts a, parts b",
		"WITH p AS (SELECT * FROM parts) SELECT a.id, b.note FROM p a, p b",
	} {
		w.exec(fmt.Sprintf("CREATE VIEW v%d AS %s", i, definition))
		if _, bob := w.returningFromParts(fmt.Sprintf("(SELECT jsonb_agg(v) FROM v%d v)", i)); !strings.Contains(bob, "ann-1") {
			t.Errorf("%s: got %s, want all notes, as from a table without an entity", definition, bob)
		}
	}
}

// Each view has the key of every note beside it, so none counts as a table without an entity.
func TestResponsesOfRandomViewsHaveNoForeignNote(t *testing.T) {
	testenv.Rare(t)
	withTwoOwners(t, func(t *testing.T, w *world) {
		g := grammarOfViews(w.kind)
		answered := 0
		for seed := range testenv.Size(80, 120) {
			random := rand.New(rand.NewPCG(uint64(seed), 0))
			names := strings.NewReplacer("lower_view", fmt.Sprint("lower", seed), "upper_view", fmt.Sprint("upper", seed))
			views := names.Replace(g.expand(random, "CREATE VIEW lower_view AS <lower>; CREATE VIEW upper_view AS <upper>", 0))
			w.exec(views)
			answered += w.compareNotes(names.Replace(g.expand(random, "<statement>", 0)), nil)
			if t.Failed() {
				t.Fatal(views)
			}
			w.exec(names.Replace("DROP VIEW upper_view; DROP VIEW lower_view"))
		}
		w.wantSomeAnswered(answered)
	})
}

// inDialect replaces <object> and <collect> by the database's JSON functions.
func (w *world) inDialect(sql string) string {
	return grammarFor(w.kind).expand(rand.New(rand.NewPCG(0, 0)), sql, 0)
}

func grammarOfViews(kind string) grammar {
	g := grammarFor(kind)
	g["key"] = []string{"id", "id", "CAST(id AS text)", "CAST(id AS bigint)"}
	g["note"] = []string{"note", "note", "(SELECT note)", "coalesce(note, '')", "<object>('n', note)"}
	g["pair"] = []string{"<object>('k', <key>, 'n', <note>)"}
	g["list"] = []string{"<key> AS k, <note> AS v", "0 AS k, <pair> AS v"}
	g["lower"] = []string{
		"SELECT <distinct> <list> FROM parts p",
		"SELECT <list> FROM (SELECT * FROM parts <set> SELECT * FROM parts WHERE id = <n>) p",
		"SELECT 0 AS k, <collect>(<pair>) AS v FROM parts p",
		"SELECT id AS k, <collect>(<pair>) OVER () AS v FROM parts p",
	}
	g["upper"] = []string{
		"SELECT * FROM lower_view",
		"SELECT k, (SELECT v) AS v FROM lower_view",
		"SELECT CAST(k AS text) AS k, v FROM lower_view",
		"SELECT 0 AS k, <object>('k', k, 'v', v) AS v FROM lower_view",
		"SELECT * FROM lower_view <set> SELECT * FROM lower_view",
		"SELECT * FROM lower_view a NATURAL <join> lower_view b",
		"SELECT k, <collect>(<object>('k', k, 'v', v)) AS v FROM lower_view GROUP BY k",
		"WITH RECURSIVE r AS (SELECT 0 AS i, * FROM lower_view UNION SELECT 1, k, v FROM r) SELECT k, v FROM r WHERE i = 1",
	}
	g["value"] = []string{"v", "CAST(v AS text)", "<object>('k', k, 'v', v)"}
	g["statement"] = []string{
		renameAnn + "(SELECT <collect>(<value>) FROM upper_view) AS x",
		renameAnn + "(SELECT <value> FROM upper_view ORDER BY k, v LIMIT 1) AS x",
	}
	if kind != onSQLite {
		g["pair"] = append(g["pair"], "to_jsonb(p)", "to_jsonb(p) || jsonb_build_object('x', 1)")
		g["upper"] = append(g["upper"],
			"SELECT k, v FROM lower_view GROUP BY CUBE (k, v)",
			"SELECT s.k, t.v FROM lower_view a, LATERAL (SELECT a.k) s, LATERAL (SELECT a.v) t")
		g["statement"] = append(g["statement"], afterRenaming+"SELECT * FROM upper_view", afterRenaming+"SELECT <value> FROM upper_view")
	}
	return g
}

func TestResponsesTreatAUniqueIndexLikeAPrimaryKey(t *testing.T) {
	testenv.Rare(t)
	withTwoOwners(t, func(t *testing.T, w *world) {
		w.exec(`CREATE TABLE stock (id integer NOT NULL, team integer, note text); CREATE UNIQUE INDEX stock_id ON stock (id);
			INSERT INTO stock SELECT id, team, note FROM parts; CREATE VIEW keyless AS SELECT note FROM stock;
			CREATE VIEW recast AS SELECT CAST(id AS text) AS id, team, note FROM stock`)
		w.serveToOwnTeam("stock")
		if w.kind == onPostgres {
			w.exec("ALTER TABLE stock REPLICA IDENTITY USING INDEX stock_id")
			w.wantNoForeignNote("(SELECT jsonb_agg(s) FROM (SELECT id, note FROM stock GROUP BY CUBE (id, note)) s)")
			w.wantNoForeignNote(`(SELECT jsonb_agg(CASE WHEN id = 1 THEN to_jsonb(s) ELSE to_jsonb(s) || '{"id": 1}' END) FROM stock s)`)
		}
		w.wantOwnNotes("(SELECT coalesce(note, '') FROM recast WHERE team = parts.team)")
		if _, bob := w.returningFromParts("(SELECT coalesce(note, '') FROM keyless ORDER BY 1 LIMIT 1)"); !strings.Contains(bob, "ann-1") {
			t.Errorf("got %s, want the note, as from a table without an entity", bob)
		}
	})
}

func TestResponsesFindObjectsByAUniqueIndexOnAnyTypeOfSQLite(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	w := worldOfTwoOwners(t, onSQLite)
	for i, declared := range []string{"uuid", "date", ""} {
		table := fmt.Sprint("stock", i)
		w.exec(fmt.Sprintf(`CREATE TABLE %[1]s (id %[2]s NOT NULL UNIQUE, team integer, note text);
			INSERT INTO %[1]s VALUES ('a', 1, 'ann-1'), ('b', 2, 'bob-2')`, table, declared))
		w.serveToOwnTeam(table)
		w.wantOwnNotes("(SELECT json_group_array(json_object('id', id, 'note', note)) FROM " + table + ")")
	}
}
