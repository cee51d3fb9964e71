package lineage_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/live/row"
	"github.com/tidewire/tidewire/live/write/internal/lineage"
)

var (
	columnA = sqltx.Column{Column: row.Column{Name: "a"}, Table: row.Name{Schema: "s", Table: "t"}, Origin: "a"}
	twoJSON = slices.Repeat([]sqltx.Column{{Column: row.Column{Type: row.Type{Kind: row.JSON}}}}, 2)
)

// catalog has the table t and its view v, each with the column a.
var catalog = &lineage.Catalog{
	Relation:        relation,
	FunctionColumns: func(string) []string { return nil },
	AcceptCast:      func(lineage.Read, row.Kind) bool { return true },
}

func relation(name string) lineage.Relation {
	return map[string]lineage.Relation{
		"t":   {Columns: []sqltx.Column{columnA}},
		"s.t": {Columns: []sqltx.Column{columnA}},
		"v":   {Columns: []sqltx.Column{{Column: columnA.Column}}, Definition: "SELECT t.a FROM t;"},
	}[name]
}

// Each statement returns two columns. The values say which version of t.a is behind them, and how.
var readsOfStatements = map[string]string{
	`UPDATE t x SET a = 1 FROM t "X" RETURNING "X".a, X.a`:                                     "[[old] [new]]",
	"UPDATE t x SET a = x.a IS DISTINCT FROM y.a FROM t y RETURNING *":                         "[[new] [old]]",
	"UPDATE ONLY s.t SET a = 1 FROM (u JOIN t AS y ON true) RETURNING y.*, s.t.a AS from":      "[[old] [new]]",
	"INSERT INTO t VALUES ($a) ON CONFLICT DO UPDATE SET a = 1 RETURNING old.a, new.a":         "[[old] [new]]",
	"UPDATE t SET a = 1 RETURNING WITH (NEW AS n, OLD AS o) o.a, n.a":                          "[[old] [new]]",
	"UPDATE t SET a = 1 RETURNING WITH (NEW AS old) old.a, a":                                  "[[new] [new]]",
	`UPDATE ONLY (t) U&"\0078" SET a = 1 RETURNING JSON_OBJECT('r': a), x.a`:                   "[[new.r:copied] [new]]",
	"MERGE INTO t x USING t y ON true WHEN MATCHED THEN DELETE RETURNING *":                    "[[old] [new]]",
	"WITH t AS (UPDATE v SET a = 1 RETURNING a) SELECT t.a, b FROM t, (TABLE s.t) y (b)":       "[[new] [old]]",
	"WITH u AS (UPDATE t SET a = 1 RETURNING a) SELECT a, 1 FROM u UNION (SELECT *, a FROM t)": "[[new old] [old]]",
	"UPDATE t SET a = 1 RETURNING (SELECT a FROM t y), coalesce(a, 0)::text":                   "[[old:copied] [new:converted]]",
	"UPDATE t SET a = 1 RETURNING json_build_object('r', to_json(t)), a + 1 n":                 "[[new.r.a:copied] [new:computed]]",
}

func TestReadsTellTheMentionsOfATableApart(t *testing.T) {
	forms := []string{"", ":recast", ":copied", ":converted", ":rearranged", ":computed"}
	for sql, want := range readsOfStatements {
		got := make([][]string, len(twoJSON))
		for i, reads := range lineage.Parse(sql, sqltext.PostgreSQL, catalog).Reads(twoJSON) {
			for _, r := range reads {
				path := append([]string{"old"}, r.Path...)
				if r.Written != nil {
					path[0] = "new"
				}
				got[i] = append(got[i], strings.Join(path, ".")+forms[r.Form])
			}
		}
		if fmt.Sprint(got) != want {
			t.Errorf("%s: got %v, want %s", sql, got, want)
		}
	}
}

func TestTriggerMaySet(t *testing.T) {
	for body, want := range map[string]bool{
		"IF NEW.a AND NOT OLD.a THEN NEW.b := now(); END IF;": false,
		"INSERT INTO log VALUES (to_jsonb(NEW), NEW.a);":      false,
		"SELECT x INTO NEW.b FROM u WHERE y = NEW.a;":         false,
		`IF true THEN NEW."a" = 1; END IF;`:                   true,
		"SELECT 1, 2 INTO NEW.b, NEW.a;":                      true,
		"NEW.b := CASE WHEN x THEN NEW.a END;":                false,
		"RETURN coalesce(NEW, OLD);":                          false,
		"NEW := changed(NEW);":                                true,
		"CALL change(NEW);":                                   true,
		"RETURN NEW #= hstore('a', '1');":                     true,
	} {
		if got := lineage.TriggerMaySet("BEGIN "+body+" RETURN NEW; END", "a"); got != want {
			t.Errorf("%s: got %v, want %v", body, got, want)
		}
	}
}

func isVolatile(function string) bool { return function == "random" }

func FuzzWithKeys(f *testing.F) {
	f.Add("WITH u AS (DELETE FROM t RETURNING *) SELECT jsonb_agg(to_jsonb(u.*) - ARRAY['b'] || '{}'), jsonb_set(to_jsonb(u), '{b}', a) FROM u")
	f.Add("DELETE FROM t RETURNING CASE a WHEN 1 THEN (SELECT json_agg(x) FILTER (WHERE x IS NULL) FROM (SELECT DISTINCT a FROM v) x) END, a")
	f.Add("DELETE FROM t RETURNING ARRAY(SELECT value #> '{a}' FROM json_each(to_json(t))), mode() WITHIN GROUP (ORDER BY (t).a)")
	f.Add("DELETE FROM t RETURNING (SELECT json_agg(DISTINCT a) FROM v), (SELECT a b FROM t WHERE b ORDER BY random() LIMIT 1)")
	f.Add("DELETE FROM t RETURNING (SELECT json_object_agg(e.k, value) FROM json_each(to_json(t)) e (k)), a")
	f.Add("WITH RECURSIVE r (b) AS (SELECT a FROM t UNION SELECT to_json(r) FROM r) CYCLE b SET c USING p SELECT p, x 'y' FROM r, f() AS (z int)")
	f.Add("DELETE FROM t RETURNING (SELECT a FROM unnest(ARRAY['b']) a, json_populate_record(NULL::t, '{}')), CAST(CASE WHEN a THEN b ELSE (t).a END AS c)")
	for sql := range readsOfStatements {
		f.Add(sql)
	}
	f.Fuzz(func(t *testing.T, sql string) {
		lineage.TriggerMaySet(sql, "a")
		for _, dialect := range []sqltext.Dialect{sqltext.PostgreSQL, sqltext.SQLite} {
			s := lineage.Parse(sql, dialect, catalog)
			for _, reads := range s.Reads([]sqltx.Column{columnA, columnA}) {
				if len(reads) == 0 {
					t.Fatal("a plain column would not be filtered")
				}
				checkAddedKey(t, s, reads[0])
			}
		}
	})
}

func checkAddedKey(t *testing.T, s *lineage.Statement, r lineage.Read) {
	t.Helper()
	keys := r.Keys([]row.Column{columnA.Column})
	texts := slices.Collect(s.WithKeys(keys, isVolatile))
	if texts != nil && r.Row == nil {
		t.Fatal("an unknown row has a key")
	}
	if again := slices.Collect(s.WithKeys(keys, isVolatile)); !slices.Equal(again, texts) {
		t.Fatalf("adding a key has changed the parsed statement: got %s, and then %s", texts, again)
	}
}

func FuzzUnpack(f *testing.F) {
	f.Add("it's")
	f.Add(`[[{"0":"X'00'"},null],{}]`)
	key := lineage.Key{Columns: []sqltx.Column{{Column: row.Column{Type: row.Type{Engine: row.SQLite}}}}}
	f.Fuzz(func(t *testing.T, text string) {
		_, _ = key.Unpack(row.TextValue(text))
		text = strings.ToValidUTF8(text, "")
		packed, _ := json.Marshal([]any{nil, []any{map[string]string{"0": "'" + strings.ReplaceAll(text, "'", "''") + "'"}}})
		keys, err := key.Unpack(row.TextValue(string(packed)))
		if err != nil || len(keys) != 1 || keys[0][0].Text() != text {
			t.Fatalf("got %v and the error %v for %s", keys, err, packed)
		}
	})
}
