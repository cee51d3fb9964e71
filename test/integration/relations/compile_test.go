package relations_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

// The compiled SQL, and the evaluation in memory over the watched rows alone, give the database's
// answer.
func TestRandomSubqueriesAtRest(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		db = inOtherZone(db)
		r, seen := testenv.Rand(t), map[query.Truth]int{}
		for i := range testenv.Size(1, 6) {
			w := newWorld(db, r, fmt.Sprint("w", i))
			for range 50 {
				q, actor := w.query("q"), r.IntN(3)
				b, oracle := bind(q, "", claimsOf(actor)), w.oracle(q.Definition, actor)
				want := w.reference.rows(q.Table, oracle)
				if got := db.rows(q.Table, b.SQL(query.Read{})); ids(got) != ids(want) {
					t.Fatalf("%s\ngot %s, want %s", oracle.SQL, ids(got), ids(want))
				}
				if db.Engine() == row.MySQL {
					w.compareReadsOnOneConnection(db, q)
				}
				sets := b.NewSets()
				for _, watch := range q.Watches() {
					rows := map[row.Value]row.Row{}
					for _, r := range db.rows(watch.Query.Table, must(sets.Bind(watch)).SQL(query.Read{})) {
						rows[watch.Query.Table.KeyOf(r)] = r
					}
					if r.IntN(10) > 0 { // otherwise as if it were too large
						sets.Load(watch, rows)
					}
				}
				for _, r := range db.rows(q.Table, query.Statement{SQL: "SELECT * FROM " + q.Definition.From}) {
					shown := slices.ContainsFunc(want, func(o row.Row) bool { return slices.Equal(o, r) })
					got := sets.Match(r)
					if seen[got]++; got != query.Unknown && (got == query.True) != shown || shown && must(sets.Route()).Match(r) != query.True {
						t.Fatalf("%s\nrow %v: %v in memory, %v in the database", oracle.SQL, r, got, shown)
					}
				}
			}
		}
		if seen[query.True]+seen[query.False] < seen[query.Unknown] || min(seen[query.True], seen[query.False]) < 50 {
			t.Errorf("too few rows were decided: %v", seen)
		}
	})
}

func TestEverydayFilters(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		ddl := `CREATE TABLE posts (id integer PRIMARY KEY, title text, value varchar(9)[], meta jsonb, at timestamp DEFAULT CURRENT_TIMESTAMP);
			INSERT INTO posts VALUES (1, '100% Cats', ARRAY['a','b'], '{"kind":"x","n":10,"o":{"p":["q"]}}', '2001-01-01 00:00:00'), (3, NULL, NULL, NULL, '2999-01-01 00:00:00');
			INSERT INTO posts (id, title, value, meta) VALUES (2, 'a_b\ dogs', ARRAY['b'], '{"kind":"y","n":9}')`
		cases := [][3]string{
			{`contains(title, $q)`, `"%"`, "1"},
			{`contains(title, $q)`, `"_"`, "2"},
			{`contains(title, $q)`, `"\\"`, "2"},
			{`contains(title, $q)`, `"cAT"`, "1"},
			{`NOT contains(title, '%')`, ``, "2"},
			{`$q IS NULL OR contains(title, $q)`, `null`, "1 2 3"},
			{`title LIKE '%' || $q || '%'`, `"d_g"`, "2"},
			{`lower(title) = lower($q)`, `"100% CATS"`, "1"},
			{`coalesce(title, '') = ''`, ``, "3"},
			{`$q = ANY(value)`, `"a"`, "1"},
			{`$q <> ALL(value)`, `"a"`, "2"},
			{`value @> $q`, `["b","a"]`, "1"},
			{`value @> $q`, `[]`, "1 2"},
			{`$q IS NULL OR value && $q`, `["a","z"]`, "1"},
			{`value <@ ARRAY['b', $q]`, `"z"`, "2"},
			{`NOT value && $q`, `null`, ""},
			{`id = ANY(ARRAY[1, 3])`, ``, "1 3"},
			{`meta->>'kind' = $q`, `"y"`, "2"},
			{`(meta->>'n')::int > $q`, `9`, "1"},
			{`meta->'o'->'p'->>0 IN ('q', 'it''s')`, ``, "1"},
			{`CAST(id AS text) = $q`, `"2"`, "2"},
			{`at <= $now`, ``, "1 2"},
			{`at BETWEEN $now - interval '1 hour' AND $now + INTERVAL '2 months 1 day'`, ``, "2"},
			{`$q = 'all' OR title = $q`, `"all"`, "1 2 3"},
		}
		if db.Engine() == row.SQLite {
			ddl = strings.NewReplacer("varchar(9)[]", "text", "ARRAY['a','b']", `'["a","b"]'`, "ARRAY['b']", `'["b"]'`).Replace(ddl)
		} else {
			cases = append(cases, [][3]string{
				{`meta @> $q`, `{"kind":"x"}`, "1"},
				{`meta @> '{"n":9}'::jsonb`, ``, "2"},
				{`meta ? $q`, `"o"`, "1"},
				{`value @> '{a}'`, ``, "1"},
				{`to_tsvector('english', coalesce(title, '') || ' pets') @@ websearch_to_tsquery('english', $q)`, `"pet -dog &("`, "1 3"},
			}...)
		}
		db.exec(ddl)
		table := db.table("posts")
		for _, c := range cases {
			q, err := query.Compile(query.Definition{Name: "q", Where: c[0], Every: time.Minute}, table)
			if err != nil {
				t.Errorf("%s: %v", c[0], err)
				continue
			}
			if c[1] != "" {
				c[1] = `{"q":` + c[1] + `}`
			}
			b := bind(q, c[1], "")
			rows := db.rows(table, b.SQL(query.Read{}))
			if ids(rows) != c[2] || slices.ContainsFunc(rows, func(r row.Row) bool { return b.Match(r) != query.True }) {
				t.Errorf("%v: got %q, or a row was not routed", c, ids(rows))
			}
		}
	})
}

// A thread of comments must not cost as much as all the tasks that its reader may see.
func TestPinnedRuleLooksUpOneRow(t *testing.T) {
	t.Parallel()
	db := openSQLite(t)
	db.exec(trackerDDL)
	e := start(db)
	declareTracker(t, e.Engine)
	s := bind(e.open("thread", `{"task":1}`, 1).Query(), `{"task":1}`, claimsOf(1)).SQL(query.Read{})
	s.SQL = "EXPLAIN QUERY PLAN " + s.SQL
	plan := fmt.Sprint(db.rows(&row.Table{Engine: row.SQLite, Columns: make([]row.Column, 4)}, s))
	if strings.Count(plan, "INTEGER PRIMARY KEY (rowid=?)") != 2 || strings.Contains(plan, "SCAN _s") {
		t.Error(plan)
	}
}
