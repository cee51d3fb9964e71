package writes_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/tidewire/tidewire"
	"github.com/tidewire/tidewire/internal/testenv"
)

// createOrders adds an order for each part, one whose part is gone, and one without a part.
func (w *world) createOrders() {
	w.exec(`CREATE TABLE orders (num integer PRIMARY KEY, part bigint, other integer, lot integer DEFAULT 1);
		INSERT INTO orders (num, part, other) VALUES (1, 1, 2), (2, 2, 1), (3, 9, 1), (4, NULL, 2);
		CREATE VIEW ordered AS SELECT num, part AS id, lot FROM orders`)
}

// wantNotesOfOwnOrders takes a view with the columns num and note.
func (w *world) wantNotesOfOwnOrders(view string) {
	w.wantOwnNotes("(SELECT note FROM " + view + " WHERE num = parts.id)")
	w.wantOwnNotes(w.inDialect("(SELECT <collect>(note) FROM " + view + " WHERE num = parts.id OR num > 2)"))
}

func TestResponsesFindTheRowsOfViewsByForeignKeys(t *testing.T) {
	testenv.Rare(t)
	withTwoOwners(t, func(_ *testing.T, w *world) {
		w.createOrders()
		w.serveParts("lots", "lot, id", inOwnTeam)
		w.exec("INSERT INTO lots SELECT * FROM parts")
		definitions := []string{
			"SELECT o.*, p.note FROM orders o JOIN parts p ON p.id = o.part",
			"SELECT * FROM v0",
			"SELECT o.*, p.note FROM orders o LEFT OUTER JOIN parts p ON o.part = p.id AND p.team BETWEEN 1 AND 2",
			"SELECT o.*, p.note FROM parts p RIGHT JOIN orders o ON p.id = o.part",
			"SELECT num, part, note FROM parts, orders WHERE (id = part AND (team = 1 OR team = 2)) ORDER BY num",
			"SELECT num, id, note FROM ordered JOIN parts USING (id)",
			"SELECT * FROM ordered NATURAL LEFT JOIN lots",
			"SELECT o.*, (SELECT note FROM parts p WHERE p.id = o.part) AS note FROM orders o",
			"SELECT o.*, p.code, coalesce(p.note, 'none') AS note FROM orders o LEFT JOIN parts p ON p.id = o.part",
			"SELECT o.*, l.note FROM orders o JOIN parts p ON p.id = o.part LEFT JOIN lots l ON l.id = p.id AND l.lot = o.lot",
			"SELECT num, part, l.lot, note FROM orders o JOIN lots l ON l.id = o.part",
			"WITH p AS (SELECT * FROM parts) SELECT min(num) AS num, part, note FROM orders JOIN p ON id = part GROUP BY part, note",
			"SELECT o.*, note FROM orders o LEFT JOIN lots l ON (l.lot, l.id) = (o.lot, o.part)",
			"SELECT a.id AS num, b.note FROM parts a JOIN parts b ON b.id = a.id",
		}
		if w.kind == onPostgres {
			definitions = append(definitions, "SELECT * FROM orders o LEFT JOIN LATERAL (SELECT note FROM parts WHERE id = o.part) p ON true")
		}
		for i, definition := range definitions {
			w.exec(fmt.Sprintf("CREATE VIEW v%d AS %s", i, definition))
			w.wantNotesOfOwnOrders(fmt.Sprint("v", i))
		}
		if w.kind == onPostgres {
			for i := range 6 {
				w.wantNoteOnlyForAnn(fmt.Sprintf("%sSELECT * FROM v%d", afterRenaming, i))
			}
		}
	})
}

func TestResponsesKeepTheItemsOfAListWithForeignKeys(t *testing.T) {
	withTwoOwners(t, func(t *testing.T, w *world) {
		w.createOrders()
		w.exec("CREATE VIEW v AS SELECT o.*, note FROM orders o LEFT JOIN parts ON id = part")
		for _, c := range []struct{ members, orders, want string }{
			{"'k', part, 'n', note", "1, 2, 4", "[{k:1,n:ann-1},{k:2},{k:null,n:null}]"},
			{"'k', part, 'n', note", "1, 3, 4", "[{k:1,n:ann-1},{k:9,n:null},{k:null,n:null}]"},
			{"'k', part, 'p', <object>('n', note)", "1, 2", "[{k:1,p:{n:ann-1}},{k:2,p:{}}]"},
			{"'k', other, 'n', note", "1, 2", "[{k:2},{k:1}]"},
			{"'k', other, 'n', note", "1, 3", "[{k:2,n:ann-1},{k:1,n:null}]"},
		} {
			ann, _ := w.returningFromParts(w.inDialect("(SELECT <collect>(<object>(" + c.members + ") ORDER BY num) FROM v WHERE num IN (" + c.orders + "))"))
			if got := strings.NewReplacer(`"`, "", `\`, "", " ", "").Replace(ann); !strings.Contains(got, c.want) {
				t.Errorf("%+v: got %s", c, got)
			}
		}
	})
}

// The expressions try to put the foreign key of one order around the note of another.
func TestResponsesOfRandomObjectsWithForeignKeysHaveNoForeignNote(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	w := worldOfTwoOwners(t, onPostgres)
	w.createOrders()
	w.exec("CREATE VIEW v AS SELECT o.*, note, jsonb_build_object('part', part, 'note', note) AS o FROM orders o JOIN parts ON id = part")
	w.wantNoForeignNote(`(SELECT jsonb_agg(CASE WHEN num = 1 THEN o - 'note' ELSE o || '{"part": 1}' END) FROM v)`)
	w.wantNoForeignNote("(SELECT jsonb_agg(s) FROM (SELECT part, note FROM v GROUP BY CUBE (part, note)) s)")
	g := grammar{
		"row":  {"p", "p", "p", "q"},
		"key":  {"<row>.part", "<row>.part", "<row>.other", "1", "NULL"},
		"leaf": {"jsonb_build_object('part', <key>, 'a', jsonb_build_object('note', <row>.note))", "to_jsonb(<row>)", "<row>.o"},
		"rows": {
			"<leaf>", "jsonb_build_object('part', <key>, 'a', <rows>)", "(<rows> || <rows>)", "(<rows> - 'part')",
			"(<rows> || jsonb_build_object('part', <key>))", "coalesce(<rows> -> 'a', <rows>)", "(jsonb_build_array(<rows>, <rows>) -> 1)",
			"jsonb_build_array(<rows>, <rows>)", "CASE WHEN p.num = 1 THEN <rows> ELSE <rows> END", "jsonb_strip_nulls(<rows>)",
		},
	}
	const pairs = "SELECT jsonb_agg(<rows>) AS x FROM v p JOIN v q ON q.num <> p.num"
	answered := 0
	for seed := range testenv.Size(80, 120) {
		answered += w.compareNotes(afterRenaming+g.expand(rand.New(rand.NewPCG(uint64(seed), 0)), pairs, 1+seed%4), nil)
	}
	w.wantSomeAnswered(answered)
}

func TestResponsesFollowForeignKeysOfEachUsualType(t *testing.T) {
	testenv.Rare(t)
	withTwoOwners(t, func(_ *testing.T, w *world) {
		for i, c := range []struct{ key, reference, prefix string }{
			{"uuid", "uuid", "a0000000-0000-4000-8000-00000000000"},
			{"text", "varchar(9)", "a"},
			{"varchar(9)", "varchar(9)", "0"},
			{"bigint", "bigint", "900719925474099"},
			{"bigint", "integer", ""},
			{"date", "date", "2025-01-0"},
		} {
			table := fmt.Sprint("stock", i)
			w.exec(fmt.Sprintf(`CREATE TABLE %[1]s (id %[2]s PRIMARY KEY, team integer, note text); CREATE TABLE o%[1]s (num integer, part %[3]s);
				INSERT INTO %[1]s VALUES ('%[4]s2', 1, 'ann-1'), ('%[4]s3', 2, 'bob-2');
				INSERT INTO o%[1]s VALUES (1, '%[4]s2'), (2, '%[4]s3'), (3, '%[4]s9'), (4, NULL);
				CREATE VIEW v%[1]s AS SELECT num, part, note FROM o%[1]s LEFT JOIN %[1]s ON id = part`, table, c.key, c.reference, c.prefix))
			w.serveToOwnTeam(table)
			w.wantNotesOfOwnOrders("v" + table)
			w.wantOwnNotes(w.inDialect("(SELECT <collect>(<object>('part', part, 'note', note)) FROM v" + table + ")"))
			w.exec(fmt.Sprintf("CREATE VIEW i%[1]s AS SELECT part, coalesce(note, '') AS note FROM o%[1]s JOIN %[1]s ON id = part", table))
			w.wantOwnNotes(w.inDialect(fmt.Sprintf(
				"(SELECT <collect>(v.note) FROM o%[1]s o LEFT JOIN i%[1]s v ON v.part = o.part WHERE num IN (parts.id, 3))", table)))
		}
	})
}

// Bob owns the row that the foreign key spells exactly, and Ann the one whose note is returned.
func TestResponsesIgnoreForeignKeysThatMatchAnotherSpelling(t *testing.T) {
	testenv.Rare(t)
	withTwoOwners(t, func(t *testing.T, w *world) {
		if w.kind == onPostgres {
			w.exec(testenv.CreateNoCase)
		}
		w.exec(`CREATE TABLE stock (id text PRIMARY KEY, team integer, note text); CREATE TABLE orders (part text COLLATE nocase);
			INSERT INTO stock VALUES ('a', 1, 'ann-1'), ('A', 2, 'bob-2'); INSERT INTO orders VALUES ('A'), ('a');
			CREATE VIEW v AS SELECT part, note FROM orders JOIN stock ON part = id AND team = 1`)
		w.serveToOwnTeam("stock")
		if ann, _ := w.returningFromParts(w.inDialect("(SELECT <collect>(note) FROM v)")); !strings.Contains(ann, "ann-1") {
			t.Errorf("got %s, want her note", ann)
		}
	})
}

func TestResponsesIgnoreForeignKeysWithOtherPadding(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	w := worldOfTwoOwners(t, onPostgres)
	w.exec(`CREATE TABLE stock (id char(2) PRIMARY KEY, team integer, note text); CREATE TABLE orders (part char(3));
		INSERT INTO stock VALUES ('a', 1, 'ann-1'); INSERT INTO orders VALUES ('a');
		CREATE VIEW v AS SELECT part, note FROM orders JOIN stock ON part = id`)
	w.serveToOwnTeam("stock")
	if ann, _ := w.returningFromParts("(SELECT note FROM v)"); !strings.Contains(ann, "ann-1") {
		t.Errorf("got %s, want her note", ann)
	}
}

// A trigger returns the assigned foreign key beside the note of the former part.
func TestResponsesIgnoreForeignKeysThatAreAssignedThroughAView(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	w := worldOfTwoOwners(t, onPostgres)
	w.createOrders()
	w.exec(`CREATE VIEW v AS SELECT o.*, note FROM orders o JOIN parts ON id = part;
		CREATE FUNCTION accept() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END';
		CREATE TRIGGER accept INSTEAD OF UPDATE ON v FOR EACH ROW EXECUTE FUNCTION accept()`)
	w.wantNoteOnlyForAnn("UPDATE v SET other = 2 RETURNING note")
	name := w.declare(tidewire.Write{SQL: []string{"UPDATE v SET part = 2 RETURNING note"}})
	if got := w.post("ann", name, "", "{}"); !strings.Contains(got, "ann-1") {
		t.Errorf("got %s, want her note", got)
	}
}

// Each list has only Ann's notes and unmatched rows, so only a wrong key can take it from her.
func TestResponsesOfRandomJoinsInViewsKeepOwnNotes(t *testing.T) {
	testenv.Rare(t)
	withTwoOwners(t, func(t *testing.T, w *world) {
		w.createOrders()
		g := grammarOfForeignKeys(w.kind)
		filtered := 0
		for seed := range testenv.Size(80, 120) {
			definition := g.expand(rand.New(rand.NewPCG(uint64(seed), 0)), "<view>", 0)
			view := fmt.Sprint("v", seed)
			w.exec("CREATE VIEW " + view + " AS " + definition)
			list := w.inDialect("(SELECT <collect>(note) FROM " + view + " WHERE coalesce(note, '') NOT LIKE 'bob%')")
			ann, bob := w.returningFromParts(list)
			if !strings.Contains(ann, `"j":`) {
				t.Errorf("%s: got %s, want the list", definition, ann)
			}
			if !strings.Contains(bob, `"j":`) {
				filtered++
			}
			w.exec("DROP VIEW " + view)
		}
		if filtered == 0 {
			t.Error("no view was filtered")
		}
	})
}

func grammarOfForeignKeys(kind string) grammar {
	g := grammar{
		"view": {
			"<select>", "<select>", "<select>", "<select> UNION ALL SELECT 2, 'none'",
			"SELECT a.k, b.note FROM (<select>) a <join> (<select>) b ON a.k = b.k",
			"WITH s AS (<select>) SELECT a.k, b.note FROM s a, s b",
			"SELECT k, b.note FROM (<select>) a <join> (<select>) b USING (k)",
		},
		"select": {
			"SELECT <list> FROM <orders> o <join> <parts> p ON <condition>",
			"SELECT <list> FROM <parts> p <join> <orders> o ON <condition>",
			"SELECT <list> FROM <orders> o, <parts> p WHERE <condition>",
			"SELECT <list> FROM orders o FULL JOIN <parts> p ON <equality> AND o.num > 1",
			"SELECT <list> FROM orders o <join> (parts p <join> parts q ON q.id = p.id) ON q.id = <reference> AND p.team = 1",
			"SELECT <list> FROM orders o CROSS JOIN parts p <join> parts q ON <condition>",
			"SELECT <reference> AS k, (SELECT <note> FROM <parts> p WHERE <condition> ORDER BY 1 LIMIT 1) AS note FROM <orders> o",
		},
		"condition": {
			"<equality>", "<equality>", "<equality> AND p.team = 1", "p.team = 1 OR o.num = 1 AND <equality>", "NOT <equality>",
			"<equality> - 1", "CASE WHEN true AND <equality> AND true THEN false ELSE true END",
			"NOT EXISTS (SELECT 1 WHERE <equality>)",
		},
		"orders":    {"orders", "orders", "(SELECT * FROM orders UNION ALL SELECT 5, 1, 2, 1)"},
		"parts":     {"parts", "parts", "(SELECT * FROM parts WHERE team = 1)", "(SELECT 3 - id AS id, team, note FROM parts)"},
		"list":      {"<reference> AS k, <note> AS note"},
		"note":      {"p.note", "p.note", "coalesce(p.note, 'none')"},
		"equality":  {"p.id = <reference>", "<reference> = p.id"},
		"reference": {"o.part", "o.part", "o.part", "o.other"},
		"join":      {"JOIN", "LEFT JOIN", "RIGHT JOIN"},
	}
	if kind == onSQLite {
		g["condition"] = append(g["condition"], "o.num BETWEEN 0 AND <equality>")
	}
	return g
}
