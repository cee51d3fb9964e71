package lineage_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/lineage"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/live/row"
)

var (
	table   = &row.Table{Name: row.Name{Table: "t"}, Columns: []row.Column{{Name: "a"}}}
	columnA = sqltx.Column{Column: table.Columns[0], Table: table.Name, Origin: "a"}
)

// Each statement returns the column t.a twice. The values name the sources of both.
var rowsOfStatements = map[string]string{
	`UPDATE t x SET a = 1 FROM t "X" RETURNING "X".a, X.a`:                              "X x",
	"UPDATE t x SET a = x.a IS DISTINCT FROM y.a FROM t y RETURNING *":                  "x y",
	"DELETE FROM ONLY s.t USING (u JOIN t AS y ON true) RETURNING y.*, s.t.a AS from":   "y t",
	"INSERT INTO t VALUES ($a) ON CONFLICT DO UPDATE SET a = 1 RETURNING old.a, new.a":  "old new",
	"MERGE INTO t x USING t y ON true WHEN MATCHED THEN DELETE RETURNING *":             "y x",
	"WITH u AS (DELETE FROM t RETURNING a) SELECT * FROM u x, u y":                      "x.t y.t",
	"WITH t AS (DELETE FROM t x RETURNING a) SELECT t.a, y.a FROM t, s.t y":             "t.x y",
	"WITH u AS (DELETE FROM t RETURNING a) SELECT a, b FROM u, (TABLE t) x (b)":         "u.t ",
	"UPDATE t SET a = 1 RETURNING (SELECT a FROM t y), (SELECT a FROM t UNION TABLE t)": ".y ",
}

func TestRowsTellTheMentionsOfATableApart(t *testing.T) {
	for sql, want := range rowsOfStatements {
		rows := lineage.Parse(sql, sqltext.PostgreSQL).Rows([]sqltx.Column{columnA, columnA})
		if got := regexp.MustCompile(`@\d+`).ReplaceAllString(rows[0].ID()+" "+rows[1].ID(), ""); got != want {
			t.Errorf("%s: got %q, want %q", sql, got, want)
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
		"NEW := changed(NEW);":                                true,
		"CALL change(NEW);":                                   true,
		"RETURN NEW #= hstore('a', '1');":                     true,
	} {
		if got := lineage.TriggerMaySet("BEGIN "+body+" RETURN NEW; END", "a"); got != want {
			t.Errorf("%s: got %v, want %v", body, got, want)
		}
	}
}

func FuzzWithKeys(f *testing.F) {
	for sql := range rowsOfStatements {
		f.Add(sql)
	}
	f.Fuzz(func(t *testing.T, sql string) {
		lineage.TriggerMaySet(sql, "a")
		for _, dialect := range []sqltext.Dialect{sqltext.PostgreSQL, sqltext.SQLite} {
			s := lineage.Parse(sql, dialect)
			for _, from := range s.Rows([]sqltx.Column{columnA, columnA}) {
				isKnown := s.StoredParams(from, table, "a") != nil || s.IsPredictable(from, "a", func(string) bool { return true })
				keyed, hasKey := s.WithKeys([]lineage.Key{{Row: from, Column: "id"}})
				if from == nil && (isKnown || hasKey) {
					t.Fatal("an unknown row has a key or a known value")
				}
				if hasKey && !onlyInserts(sql, keyed) {
					t.Fatalf("%q has lost a part of the statement", keyed)
				}
			}
		}
	})
}

func onlyInserts(original, changed string) bool {
	for i := range len(original) {
		at := strings.IndexByte(changed, original[i])
		if at < 0 {
			return false
		}
		changed = changed[at+1:]
	}
	return true
}
