package integration_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/internal/write"
	"github.com/tidewire/tidewire/wire"
)

// thingWriter serves one mutation on the table things, and returns a function that requests it.
func thingWriter(t *testing.T, db table, w tidewire.Write) func(input string) written {
	entity := tidewire.Entity{Name: "thing", From: "things"}
	for _, values := range []map[string]any{w.Insert, w.Update} {
		for name := range values {
			w.Entity, entity.Writable = entity.Name, append(entity.Writable, name)
		}
	}
	s := start(t, ofAcme(tidewire.Options{}, db.Database), func(n *tidewire.Node) error {
		return errors.Join(n.Entity(entity),
			n.Mutation(tidewire.Mutation{Name: "write", Guard: tidewire.Public, Write: &w}))
	})
	s.awaitStartupCheck()
	a, key := &notes{t: t, server: s}, 0
	return func(input string) written {
		key++
		return a.mutate("/write", "", fmt.Sprint(key), `{"input":`+input+`}`)
	}
}

func (db table) wantText(t *testing.T, sql, text string) {
	t.Helper()
	if got := db.text(sql); got != text {
		t.Errorf("%s = %s, want %s", sql, got, text)
	}
}

func TestDeclaredWritesFollowColumnTypes(t *testing.T) {
	t.Parallel()
	for name, w := range map[string]tidewire.Write{
		"insert": {Insert: map[string]any{"id": "$id", "v": "$v"}},
		"update": {Update: map[string]any{"v": "$v"}},
		"sql":    {SQL: []string{`UPDATE things SET v = $v WHERE id = $id`}},
	} {
		t.Run(name, func(t *testing.T) {
			if name == "insert" {
				testenv.Rare(t)
			}
			onDatabases(t, func(t *testing.T, db table) { followColumnTypes(t, db, w) })
		})
	}
}

func followColumnTypes(t *testing.T, db table, w tidewire.Write) {
	db.exec(`CREATE TABLE things (id int PRIMARY KEY, v int); INSERT INTO things VALUES (1, 1)`)
	ask := thingWriter(t, db, w)
	to := func(name string) string {
		if db.Engine() == row.SQLite {
			return `ALTER TABLE things DROP COLUMN v; ALTER TABLE things ADD COLUMN v ` + name
		}
		return `ALTER TABLE things ALTER v TYPE ` + name + ` USING NULL`
	}
	steps := [][3]string{
		{`SELECT 1`, `2`, `2`},
		{to("bigint"), `5000000000`, `5000000000`},
		{to("numeric"), `1.5`, `1.5`},
		{to("jsonb"), `[1]`, `[1]`},
		{to("text"), `"hi"`, `hi`},
	}
	if db.Engine() == row.PostgreSQL {
		steps = append(steps, [][3]string{
			{to("jsonb"), `"12"`, `"12"`},
			{`CREATE TYPE state AS ENUM ('todo'); ` + to("state"), `"todo"`, `todo`},
			{`ALTER TYPE state ADD VALUE 'done'`, `"done"`, `done`},
			{`ALTER TYPE state RENAME VALUE 'todo' TO 'open'`, `"open"`, `open`},
		}...)
	}
	steps = append(steps, steps[len(steps)-1])
	steps[len(steps)-1][0] = `ALTER TABLE things ADD COLUMN added int`
	var got written
	for _, step := range steps {
		if db.exec(step[0]); w.Insert != nil {
			db.exec(`DELETE FROM things`)
		}
		got = ask(`{"id":1,"v":` + step[1] + `}`)
		want(t, got, 200, "")
		db.wantText(t, `SELECT v FROM things`, step[2])
	}
	if w.SQL == nil && !strings.Contains(fmt.Sprintf("%s", got.Records), `"added"`) {
		t.Errorf("the new column is missing from %s", got.Records)
	}
	db.exec(`ALTER TABLE things DROP COLUMN v`)
	want(t, ask(`{"id":1,"v":null}`), 404, wire.CodeMutationUnknown)
}

func TestDeclaredWritesThatWaitForAMigrationUseItsTypes(t *testing.T) {
	t.Parallel()
	for _, w := range []tidewire.Write{
		{Update: map[string]any{"v": "$v"}},
		{SQL: []string{`UPDATE things SET v = $v WHERE id = $id`}},
	} {
		onEngine(t, app.Postgres, func(t *testing.T, db table) {
			db.exec(`CREATE TABLE things (id int PRIMARY KEY, v jsonb); INSERT INTO things VALUES (1)`)
			ask := thingWriter(t, db, w)
			want(t, ask(`{"id":1,"v":1}`), 200, "")
			migration := db.begin(`ALTER TABLE things ALTER v TYPE text`)
			done := make(chan written, 1)
			go func() {
				defer close(done)
				done <- ask(`{"id":1,"v":"hi"}`)
			}()
			testenv.Eventually(t, "a waiting write", func() bool {
				return db.text(`SELECT pid FROM pg_locks WHERE relation = 'things'::regclass AND NOT granted`) != ""
			})
			if err := migration.Commit(); err != nil {
				t.Fatal(err)
			}
			want(t, <-done, 200, "")
			db.wantText(t, `SELECT v FROM things`, "hi")
		})
	}
}

func TestDeclaredTimesMatchTheColumn(t *testing.T) {
	t.Parallel()
	onDatabases(t, func(t *testing.T, db table) {
		cases := [][3]string{ // column, value, length of the stored text
			{`bigint`, "$now.ms", "13"},
			{`bigint`, "$now.s", "10"},
			{`text`, "$now.sql", "19"},
			{`text`, "$now.iso", "24"},
			{`text`, "$now.local", "23"},
			{`text`, "$now.date", "10"},
		}
		cases = append(cases, map[row.Engine][][3]string{
			row.SQLite: {
				{`INTEGER DEFAULT (unixepoch())`, "$now", "10"},
				{`BIGINT DEFAULT (strftime('%s', 'now'))`, "$now", "10"},
				{`DATETIME DEFAULT (cast(unixepoch('subsec') * 1000 AS integer))`, "$now", "13"},
				{`TEXT DEFAULT CURRENT_TIMESTAMP`, "$now", "19"},
				{`DATETIME DEFAULT (strftime('%Y-%m-%dT%H:%M:%fZ'))`, "$now", "24"},
				{`DATETIME DEFAULT CURRENT_TIMESTAMP`, "$now.ms", "13"},
			},
			row.PostgreSQL: {
				{`int`, "$now", "10"},
				{`bigint DEFAULT extract(epoch FROM now())`, "$now", "10"},
				{`bigint DEFAULT extract(epoch FROM now()) * 1000`, "$now", "13"},
			},
		}[db.Engine()]...)
		columns, values := "id int PRIMARY KEY", map[string]any{"id": 1}
		for i, c := range cases {
			columns += fmt.Sprintf(", c%d %s", i, c[0])
			values[fmt.Sprint("c", i)] = c[1]
		}
		db.exec(`CREATE TABLE things (` + columns + `)`)
		want(t, thingWriter(t, db, tidewire.Write{Insert: values})(`{}`), 200, "")
		for i, c := range cases {
			db.wantText(t, fmt.Sprintf(`SELECT length(CAST(c%d AS text)) FROM things`, i), c[2])
		}
	})
}

func TestDeclaredInputBounds(t *testing.T) {
	t.Parallel()
	onDatabases(t, func(t *testing.T, db table) {
		columns, input, values := "", "", map[string]any{"id": "$id", "v": "$v"}
		for i := range 100 {
			name := fmt.Sprint("c", i)
			columns, input, values[name] = columns+", "+name+" int", input+`,"`+name+`":7`, "$"+name
		}
		db.exec(`CREATE TABLE things (id int PRIMARY KEY, v jsonb` + columns + `)`)
		ask := thingWriter(t, db, tidewire.Write{Insert: values})
		nested := func(n int) string { return strings.Repeat("[", n) + strings.Repeat("]", n) }
		for _, v := range []string{nested(256), `[1e131000]`, `1,"v":2`} {
			want(t, ask(`{"id":1,"v":`+v+`}`), 400, wire.CodeInputInvalid)
		}
		want(t, ask(`{"id":1,"v":`+nested(255)+input+`}`), 200, "")
		db.wantText(t, `SELECT c99 FROM things`, "7")
		db.exec(`ALTER TABLE things ADD COLUMN big text DEFAULT '` + strings.Repeat("x", 300<<10) + `'`)
		want(t, ask(`{"id":2}`), 400, wire.CodeInputInvalid)
	})
}

func TestDeclaredConflictsIgnoreServerValues(t *testing.T) {
	t.Parallel()
	onDatabases(t, func(t *testing.T, db table) {
		db.exec(`CREATE TABLE things (id int PRIMARY KEY, v int, at bigint, editor text);
			INSERT INTO things VALUES (1, 1, 2, 'bob')`)
		ask := thingWriter(t, db, tidewire.Write{
			Conflict: true, Update: map[string]any{"v": "$v", "at": "$now.ms", "editor": "$actor.id"},
		})
		const edit = `{"id":1,"v":2},"before":{"v":1,"at":1,"editor":"ann"}`
		want(t, ask(edit), 200, "")
		want(t, ask(edit), 409, wire.CodeConflict)
	})
}

func TestDeclaredStatementsRejectBadValues(t *testing.T) {
	t.Parallel()
	onDatabases(t, func(t *testing.T, db table) {
		db.exec(`CREATE TABLE things (id INTEGER PRIMARY KEY, at bigint)`)
		ask := thingWriter(t, db, tidewire.Write{SQL: []string{
			`INSERT INTO things VALUES ($id, $now.s)`, `SELECT count(*) FROM json_each($ids)`,
		}})
		want(t, ask(`{"id":"x","ids":{}}`), 403, wire.CodeMutationRefused)
		want(t, ask(`{"id":1,"ids":"x"}`), 403, wire.CodeMutationRefused)
		want(t, ask(`{"id":1,"ids":{}}`), 200, "")
		db.wantText(t, `SELECT length(CAST(at AS text)) FROM things`, "10")
	})
}

// onEngine runs a test on one of the databases.
func onEngine(t *testing.T, kind app.Kind, test func(t *testing.T, db table)) {
	t.Run(string(kind), func(t *testing.T) {
		t.Parallel()
		test(t, tableOf(app.NewDatabase(t, kind)))
	})
}

func TestDeclaredWritesNeverReplaceAnotherRow(t *testing.T) {
	t.Parallel()
	for input, w := range map[string]tidewire.Write{
		`{"id":2,"v":3}`: {Insert: map[string]any{"id": "$id", "v": "$v"}},
		`{"id":1,"v":2}`: {Update: map[string]any{"v": "$v"}},
	} {
		onEngine(t, app.SQLite, func(t *testing.T, db table) {
			db.exec(`CREATE TABLE things (id INTEGER PRIMARY KEY ON CONFLICT REPLACE,
				v int UNIQUE ON CONFLICT REPLACE); INSERT INTO things VALUES (1, 1), (2, 2)`)
			want(t, thingWriter(t, db, w)(input), 403, wire.CodeMutationRefused)
			db.wantText(t, `SELECT v FROM things ORDER BY id`, "1 2")
		})
	}
}

func TestDeclaredWritesRunFullTextTriggers(t *testing.T) {
	t.Parallel()
	onEngine(t, app.SQLite, func(t *testing.T, db table) {
		db.exec(`CREATE TABLE things (id INTEGER PRIMARY KEY, v text NOT NULL ON CONFLICT REPLACE);
			INSERT INTO things VALUES (1, ''); CREATE VIRTUAL TABLE search USING fts5(v);
			CREATE TRIGGER sync AFTER UPDATE ON things BEGIN
				INSERT OR REPLACE INTO search (rowid, v) VALUES (NEW.id, NEW.v); END`)
		ask := thingWriter(t, db, tidewire.Write{Update: map[string]any{"v": "$v"}})
		want(t, ask(`{"id":1,"v":"low tide"}`), 200, "")
		want(t, ask(`{"id":1,"v":"high tide"}`), 200, "")
		db.wantText(t, `SELECT v FROM search('tide')`, "high tide")
	})
}

func TestDeclaredUpdatesDoNotWaitForChildRows(t *testing.T) {
	t.Parallel()
	onEngine(t, app.Postgres, func(t *testing.T, db table) {
		db.exec(`CREATE TABLE things (id int PRIMARY KEY, v int); INSERT INTO things VALUES (1, 1);
			CREATE TABLE parts (thing int REFERENCES things)`)
		ask := thingWriter(t, db, tidewire.Write{Update: map[string]any{"v": "$v"}})
		want(t, ask(`{"id":1,"v":2}`), 200, "")
		db.begin(`INSERT INTO parts VALUES (1)`)
		want(t, ask(`{"id":1,"v":3}`), 200, "")
	})
}

func TestDeclaredWritesAreVerifiedWithoutEffect(t *testing.T) {
	t.Parallel()
	onDatabases(t, func(t *testing.T, db table) {
		db.exec(`CREATE TABLE things (id INTEGER PRIMARY KEY, v bigint); INSERT INTO things VALUES (1, 1)`)
		for event, def := range map[string]write.Definition{
			"INSERT": {Entity: "thing", Insert: map[string]any{"id": 2, "v": "$now"}},
			"UPDATE": {Entity: "thing", Update: map[string]any{"v": "$now"}},
			"DELETE": {Entity: "thing", Delete: true},
		} {
			w, err := write.New("write", def, live.Entity{Name: "thing", From: "things"}, db.Database)
			if err != nil {
				t.Fatal(err)
			}
			if err := w.Verify(t.Context()); err != nil {
				t.Errorf("%s: %v", event, err)
			}
			if db.Engine() != row.SQLite {
				continue
			}
			if warnings, err := w.Warnings(t.Context()); err != nil || len(warnings)+len(w.UnknownUnits()) != 1 {
				t.Errorf("%s: warnings %q, unknown units %q, %v", event, warnings, w.UnknownUnits(), err)
			}
			db.exec(fmt.Sprintf(`CREATE TRIGGER on_%s AFTER %[1]s ON things BEGIN DELETE FROM gone; END`, event))
			if err := w.Verify(t.Context()); !errors.Is(err, feed.ErrStatement) {
				t.Errorf("%s with a broken trigger: %v", event, err)
			}
		}
		db.wantText(t, `SELECT v FROM things`, "1")
	})
}
