package writes_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/tidewire/tidewire"
	"github.com/tidewire/tidewire/internal/testenv"
)

// withTwoOwners gives Ann part 1 and Bob part 2, on each database.
func withTwoOwners(t *testing.T, test func(*testing.T, *world)) {
	t.Parallel()
	for _, kind := range []string{onPostgres, onSQLite} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			test(t, worldOfTwoOwners(t, kind))
		})
	}
}

func worldOfTwoOwners(t *testing.T, kind string) *world {
	w := newWorld(t, kind, nil)
	w.createStaff()
	w.serveStaff(ownPayroll)
	w.serveParts("parts", "id", inOwnTeam)
	w.exec("INSERT INTO parts (id, code, team, note) VALUES (1, '', 1, 'ann-1'), (2, '', 2, 'bob-2')")
	return w
}

// returningFromParts returns the responses of Ann and Bob, each with a row for both parts.
func (w *world) returningFromParts(value string) (ann, bob string) {
	name := w.declare(tidewire.Write{SQL: []string{"UPDATE parts SET n = 1 RETURNING " + value + " AS j"}})
	return strings.TrimSpace(w.post("ann", name, "", "{}")), strings.TrimSpace(w.post("bob", name, "", "{}"))
}

func (w *world) wantOwnNotes(value string) {
	ann, bob := w.returningFromParts(value)
	got := fmt.Sprint(slices.Compact(notesIn(ann)), slices.Compact(notesIn(bob)))
	if got != "[ann-1] [bob-2]" {
		w.t.Errorf("%s: the users got the notes %s, want their own; Ann's response is %s", value, got, ann)
	}
}

func (w *world) wantNoForeignNote(value string) {
	if len(notesIn(fmt.Sprint(w.rows("SELECT CAST("+value+" AS text) FROM parts")))) == 0 {
		w.t.Errorf("%s: the database returns no note", value)
	}
	ann, bob := w.returningFromParts(value)
	if strings.Contains(ann, "bob-") || strings.Contains(bob, "ann-") || !strings.Contains(ann, `"result":`) {
		w.t.Errorf("%s: Ann got %s, and Bob got %s", value, ann, bob)
	}
}

func TestResponsesResolveNamesAsTheDatabaseDoes(t *testing.T) {
	testenv.Rare(t)
	long := strings.Repeat("x", 62)
	values := map[string][]string{
		onPostgres: {
			`(SELECT U&"\D83D\DE00" FROM (SELECT note AS "😀") s)`,
			"(SELECT " + long + "ab FROM (SELECT note AS " + long + "ac) s)",
			"(SELECT to_jsonb(s) FROM (SELECT note AS " + long + "é) s)",
			"(SELECT note FROM generate_series(1, 1))",
			"(SELECT jsonb_agg(jsonb_build_object('tag', tag, 'note', note)) FROM unnest(ARRAY['a']) tag)",
			"(SELECT (SELECT value) FROM jsonb_array_elements(jsonb_build_array(to_jsonb(parts))))",
			"(SELECT to_jsonb(s) FROM (SELECT CASE WHEN false THEN NULL ELSE to_jsonb(parts) END) s)",
			"(SELECT to_jsonb(s) FROM (SELECT trim(parts::text)) s)",
			"(SELECT to_jsonb(s) FROM (SELECT (1, note)) s)",
			"(SELECT to_jsonb(s) FROM (SELECT (parts).note::text) s)",
			"(SELECT to_jsonb(s) FROM (SELECT ((SELECT note))) s)",
			"(SELECT to_jsonb(s) FROM (SELECT CAST((SELECT note) AS text)) s)",
			`(SELECT to_jsonb(s) FROM (SELECT note COLLATE pg_catalog."C") s)`,
			"(SELECT btrim FROM (SELECT trim(parts::text)) s)",
			"(SELECT s.text FROM (SELECT (to_jsonb(parts) - 'id')::text) s)",
			"(SELECT note FROM unnest(ARRAY[NULL::teams]) note)",
			"(SELECT note FROM jsonb_populate_record(NULL::parts, '{}') r (a, b, c, d, e, f))",
			"(SELECT public.parts.note)",
			"note::national character varying(9)", "ARRAY[note]::text ARRAY", "ARRAY[note]::text[1]",
			`(SELECT CASE WHEN true THEN by END || to_jsonb(parts) FROM (SELECT '{}'::jsonb AS by) s)`,
			`(SELECT CASE WHEN true THEN NOT match END::text || parts::text FROM (SELECT true AS match) s)`,
			"(SELECT note FROM (SELECT * FROM (SELECT note, interval '1 day', 'a'::text) a) b)",
			"(SELECT note FROM (SELECT id, note FROM parts GROUP BY CUBE (id, note)) s WHERE id IS NULL AND note = parts.note)",
			"(SELECT note FROM totals WHERE id = parts.id)",
			"parts.quote_literal",
			"(SELECT to_jsonb(s) FROM (SELECT parts.* AS ignored) s)",
			"((SELECT note) LIMIT 1)",
			`note::varchar COLLATE "C"`,
			"xmlforest(1 AS a, parts AS b)::text",
			`jsonb_build_object(U&'\0061', note)`,
			"(WITH RECURSIVE a AS (SELECT * FROM b), b AS (SELECT id, note FROM parts) SELECT jsonb_agg(a) FROM a)",
			"(WITH RECURSIVE a AS (SELECT * FROM teams), teams AS (SELECT id, note FROM parts) SELECT jsonb_agg(a) FROM a)",
		},
		onSQLite: {
			"(SELECT json_array(note) FROM json_each('[1]'))",
			"(SELECT json_array(p.note) FROM (parts p JOIN (SELECT 1) q) j WHERE p.id = parts.id)",
			"json_array( \vnote)",
			"(SELECT json_array(x) FROM (SELECT note AS 'x'))",
			"(SELECT json_array(x) FROM (SELECT note 'x'))",
			"(SELECT json_array('p'.'note') FROM 'parts' 'p' WHERE p.id = parts.id)",
			`(SELECT "json_array(note)" FROM (SELECT json_array(note)))`,
			"(SELECT json_array(note) FROM (SELECT 1 AS offset, 2 AS end) WHERE offset < end)",
			"(WITH a AS (SELECT * FROM b), b AS (SELECT * FROM parts) SELECT json_group_array(json_object('id', id, 'note', note)) FROM a)",
		},
	}
	withTwoOwners(t, func(_ *testing.T, w *world) {
		w.exec("CREATE VIEW correlated AS SELECT id, (SELECT note) AS x FROM parts")
		w.wantOwnNotes("(SELECT coalesce(x, '') FROM correlated WHERE id = parts.id)")
		w.exec("CREATE VIEW twice AS SELECT id, (SELECT x) AS y FROM correlated")
		w.wantOwnNotes("(SELECT coalesce(y, '') FROM twice WHERE id = parts.id)")
		if w.kind == onPostgres {
			w.exec("CREATE VIEW totals AS SELECT id, note, sum(lot) FROM parts GROUP BY ROLLUP ((id, note))")
		}
		for _, value := range values[w.kind] {
			w.wantOwnNotes(value)
		}
	})
}

func TestResponsesOmitValuesThatCannotBeFollowed(t *testing.T) {
	testenv.Rare(t)
	const walk = "(WITH RECURSIVE r AS (SELECT id, note FROM parts UNION ALL SELECT * FROM r WHERE false) "
	values := map[string][]string{
		onPostgres: {
			"(SELECT jsonb_agg(v) FROM nested12 v)",
			"(SELECT note FROM nested12 WHERE id = 1)",
			walk + "CYCLE note SET seen USING path SELECT jsonb_agg(path) FROM r)",
			walk + "SEARCH DEPTH FIRST BY id, note SET path SELECT jsonb_agg(r) FROM r)",
			"(SELECT jsonb_agg(a) FROM (SELECT '' AS a, * FROM abs(1) UNION SELECT note, g.* FROM parts, abs(1) g) s)",
			"(WITH RECURSIVE r (i, a, b) AS (SELECT 0, '', '' UNION SELECT i + 1, note, a FROM r WHERE i < 2) SELECT jsonb_agg(b) FROM r)",
			`(WITH RECURSIVE r (i, o) AS (SELECT 0, jsonb_build_object('note', note)
				UNION SELECT i + 1, jsonb_build_object('parent', o) FROM r WHERE i < 9) SELECT o FROM r WHERE i = 9)`,
			"(SELECT max(to_jsonb(v)::text) FROM nested0 v)",
			"(SELECT public.parts.note FROM other.parts)",
			"(SELECT jsonb_agg(s) FROM (SELECT id, note FROM parts GROUP BY ROLLUP (note, id)) s)",
			"(SELECT jsonb_agg(s) FROM (SELECT id, note FROM parts GROUP BY note, ROLLUP (id)) s)",
			"(SELECT jsonb_agg(o) FROM (SELECT jsonb_build_object('id', id, 'note', note) o FROM parts GROUP BY GROUPING SETS (id, note)) s)",
			`(WITH RECURSIVE r (i, o) AS (SELECT 0, to_jsonb(parts) UNION SELECT i + 1,
				jsonb_build_object('a', o, 'b', o, 'c', o, 'd', o, 'e', o, 'f', o) FROM r WHERE i < 2) SELECT o FROM r WHERE i = 2)`,
			"(SELECT jsonb_agg(v) FROM nested12 v WHERE extract(day FROM current_date) > 0)",
			"(SELECT jsonb_agg(s) FROM subtotals s)",
			"(SELECT jsonb_agg(r) FROM roots r WHERE depth = 1)",
			"(SELECT o FROM ancestors WHERE depth = 6)",
			// This id is the function's, so it must not pass for the key of the note.
			`(SELECT jsonb_agg((SELECT jsonb_build_object('id', id, 'note', p.note)
				FROM jsonb_populate_record(NULL::teams, '{"id": 1}'))) FROM parts p)`,
		},
		onSQLite: {
			`(SELECT json_array("x:1") FROM (SELECT 1 AS x, note AS x))`,
			"(SELECT json_array(parts.note) FROM (SELECT 1) parts)",
			"(SELECT json_array(p.note) FROM (SELECT 1) p, parts p WHERE id = parts.id)",
			"(SELECT json_group_array(note) FROM nested12)",
			"(WITH r (a, b) AS (SELECT note, '' FROM parts UNION SELECT '', a FROM r) SELECT json_group_array(b) FROM r)",
			"(SELECT json_group_array(json((SELECT json_object('id', id, 'note', p.note) FROM json_each('[1]')))) FROM parts p)",
		},
	}
	withTwoOwners(t, func(_ *testing.T, w *world) {
		if w.kind == onPostgres {
			w.exec("CREATE SCHEMA other; CREATE TABLE other.parts AS SELECT 'public' AS note")
			w.exec(`CREATE VIEW subtotals AS SELECT id, note FROM parts GROUP BY CUBE (id, note);
				CREATE RECURSIVE VIEW roots (depth, id, note, root, root_note) AS SELECT 0, id, coalesce(note, ''), 0, '' FROM parts
					UNION SELECT 1, NULL, NULL, id, coalesce(note, '') FROM roots WHERE depth = 0;
				CREATE RECURSIVE VIEW ancestors (depth, o) AS SELECT 0, to_jsonb(parts) FROM parts WHERE id = 1
					UNION SELECT depth + 1, jsonb_build_object('parent', o) FROM ancestors WHERE depth < 6`)
		}
		w.exec("CREATE VIEW nested0 AS SELECT * FROM parts")
		for i := range 12 {
			w.exec(fmt.Sprintf("CREATE VIEW nested%d AS SELECT * FROM nested%d", i+1, i))
		}
		for _, value := range values[w.kind] {
			w.wantNoForeignNote(value)
		}
	})
}

func TestResponsesKeepValuesThatNameNoStoredColumn(t *testing.T) {
	testenv.Rare(t)
	values := map[string][]string{
		onPostgres: {
			"NULL", "true", "current_date", "localtimestamp", "current_user", "current_schema", "xmax", "parts.xmin::text",
			"tableoid::regclass::text", "now() AT TIME ZONE 'utc' - interval '1' day", "extract(epoch FROM now() - made)",
			"make_interval(days => lot)", "normalize('a', NFC)", "trim(BOTH FROM 'a')", "1::double precision", "date '2025-01-01'",
			"1 OPERATOR(pg_catalog.+) 2", "ARRAY[[1], [2]]::text", "1 = ANY (ARRAY[1])", `'a' COLLATE "C"`,
			"(SELECT note FROM generate_series(1, 1) note)", "(SELECT note FROM unnest(ARRAY['a']) u (note))",
			`(SELECT note FROM jsonb_to_record('{"note": "a"}') AS (note text))`,
			`(SELECT note FROM jsonb_populate_record(NULL::parts, '{"note": "a"}'))`,
			"(SELECT note FROM unnest(ARRAY['a']) note)", "(SELECT note FROM unnest('{a}'::text[]) note)",
			"(SELECT note FROM unnest(string_to_array('a', ',')) note)", "(SELECT note FROM tagged, unnest(tags) note)",
			"(SELECT note FROM motto(id))", "(SELECT note FROM mottos(id))", "(SELECT note FROM sample())", "parts.label",
			"(SELECT count FROM (SELECT count(*), 1 + 1 FROM parts) s)", "(SELECT btrim FROM (SELECT trim('a')) s)",
			"(SELECT to_jsonb(s) FROM (SELECT FROM parts LIMIT 1) s)", "(SELECT column1 FROM (VALUES (1)) v)",
			"(SELECT array_agg(g) FROM generate_series(1, 2) g)", "(SELECT p.count FROM parts p)",
			`"xmax"`, "(SELECT d FROM current_date d)", "(SELECT other.slice.z FROM other.slice)",
		},
		onSQLite: {
			"NULL", "true", "current_timestamp", "rowid", `"rowid"`, "parts._rowid_", "x'00'", "'a' COLLATE nocase",
			"CAST(1 AS unsigned big int)", "'a' GLOB 'b'", "(SELECT 'a' LIKE 'b' ESCAPE 'c')", "(SELECT 1 IS DISTINCT FROM 'a')",
			`(SELECT "count(*)" FROM (SELECT count(*) FROM parts))`, "(SELECT name FROM pragma_table_info('parts'))",
			"(SELECT (SELECT json_array(value) FROM json_each('[1]')) FROM (SELECT note AS value))",
			"(WITH r (i) AS (SELECT 1 UNION SELECT i + 1 FROM r WHERE i < 3) SELECT json_group_array(i) FROM r)",
		},
	}
	withTwoOwners(t, func(t *testing.T, w *world) {
		if w.kind == onPostgres {
			w.exec(`CREATE TYPE noted AS (n integer, note text);
				CREATE TABLE sliced (z integer) PARTITION BY LIST (z);
				CREATE SCHEMA other; CREATE TABLE other.slice PARTITION OF sliced DEFAULT;
				CREATE TABLE tagged AS SELECT ARRAY['a'] AS tags;
				CREATE FUNCTION motto(integer, OUT note text) LANGUAGE sql AS $$ SELECT 'a' $$;
				CREATE FUNCTION mottos(integer) RETURNS TABLE (n integer, note text) LANGUAGE sql AS $$ SELECT 1, 'a' $$;
				CREATE FUNCTION sample() RETURNS noted LANGUAGE sql AS $$ SELECT 1, 'a' $$;
				CREATE FUNCTION label(parts) RETURNS text LANGUAGE sql AS $$ SELECT 'a' $$`)
		}
		for _, value := range values[w.kind] {
			if ann, _ := w.returningFromParts(value); strings.Count(ann, `"j":`) != 2 {
				t.Errorf("%s: got %s, want the value in both rows", value, ann)
			}
		}
	})
}

// Both databases accept many keywords as names. The long test tries all of PostgreSQL's.
func TestResponsesTakeKeywordsForNames(t *testing.T) {
	testenv.Rare(t)
	withTwoOwners(t, func(t *testing.T, w *world) {
		words := strings.Fields(`end offset window for fetch only lateral like ilike with replace merge values set
			zone null distinct recursive indexed left natural over filter within rank user`)
		if testenv.Long() {
			words = append(words, newWorld(t, onPostgres, nil).sql.Column("SELECT word FROM pg_get_keywords()")...)
		}
		array := map[string]string{onPostgres: "jsonb_build_array", onSQLite: "json_array"}[w.kind]
		mayPreventKey := strings.Fields("with natural tablesample cast current_date current_time current_timestamp")
		accepted := 0
		for _, word := range words {
			for _, form := range []string{
				`(SELECT <array>(x) FROM (SELECT <word> AS x FROM (SELECT note AS "<word>") a) b)`,
				`(SELECT x FROM (SELECT <word>, <array>(<word>, note) AS x FROM (SELECT 1 AS "<word>") a) b)`,
				`(SELECT <array>("<word>") FROM (SELECT note <word> FROM parts p WHERE p.id = parts.id) a)`,
				`(SELECT <array>("<word>") FROM (SELECT coalesce(note, '') <word>, 1) a)`,
				`(SELECT <array>((<word>.note)) FROM parts <word> WHERE <word>.id = parts.id)`,
				`(WITH <word> AS (SELECT note AS x) SELECT <array>(x) FROM <word>)`,
			} {
				value := strings.NewReplacer("<word>", word, "<array>", array).Replace(form)
				if !w.selectsOwnNote(value) {
					continue
				}
				accepted++
				if slices.Contains(mayPreventKey, word) {
					w.wantNoForeignNote(value)
				} else {
					w.wantOwnNotes(value)
				}
			}
		}
		t.Logf("the database accepted %d statements", accepted)
		if accepted < len(words) {
			t.Error("that is too few")
		}
	})
}

func (w *world) selectsOwnNote(value string) bool {
	var text string
	err := w.sql.SQL.QueryRowContext(w.t.Context(), "SELECT CAST("+value+" AS text) FROM parts WHERE id = 2").Scan(&text)
	return err == nil && strings.Contains(text, "bob-2")
}
