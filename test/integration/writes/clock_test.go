package writes_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/timeformat"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/internal/write"
)

func statementFor(t *testing.T, db feed.Database, table, rule string) feed.Select {
	catalog := query.Catalog{Table: func(name row.Name) (*row.Table, error) { return db.Table(t.Context(), name) }}
	described := must(catalog.Table(row.ParseName(db.Engine(), table)))
	q := must(query.CompileWith(query.Definition{Name: "q", Visible: rule}, described, catalog))
	s := must(q.Bind(must(q.Input(nil, nil)))).SQL(query.Read{})
	return feed.Select{Table: described, SQL: s.SQL, Args: s.Args}
}

func read(t *testing.T, db feed.Database, q feed.Select) (rows []row.Row) {
	err := db.Read(t.Context(), func(s feed.Snapshot) (err error) {
		rows, err = s.Select(t.Context(), q)
		return err
	})
	if err != nil {
		t.Fatalf("%s: %v", q.SQL, err)
	}
	return rows
}

// selected returns the sorted ids of the rows that a rule admits.
func selected(t *testing.T, db feed.Database, table, rule string) (ids []string) {
	for _, r := range read(t, db, statementFor(t, db, table, rule)) {
		ids = append(ids, r[0].Text())
	}
	slices.Sort(ids)
	return ids
}

func textsOf(at time.Time) (texts []string) {
	for _, layout := range []string{time.RFC3339Nano, "2006-01-02 15:04:05.000 -07:00", "2006-01-02 15:04:05.999999 -0700 MST", "2006-01-02T15:04-07"} {
		for _, hours := range []int{0, 14, -12} {
			texts = append(texts, at.In(time.FixedZone("ZONE", hours*3600)).Format(layout))
		}
	}
	return append(texts, at.UTC().Format(time.DateTime))
}

// formsOf returns a time as SQL values, in each form that a type of column can hold.
func formsOf(at time.Time, typ string) (values []string) {
	if typ != "bigint" {
		for _, text := range textsOf(at) {
			values = append(values, literal(text))
		}
	}
	if typ != "text" {
		values = append(values, literal(at.Unix()), literal(at.UnixMilli()), literal(at.UnixMicro()), literal(at.UnixNano()))
	}
	if typ == "datetime" {
		values = append(values, fmt.Sprintf("julianday(%d, 'unixepoch')", at.Unix()), fmt.Sprint(at.Unix(), ".25"))
	}
	return values
}

func timeTypes(db *app.Database) []string {
	if db.Kind == app.SQLite {
		return []string{"text", "bigint", "datetime"}
	}
	return []string{"text", "bigint"}
}

func TestPlainNowComparesInstants(t *testing.T) {
	t.Parallel()
	app.OnDatabases(t, func(t *testing.T, sql *app.Database) {
		db := sql.Open(app.OpenOptions{})
		for _, typ := range timeTypes(sql) {
			table, ids := "of_"+typ, map[string][]string{}
			values := map[string][]string{
				"past":   formsOf(time.Now().Add(-30*time.Minute), typ),
				"future": formsOf(time.Now().Add(30*time.Minute), typ),
				"null":   {"NULL"},
			}
			if typ != "bigint" {
				values["bad"] = []string{"'never'", "'now'", "''", "'2999-02-30'", "'3/1/1999'"}
			}
			if typ != "text" {
				values["past"] = append(values["past"], "0", "-1", "100000000000")
				values["future"] = append(values["future"], "253402300799", "9223372036854775807")
			}
			script := fmt.Sprintf("CREATE TABLE %s (id text NOT NULL PRIMARY KEY, at %s);", table, typ)
			for kind, all := range values {
				for _, v := range all {
					id := kind + " " + strings.ReplaceAll(v, "'", "")
					ids[kind] = append(ids[kind], id)
					script += fmt.Sprintf("INSERT INTO %s VALUES ('%s', %s);", table, id, v)
				}
			}
			sql.Exec(script)
			const same = " FROM @ i WHERE i.id = outer.id"
			for rule, kinds := range map[string]string{
				"at > $now":                "future",
				"at >= $now":               "future",
				"at <= $now":               "past",
				"NOT at >= $now":           "past",
				"at = $now":                "",
				"at IS DISTINCT FROM $now": "past future null",
				"at IS NULL OR $now < at":  "future null",
				"coalesce(at, at) > $now":  "future",
				"NOT EXISTS (SELECT 1" + same + " AND at > $now)":  "past null",
				"id NOT IN (SELECT id FROM @ WHERE NOT at > $now)": "future null",
				"(SELECT count(*)" + same + " AND at > $now) = 0":  "past null",
				"(SELECT count(*)" + same + " AND at > $now) > 0":  "future",
				"(SELECT max(at)" + same + ") <= $now":             "past",
			} {
				var want []string
				for kind := range strings.FieldsSeq(kinds) {
					want = append(want, ids[kind]...)
				}
				slices.Sort(want)
				if got := selected(t, db, table, strings.ReplaceAll(rule, "@", table)); !slices.Equal(got, want) {
					t.Errorf("%s: %s admits %q, want %q", typ, rule, got, want)
				}
			}
		}
	})
}

func TestSQLAndMemoryReadTheSameInstants(t *testing.T) {
	t.Parallel()
	app.OnDatabases(t, func(t *testing.T, sql *app.Database) {
		db, rng := sql.Open(app.OpenOptions{}), rand.New(rand.NewPCG(1, 2))
		types := timeTypes(sql)
		if sql.Kind == app.SQLite {
			types = append(types, "text DEFAULT (unixepoch())")
		}
		for n, typ := range types {
			var values []string
			for range 60 {
				at := time.Unix(rng.Int64N(4e9), rng.Int64N(1e9))
				values = append(append(values, formsOf(at, typ)...), literal(rng.Int64()>>rng.IntN(63)))
				for _, text := range formsOf(at, "text") {
					const damage = "0123456789:.-+ TZ\n"
					i := 1 + rng.IntN(len(text)-2)
					if typ != "bigint" {
						values = append(values, text[:i]+"'", text[:i]+string(damage[rng.IntN(len(damage))])+text[i+rng.IntN(2):])
					}
				}
			}
			for i, v := range values {
				values[i] = fmt.Sprintf("(%d, %s)", i, v)
			}
			name := fmt.Sprint("times", n)
			sql.Exec(fmt.Sprintf("CREATE TABLE %s (id integer PRIMARY KEY, at %s); INSERT INTO %[1]s VALUES %[3]s", name, typ, strings.Join(values, ",")))
			column := must(db.Table(t.Context(), row.ParseName(db.Engine(), name))).Columns[1]
			reader := timeformat.ReaderOf(column)
			result := &row.Table{Engine: db.Engine(), Columns: []row.Column{column, {Type: row.Type{Kind: row.Float, Engine: db.Engine()}}}}
			for _, r := range read(t, db, feed.Select{Table: result, SQL: "SELECT at, 0.0 + " + reader.SQL("at") + " FROM " + name}) {
				if millis, ok := reader.Instant(r[0]); ok == r[1].IsNull() || ok && millis != r[1].Float() {
					t.Errorf("%s %q is %v, %v in memory, and %v in SQL", typ, r[0], millis, ok, r[1])
				}
			}
		}
	})
}

func TestComparisonsOfInstantsUseAnIndex(t *testing.T) {
	t.Parallel()
	app.OnDatabases(t, func(t *testing.T, sql *app.Database) {
		db := sql.Open(app.OpenOptions{})
		for _, typ := range timeTypes(sql) {
			sql.Exec(fmt.Sprintf(`CREATE TABLE of_%s (id text NOT NULL PRIMARY KEY, at %[1]s); CREATE INDEX by_%[1]s ON of_%[1]s (at);
				WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 5000) INSERT INTO of_%[1]s SELECT i, %s FROM n`,
				typ, formsOf(time.Now().AddDate(-1, 0, 0), typ)[0]))
			explain, columns := "EXPLAIN QUERY PLAN ", 4
			if sql.Kind != app.SQLite {
				explain, columns = "EXPLAIN ", 1
				sql.Exec("ANALYZE of_" + typ)
			}
			for _, rule := range []string{"at > $now", "at <= $now - interval '2 years'"} {
				q := statementFor(t, db, "of_"+typ, rule)
				unordered, _, _ := strings.Cut(q.SQL, " ORDER BY ")
				q.SQL = explain + unordered
				q.Table = &row.Table{Engine: db.Engine(), Columns: slices.Repeat(q.Table.Columns[:1], columns)}
				if plan := fmt.Sprint(read(t, db, q)); !strings.Contains(plan, "by_"+typ) {
					t.Errorf("%s: %s has the plan %s", typ, rule, plan)
				}
			}
		}
	})
}

func TestAWriteHasOneClock(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		columns := "exact timestamptz DEFAULT now(), rounded timestamptz(3) DEFAULT now(), own timestamptz"
		if w.kind == onSQLite {
			columns = "exact text DEFAULT (strftime('%Y-%m-%dT%H:%M:%fZ')), rounded datetime DEFAULT CURRENT_TIMESTAMP, own datetime"
		}
		w.exec("CREATE TABLE posts (id integer PRIMARY KEY, " + columns + ")")
		if w.kind == onPolicies {
			w.exec("GRANT ALL ON posts TO app_user; ALTER TABLE posts ENABLE ROW LEVEL SECURITY; CREATE POLICY due ON posts USING (own <= now())")
		}
		secured := w.kind == onPolicies
		check(w.node.Entity(tidewire.Entity{Name: "post", From: "posts", RowSecurity: secured, Visible: "exact <= $now AND rounded <= $now AND own = $now"}))
		check(w.node.Entity(tidewire.Entity{Name: "unruled", From: "posts", RowSecurity: secured}))
		insert := tidewire.Write{Entity: "post", Insert: object{"id": "$id", "own": "$now"}}
		check(w.node.Mutation(tidewire.Mutation{
			Name: "required", Guard: tidewire.Public, Write: &insert, Require: "NOT EXISTS (SELECT 1 FROM posts WHERE own > $now)",
		}))
		check(w.node.Mutation(tidewire.Mutation{
			Name: "byPolicy", Guard: tidewire.Public, Write: &tidewire.Write{Entity: "unruled", Insert: insert.Insert}, Require: "TRUE",
		}))
		steps := w.declare(tidewire.Write{Steps: []write.Step{
			{Entity: "post", Insert: insert.Insert}, {Entity: "post", Key: object{"id": "$id"}, Update: object{"own": "$now"}},
		}})
		for i, name := range slices.Repeat([]string{w.declare(insert), "required", "byPolicy", steps}, 10) {
			w.wantVerdict("ann", name, object{"id": i}, "ok")
		}
	})
}
