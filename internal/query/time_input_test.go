package query_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ncruces/go-sqlite3"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

// timesTable makes the table t, whose column c has an index and the given values.
func timesTable(t *testing.T, declared, values string) (sqliteDatabase, *row.Table, []row.Row) {
	conn, err := sqlite3.Open(":memory:")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	err = conn.Exec("CREATE TABLE t (id INTEGER PRIMARY KEY, c " + declared + ");" +
		"CREATE INDEX by_c ON t (c); INSERT INTO t (c) VALUES " + values)
	if err != nil {
		t.Fatal(err)
	}
	db := sqliteDatabase{conn}
	var rows []row.Row
	db.run(t, query.Statement{SQL: "SELECT * FROM t ORDER BY id"}, func(stmt *sqlite3.Stmt) {
		rows = append(rows, row.Row{sqliteCell(stmt, 0), sqliteCell(stmt, 1)})
	})
	name, collation, _ := strings.Cut(declared, " COLLATE ")
	column := testColumn{name: "c", typ: row.SQLiteType(name, collation, false)}
	return db, table(row.SQLite, []testColumn{column}), rows
}

func TestValueThatIsNoTimeComparesAsStored(t *testing.T) {
	t.Parallel()
	const values = `('apple'), ('zebra'), (''), (NULL), (x'00'), ('!'), ('1 a'), ('2027-01-05 tea'),
		('2027-01-05Tea'), ('2027-13-45'), ('2027-01-0'), ('3000 years')`
	const at = "'2027-01-05T00:00:00-05:00'"
	asLiterals := strings.NewReplacer("$p", at, "$all", "("+at+")")
	for _, declared := range []string{"TEXT", "TEXT COLLATE NOCASE", "INTEGER", "NUMERIC", ""} {
		db, tab, rows := timesTable(t, declared, values)
		for _, where := range []string{
			"c > $p", "c >= $p", "c < $p", "$p >= c", "c = $p", "c <> $p", "c > " + at,
			"c BETWEEN $p AND 'b'", "c NOT BETWEEN '!' AND $p", "c IN ($p, 'apple')",
			"c NOT IN ($p, 'apple')", "c IN $all", "c NOT IN $all", "c IS DISTINCT FROM $p",
		} {
			def := query.Definition{Name: "q", Where: where, Input: map[string]query.Param{}}
			input := "{}"
			if strings.Contains(where, "$p") {
				def.Input["p"] = query.Param{Type: "timestamptz"}
				input = `{"p":"2027-01-05T00:00:00-05:00"}`
			} else if strings.Contains(where, "$all") {
				def.Input["all"] = query.Param{Type: "timestamptz", List: true}
				input = `{"all":["2027-01-05T00:00:00-05:00"]}`
			}
			q, err := query.Compile(def, tab)
			if err != nil {
				t.Fatal(err)
			}
			in, err := q.Input([]byte(input), nil)
			if err != nil {
				t.Fatal(err)
			}
			b, err := q.Bind(in)
			if err != nil {
				t.Fatal(err)
			}
			want := db.truths(t, query.Statement{SQL: asLiterals.Replace(where)})
			if got := db.truths(t, b.PredicateSQL()); got != want {
				t.Errorf("%s in a %q column: SQL gives %s, want %s", where, declared, got, want)
			}
			for i, r := range rows {
				if got := b.Match(r).String()[0]; got != want[i] && q.Class != query.Rerun {
					t.Errorf("%s in a %q column: %v matches as %c", where, declared, r[1], got)
				}
			}
		}
	}
}

// The rows are 04:00, 05:00 and 06:00 in three formats, then NULL and a word.
const mixedTimes = `(1615694400000), ('2021-03-14 05:00:00'), ('2021-03-14T01:00:00-05:00'),
	(NULL), ('never')`

func TestStatementComparesInstants(t *testing.T) {
	t.Parallel()
	db, tab, _ := timesTable(t, "DATETIME", mixedTimes)
	args := []any{
		"2021-03-14T14:00:00+09:00", "2021-03-14T06:00:00.000Z", "2021-03-14",
		`["2021-03-14T04:00:00Z","never"]`,
	}
	for condition, want := range map[string]string{
		"c >= ?1":                                     "fttut",
		"(?1) > t.c":                                  "tffuf",
		`"c" == ?1 OR c = ?2`:                         "fttuf",
		"NOT c != ?1":                                 "ftfuf",
		"c IS NOT ?1":                                 "tfttt",
		"c IS NOT DISTINCT FROM ?1":                   "ftfff",
		"c > ?3":                                      "tttut",
		"c BETWEEN ?1 AND ?2 AND id > 2":              "fftuf",
		"NOT c NOT BETWEEN ?1 AND ?2":                 "fttuf",
		"?1 BETWEEN c AND c":                          "ftfuf",
		"c BETWEEN ?1 AND 'a' || lower(?2)":           "fttuf",
		"c IN (?1, hex(x'00'), 1<<2)":                 "ftfuf",
		"c IN (?1, (?2))":                             "fttuf",
		"c NOT IN (SELECT +value FROM json_each(?4))": "fttuf",
		"CASE WHEN c < ?1 THEN 1 ELSE 0 END":          "tffff",
		"1 = c < ?1":                                  "tffuf",

		// These stay as they are written.
		"c = unixepoch(?2) * 1000 - 7200000":    "tffuf",
		"?1 IS TRUE":                            "ttttt",
		"c = ?1 || ''":                          "fffuf",
		"'' || c = ?1":                          "fffuf",
		"c = ?1 COLLATE NOCASE":                 "fffuf",
		"?1 < CASE id WHEN 1 THEN 'a' END":      "tuuuu",
		"?1 < x'00' AND ?1 > ?2 AND ?1 <> 'c'":  "ttttt",
		"c IN (SELECT datetime(?1))":            "ftfuf",
		"/* c = ?1 */ 'c = ?1' = 'c = ?' || 1 ": "ttttt",
	} {
		s := query.Statement{SQL: "(" + condition + ") AND ?4 IS NOT NULL", Args: args}
		s = query.CompareInstants(s, []int{0, 1, 2, 3}, []*row.Table{tab})
		if got := db.truths(t, s); got != want {
			t.Errorf("%s = %s, want %s", condition, got, want)
		}
	}
}

// Otherwise a time would pass a check of the input, and still find the row with the id 1.
func TestStatementTakesNoTimeForAnID(t *testing.T) {
	t.Parallel()
	db, tab, _ := timesTable(t, "INTEGER", "(1)")
	for _, condition := range []string{"c = ?1", "c IN (?1)", "c IS ?1", "NOT c <> ?1"} {
		s := query.Statement{SQL: "(" + condition + ")", Args: []any{"1970-01-01T00:00:01Z"}}
		if got := db.truths(t, query.CompareInstants(s, []int{0}, []*row.Table{tab})); got != "f" {
			t.Errorf("%s = %s for an undeclared input", condition, got)
		}
		if got := db.truths(t, query.CompareInstants(s, []int{0}, []*row.Table{tab}, 0)); got != "t" {
			t.Errorf("%s = %s for an input that is declared as a time", condition, got)
		}
	}
}

func TestStatementKeepsMicrosecondsAndItsIndex(t *testing.T) {
	t.Parallel()
	for _, declared := range []string{"TEXT", "INTEGER", "DATETIME"} {
		const values = "('2021-03-14T05:00:00.000100Z'), ('2021-03-14T05:00:00.000200Z')"
		db, tab, _ := timesTable(t, declared, values)
		s := query.Statement{
			SQL:  "SELECT id, max(c) AS m FROM t WHERE c > ?1 GROUP BY +id HAVING m > ?1",
			Args: []any{"2021-03-14T05:00:00.000100Z"},
		}
		s = query.CompareInstants(s, []int{0}, []*row.Table{tab})
		if got := fmt.Sprint(db.ids(t, s)); got != "[2]" {
			t.Errorf("%s: rows = %s, want [2]", declared, got)
		}
		s.SQL = "EXPLAIN QUERY PLAN " + s.SQL
		db.run(t, s, func(stmt *sqlite3.Stmt) {
			if step := stmt.ColumnText(3); strings.HasPrefix(step, "SCAN t") {
				t.Errorf("%s: the plan has %s", declared, step)
			}
		})
	}
}
