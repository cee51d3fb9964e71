package writes_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tidewire/tidewire"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/live/query"
)

// similarKeys has, for each database and type, stored keys that a conversion might confuse.
func similarKeys(kind string) (sets [][2]string) {
	if kind == onPostgres {
		return [][2]string{
			{"bigint", "9007199254740992; 9007199254740993"},
			{"numeric", "1; 1.00000000000000000001; 'NaN'"},
			{"real", "1; 1.0000001; 'Infinity'; 'NaN'"},
			{"double precision", "1; 1.0000000000000002"},
			{"text", `'a'; 'A'; 'a '; '"a"'; ''; 'null'; '{"a":1}'; '{"a": 1}'`},
			{"bytea", `'a'; 'YQ=='; '\\x61'`},
			{"date", "'2025-01-01'; '2025-01-01 BC'; 'infinity'"},
			{"timestamp", "'2025-01-01'; '2025-01-01 00:00:00.000001'; '2025-01-01 BC'"},
			{"timestamptz", "'2025-01-01'; '2025-01-01 00:00:00.000001'; '2025-01-01 BC'"},
			{"inet", "'127.0.0.1'; '127.0.0.1/8'"},
			{"jsonb", `'1'; '"1"'; 'null'; '"null"'; '{}'; '"{}"'`},
		}
	}
	for _, declared := range []string{"bigint", "text", "uuid", "real", "blob", "json", ""} {
		for _, keys := range []string{
			"1; '1'; 2; 1.5; 1.0000000000000002; '1abc'; '0x1'; 'true'; 9007199254740992; 9007199254740993; '9007199254740993'",
			"9223372036854775807; 9223372036854775808.0; 9e999; 'Inf'; 'Infinity'",
			`'a'; '"a"'; 'a' || char(0) || 'b'; char(65533); CAST(x'ff' AS text); 'null'; '{"a":1}'; '{"a": 1}'`,
			`1; x'31'; 'a'; x'61'; 'YQ=='; '{"$bytes":"YQ=="}'`,
			`1; jsonb('1'); 'a'; jsonb('"a"'); jsonb('null')`,
		} {
			sets = append(sets, [2]string{declared, keys})
		}
	}
	return sets
}

// Ann owns each row in turn, and Bob the others.
func TestResponsesTellSimilarKeysApart(t *testing.T) {
	testenv.Rare(t)
	withTwoOwners(t, func(t *testing.T, w *world) {
		answered := 0
		for i, set := range similarKeys(w.kind) {
			table, declared, keys := fmt.Sprint("stock", i), set[0], strings.Split(set[1], "; ")
			w.exec(fmt.Sprintf("CREATE TABLE %s (id %s NOT NULL PRIMARY KEY, n integer, team integer, note text)", table, declared))
			for n, key := range keys {
				w.exec(fmt.Sprintf("INSERT INTO %s (id, n) VALUES (%s, %d) ON CONFLICT DO NOTHING", table, key, n))
			}
			w.serveToOwnTeam(table)
			mutations := w.declareReadsOf(table, declared)
			for n, key := range keys {
				w.exec(fmt.Sprintf("UPDATE %[1]s SET team = 2, note = 'bob-' || n; UPDATE %[1]s SET team = 1, note = 'ann-1' WHERE n = %d", table, n))
				for name, sql := range mutations {
					response := w.post("ann", name, "", "{}")
					answered += strings.Count(response, "ann-")
					if strings.Contains(response, "bob-") {
						t.Errorf("%s: the owner of the %s key %s got %v", sql, declared, key, notesIn(response))
					}
				}
			}
		}
		w.wantSomeAnswered(answered)
	})
}

// declareReadsOf returns mutations, with their SQL, that find a table's keys in different ways.
func (w *world) declareReadsOf(table, keyType string) map[string]string {
	sources := []string{table}
	for _, to := range map[string][]string{"bigint": {"text", "bigint", "numeric"}, "text": {"text"}, "uuid": {"text"}}[keyType] {
		w.exec(fmt.Sprintf("CREATE VIEW %[1]s%[2]s AS SELECT CAST(id AS %[2]s) AS id, n, note FROM %[1]s", table, to))
		sources = append(sources, table+to)
	}
	values := []string{"note", "id, note"}
	if w.kind == onPostgres {
		values = append(values, "(SELECT json_agg(json_build_object('id', id::text, 'note', note)) FROM "+table+") AS x")
	}
	for _, source := range sources {
		values = append(values,
			fmt.Sprintf("(SELECT note FROM %s s WHERE s.n = %s.n) AS x", source, table),
			fmt.Sprintf("(SELECT <collect>(<object>('id', id, 'note', note)) FROM %s s WHERE s.n = %s.n) AS x", source, table))
	}
	mutations := map[string]string{}
	for _, value := range values {
		sql := w.inDialect("UPDATE " + table + " SET n = n RETURNING " + value)
		mutations[w.declare(tidewire.Write{SQL: []string{sql}})] = sql
	}
	return mutations
}

func TestResponsesTrustSQLiteCastsOnlyOfKeysThatTheyKeep(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	w := worldOfTwoOwners(t, onSQLite)
	const isOmitted, isSent = false, true
	for i, c := range []struct {
		declared, key, options, to, bobsKey string
		otherRows                           int
		want                                bool
	}{
		{"integer", "id", "", "integer", "2", 10_000, isSent},
		{"integer", "lot, id", "STRICT", "integer", "2", 10_000, isSent},
		{"bigint", "id", "", "text", "2", 10_000, isSent},
		{"bigint", "id", "", "integer", "2", 1, isSent},
		{"integer", "lot, id", "", "text", "2", 1, isSent},
		{"bigint", "id", "", "integer", "2", 10_000, isSent},
		{"uuid", "id", "", "text", "9007199254740993", 1, isSent},
		{"integer", "lot, id", "", "integer", "1.5", 1, isOmitted},
		{"integer", "lot, id", "", "text", "x'31'", 10_000, isOmitted},
		{"integer", "id", "WITHOUT ROWID", "integer", "'1a'", 10_000, isOmitted},
	} {
		table := fmt.Sprint("stock", i)
		w.exec(fmt.Sprintf("CREATE TABLE %s (id %s NOT NULL, lot int NOT NULL, team int, note text, PRIMARY KEY (%s)) %s",
			table, c.declared, c.key, c.options))
		w.exec(fmt.Sprintf(`WITH RECURSIVE g (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM g WHERE i < %[2]d)
			INSERT INTO %[1]s SELECT i + 2, 0, 0, '' FROM g;
			INSERT INTO %[1]s VALUES (1, 0, 1, 'ann-1'), (%[3]s, 0, 2, 'bob-2');
			CREATE VIEW v%[1]s AS SELECT CAST(id AS %[4]s) AS id, lot, team, note FROM %[1]s WHERE team > 0;
			CREATE VIEW both%[1]s AS SELECT CAST(id AS %[4]s) AS shown, * FROM %[1]s`, table, c.otherRows, c.bobsKey, c.to))
		list := "SELECT json_group_array(json_object('id', id, 'lot', lot, 'note', note)) AS list FROM v" + table
		w.exec("CREATE VIEW list" + table + " AS " + list)
		w.serveToOwnTeam(table)
		w.wantOwnNotes("(SELECT note FROM both" + table + " WHERE team = parts.team)")
		for _, selected := range []string{list, "SELECT list FROM list" + table, "SELECT note FROM v" + table + " WHERE team = parts.team"} {
			if c.want == isSent {
				w.wantOwnNotes("(" + selected + ")")
			} else {
				w.wantNoForeignNote("(" + selected + ")")
			}
		}
	}
}

func TestResponsesKeepAllDigitsOfSQLiteKeysInJSON(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	w := worldOfTwoOwners(t, onSQLite)
	w.exec(`CREATE TABLE stock (id NOT NULL PRIMARY KEY, team integer, note text);
		INSERT INTO stock VALUES (9007199254740992, 1, 'ann-1'), (9007199254740993, 2, 'bob-2')`)
	w.serveToOwnTeam("stock")
	w.wantOwnNotes("(SELECT json_group_array(json_object('id', id, 'note', note)) FROM stock)")
}

// JSON has the replacement character for both keys.
func TestResponsesTellAnInvalidKeyFromItsReplacement(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	w := worldOfTwoOwners(t, onSQLite)
	w.exec(`CREATE TABLE stock (id text NOT NULL PRIMARY KEY DEFAULT '', code integer NOT NULL UNIQUE, team integer, n integer, note text);
		INSERT INTO stock VALUES (char(65533), 1, 1, 0, 'ann-1'), (CAST(x'ff' AS text), 2, 2, 0, 'bob-2')`)
	check(w.node.Entity(tidewire.Entity{Name: "stock", From: "stock", Writable: []string{"code", "n"}}))
	check(w.node.Query(tidewire.Query{Entity: "stock", Guard: tidewire.Public, Definition: query.Definition{Name: "stock", Where: inOwnTeam}}))
	name := w.declare(tidewire.Write{Entity: "stock", Upsert: object{"code": "$code", "n": 1}, On: []string{"code"}})
	for code, want := range map[int]string{1: "[ann-1]", 2: "[]"} {
		response := w.post("ann", name, "", fmt.Sprintf(`{"input": {"code": %d}}`, code))
		if fmt.Sprint(notesIn(response)) != want || !strings.Contains(response, `"records":`) {
			t.Errorf("got %s, want the notes %s", response, want)
		}
	}
}
