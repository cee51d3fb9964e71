package relations_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

// try declares a query under a new name, and opens it for user 1.
func (e *engine) try(def query.Definition, input string) (*live.Entry, error) {
	def.Name = fmt.Sprint("q", len(e.Queries()))
	declare := e.Declare
	if def.Entity != "" {
		declare = func(def query.Definition) error { return e.DeclareOver(def.Entity, def, nil) }
	}
	if err := declare(def); err != nil {
		return nil, err
	}
	return e.Acquire(e.t.Context(), def.Name, json.RawMessage(input), json.RawMessage(claimsOf(1)))
}

// brief returns the rows as JSON with sorted members and without quotes.
func brief(en *live.Entry) string {
	return strings.ReplaceAll(string(must(json.Marshal(rowsOf[any](en)))), `"`, "")
}

func (e *engine) wantRows(en *live.Entry, want string) {
	e.t.Helper()
	if e.settle(en); brief(en) != want {
		e.t.Fatalf("rows %s, want %s", brief(en), want)
	}
}

// outcome checks the rows of a query, or its error.
func (e *engine) outcome(def query.Definition, input, want string) {
	e.t.Helper()
	en, err := e.try(def, input)
	got := fmt.Sprint(err)
	if err == nil {
		got = brief(en)
		en.Release()
	}
	if !strings.Contains(got, want) {
		e.t.Errorf("%s%s %v: %s, want %s", def.SQL, def.Where, def.Values, got, want)
	}
}

func TestSQLShowsOnlyWhatEntitiesShow(t *testing.T) {
	withTracker(t, func(t *testing.T, db *database, e *engine, _ *live.Entry) {
		db.exec(`CREATE TABLE users (id integer PRIMARY KEY, name text, secret text); INSERT INTO users VALUES (1, 'Ann', 'x');
			CREATE VIEW work (n) AS SELECT id FROM tasks; CREATE VIEW "all work" AS SELECT * FROM work; CREATE VIEW secrets AS SELECT secret FROM users;
			CREATE TABLE notes (id integer PRIMARY KEY); CREATE TABLE signs (id integer PRIMARY KEY)`)
		check(t, e.DeclareEntity(live.Entity{Name: "sign", From: "signs", Visible: "TRUE"}))
		allow := func(json.RawMessage, live.PolicyRow) (bool, error) { return true, nil }
		check(t, e.DeclareEntity(live.Entity{Name: "user", From: "users", Columns: []string{"name"}}),
			e.DeclareEntity(live.Entity{Name: "note", From: "notes"}), e.DeclareEntity(live.Entity{Name: "draft", From: "notes", Policy: allow}))
		schema := db.table("tasks").Schema
		const bypass, hidden = "is read around entity", "only the columns that it shows"
		cases := [][2]string{
			{"SELECT count(*) AS n FROM TASKS; -- $all", "[{n:2}]"},
			{`SELECT * FROM "all work" ORDER BY n DESC`, "[{n:20},{n:10}]"},
			{`SELECT count(*) AS n FROM "all work"`, "[{n:2}]"},
			{"WITH t AS (SELECT * FROM comments) SELECT max(id) AS n FROM t", "[{n:100}]"},
			{"SELECT * FROM users", "[{id:1,name:Ann}]"},
			{"SELECT u.name, count(*) AS n FROM users u, tasks WHERE u.id = $actor.id GROUP BY u.id", "[{n:2,name:Ann}]"},
			{"SELECT 1 AS n FROM tasks", "[{n:1},{n:1}]"},
			{"SELECT DISTINCT 1 AS n FROM tasks", "[{n:1}]"},
			{"SELECT '$a;' AS n", "[{n:$a;}]"},
			{"SELECT id FROM users ORDER BY secret", hidden},
			{`SELECT "secret" FROM users`, hidden},
			{"SELECT * FROM secrets", hidden},
			{"SELECT id FROM users JOIN (SELECT 'x' AS secret) s USING (secret)", hidden},
			{"SELECT count(*) FROM " + schema + ".tasks", bypass},
			{"SELECT count(*) FROM " + schema + ".work", bypass},
			{"SELECT count(*) AS n FROM " + schema + ".signs", "[{n:0}]"},
			{"SELECT x.id FROM (SELECT 30 AS id) x JOIN " + schema + ".tasks USING (id)", bypass},
			{"SELECT id FROM tasks WHERE id IS NOT NULL AND EXISTS (SELECT 1 FROM " + schema + ".comments)", bypass},
			{"SELECT * FROM notes", "name one of them"},
			{"SELECT id, id FROM tasks", "two columns"},
			{"SELECT random()", "volatile"},
			{"SELECT CURRENT_TIMESTAMP", "declare every"},
			{"SELECT 1; SELECT 2", "single SELECT"},
			{"SELECT 1) a, (SELECT 2", "single SELECT"},
			{"DELETE FROM tasks", "single SELECT"},
			{"WITH d AS (DELETE FROM tasks RETURNING id) SELECT * FROM d", "rejects"},
		}
		if db.Engine() == row.PostgreSQL {
			db.exec(`CREATE FUNCTION total() RETURNS bigint STABLE LANGUAGE sql AS 'SELECT count(*) FROM tasks'; CREATE VIEW totals AS SELECT total();
				CREATE SCHEMA app; CREATE TABLE app.files (id integer PRIMARY KEY); INSERT INTO app.files VALUES (1), (2)`)
			check(t, e.DeclareEntity(live.Entity{Name: "file", From: "app.files", Visible: "id = $actor.id"}))
			cases = append(cases, [][2]string{
				{"SELECT id, to_jsonb(u) AS u FROM users u", "[{id:1,u:{id:1,name:Ann}}]"},
				{"SELECT * FROM app.files", "[{id:1}]"},
				{`SELECT $x$;$x$ || E'\';' AS s /* /* ; */ ; */`, "[{s:;';}]"},
				{"SELECT * FROM totals", "total() may read tables"},
				{"SELECT table_to_xml('tasks', true, true, '')", "may read tables"},
				{"SELECT id FROM tasks FOR UPDATE", "locking"},
				{"SELECT now()", "declare every"},
				{"SELECT reltuples FROM pg_class", "system catalog"},
			}...)
			en := must(e.try(query.Definition{SQL: "SELECT total()", Unfiltered: true, Watch: map[string]string{"tasks": ""}}, ""))
			db.exec("INSERT INTO tasks VALUES (5, 3)")
			e.wantRows(en, "[{total:4}]")
		} else {
			cases = append(cases, [][2]string{
				{"SELECT (SELECT json_group_array(id) FROM [tasks]) AS ids", "[{ids:[10,20]}]"},
				{"SELECT date('now')", "declare every"},
				{"SELECT * FROM _tidewire_changes", "no such table"},
			}...)
		}
		for _, c := range cases {
			e.outcome(query.Definition{SQL: c[0]}, "", c[1])
		}
		e.outcome(query.Definition{SQL: "SELECT max(a.id) AS a, max(b.id) AS b FROM tasks a, " + schema + ".tasks b", Unfiltered: true}, "", "[{a:20,b:30}]")
		e.outcome(query.Definition{SQL: "SELECT * FROM notes", Entities: []string{"draft"}}, "", "has a policy")
		e.outcome(query.Definition{SQL: "SELECT id FROM tasks WHERE id IN $a AND id NOT IN $b AND $on LIMIT $n"}, `{"a":[10,20,30],"b":[10],"n":5,"on":true}`, "[{id:20}]")
		e.outcome(query.Definition{SQL: "SELECT id / $n AS k FROM tasks GROUP BY id / $n"}, `{"n":100}`, "[{k:0}]")
		e.outcome(query.Definition{SQL: "SELECT id FROM users WHERE name = $n"}, `{"n":"' OR ''='"}`, "[]")
		e.outcome(query.Definition{SQL: "SELECT id FROM users WHERE $n IS NULL OR name = $n", Input: map[string]query.Param{"n": {Type: "text", Optional: true}}}, "", "[{id:1}]")
		e.outcome(query.Definition{SQL: "SELECT id FROM users", Watch: map[string]string{"user": ""}}, "", "does not read")
		e.outcome(query.Definition{Entity: "user", Group: []string{"secret"}}, "", "not shown")
		e.outcome(query.Definition{Entity: "user", Values: map[string]string{"n": "max(secret)"}}, "", "not shown")
		e.outcome(query.Definition{Entity: "draft", Values: map[string]string{"n": "count(*)"}}, "", "cannot apply a policy")
	})
}

func TestEqualRowsOfSQLChangeBySnapshots(t *testing.T) {
	withTracker(t, func(t *testing.T, db *database, e *engine, _ *live.Entry) {
		db.exec(`CREATE TABLE pay (id integer PRIMARY KEY, n integer);
			INSERT INTO pay VALUES (1, 5), (2, 7)`)
		en := must(e.try(query.Definition{SQL: "SELECT n FROM pay ORDER BY id", Unfiltered: true}, ""))
		for _, step := range []struct {
			change, rows string
			isSnapshot   bool
		}{
			{"INSERT INTO pay VALUES (3, 5), (4, 5)", "[{n:5},{n:7},{n:5},{n:5}]", true},
			{"UPDATE pay SET n = 8 WHERE id = 2", "[{n:5},{n:8},{n:5},{n:5}]", true},
			{"DELETE FROM pay WHERE id > 2", "[{n:5},{n:8}]", true},
			{"UPDATE pay SET n = 9 WHERE id = 2", "[{n:5},{n:9}]", false},
		} {
			version := en.Version()
			db.exec(step.change)
			e.wantRows(en, step.rows)
			if _, byPatches := en.Since(version, 1<<20); byPatches == step.isSnapshot {
				t.Errorf("%s: patches lead to the result: %v", step.change, byPatches)
			}
		}
	})
}

func TestSQLIsReadOnlyForWatchedChanges(t *testing.T) {
	withTracker(t, func(t *testing.T, db *database, e *engine, tasks *live.Entry) {
		tasks.Release()
		en := must(e.try(query.Definition{SQL: "SELECT count(*) AS n FROM tasks WHERE project_id = $p", Watch: map[string]string{"tasks": "project_id = $p"}}, `{"p":1}`))
		before := e.Stats().Selects
		db.exec("UPDATE tasks SET title = 'x'; INSERT INTO tasks VALUES (21, 2, ''); DELETE FROM tasks WHERE id = 20; DELETE FROM members WHERE id = 3")
		if e.wantRows(en, "[{n:1}]"); e.Stats().Selects != before {
			t.Error("an unrelated change caused a statement")
		}
		db.exec("UPDATE tasks SET project_id = 1")
		e.wantRows(en, "[{n:3}]")
		db.exec("DELETE FROM members WHERE id = 1")
		e.wantRows(en, "[{n:0}]")
	})
}

func TestSQLFollowsMigrationsAndEndsOnBadRows(t *testing.T) {
	withTracker(t, func(t *testing.T, db *database, e *engine, _ *live.Entry) {
		all := must(e.try(query.Definition{SQL: "SELECT * FROM comments"}, ""))
		keyed := must(e.try(query.Definition{SQL: "SELECT project_id FROM tasks", Key: []string{"project_id"}}, ""))
		failing := must(e.try(query.Definition{SQL: "SELECT abs(-9223372036854775805 - count(*)) AS n FROM tasks"}, ""))
		db.exec("INSERT INTO tasks VALUES (11, 1, '')")
		testenv.Eventually(t, "both to end", func() bool { return errors.Is(keyed.Err(), live.ErrRefused) && failing.Err() != nil })
		db.exec("ALTER TABLE comments ADD body text")
		db.exec("UPDATE comments SET body = 'b'")
		testenv.Eventually(t, "the new column", func() bool { return brief(all) == "[{body:b,id:100,task_id:10}]" })
	})
}

func TestAuditNamesANarrowWatch(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		db.exec(trackerDDL)
		db.table("tasks")
		e := &engine{t: t, Engine: run(t, live.Options{Database: db.Database, Audit: 20 * time.Millisecond})}
		watch := map[string]string{"tasks": "project_id = 1"}
		narrow := must(e.try(query.Definition{SQL: "SELECT id FROM tasks WHERE project_id = 2", Watch: watch}, ""))
		right := must(e.try(query.Definition{SQL: "SELECT max(id) AS id FROM tasks WHERE project_id = 1", Watch: watch}, ""))
		db.exec("INSERT INTO tasks VALUES (100, 2, '')")
		e.await(narrow, "100")
		testenv.Eventually(t, "the report", func() bool { return e.Queries()[0].WatchMisses == 1 })
		for i := range 5 {
			db.exec(fmt.Sprintf("INSERT INTO tasks VALUES (%d, 1, '')", i))
			e.want(right, fmt.Sprint(i))
		}
		if n := e.Stats().WatchMisses; n != 1 {
			t.Errorf("%d misses, want 1", n)
		}
	})
}

func TestRecursiveSetInAnAccessRule(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		db.exec(`CREATE TABLE folders (id integer PRIMARY KEY, parent integer, owner text); INSERT INTO folders VALUES (1, NULL, '1'), (2, 1, ''), (3, 2, ''), (4, NULL, '2');
			CREATE TABLE files (id integer PRIMARY KEY, folder integer); INSERT INTO files VALUES (30, 3), (40, 4)`)
		db.table("folders")
		db.table("files")
		e := start(db)
		check(t,
			e.DeclareSet(query.Set{Name: "tree", Unfiltered: true, SQL: `WITH RECURSIVE t AS (
				SELECT id FROM folders WHERE owner = $actor.id UNION SELECT f.id FROM folders f JOIN t ON f.parent = t.id) SELECT id FROM t`}),
			e.DeclareSet(query.Set{Name: "mine", SQL: "SELECT id FROM folders"}),
			e.DeclareSet(query.Set{Name: "chosen", SQL: "SELECT id FROM folders WHERE id = $id"}),
			e.DeclareEntity(live.Entity{Name: "folder", From: "folders", Visible: "id IN SET tree", Columns: []string{"parent"}}),
			e.DeclareEntity(live.Entity{Name: "file", From: "files", Visible: "folder IN SET mine"}))
		files := must(e.try(query.Definition{Entity: "file"}, ""))
		before := e.Stats().Selects
		db.exec("INSERT INTO files VALUES (20, 2), (41, 4)")
		if e.want(files, "20 30"); e.Stats().Selects != before {
			t.Error("a new file caused a statement")
		}
		joined := must(e.try(query.Definition{SQL: "SELECT f.id FROM files f JOIN folders d ON d.id = f.folder ORDER BY 1"}, ""))
		counted := must(e.try(query.Definition{Entity: "folder", Include: map[string]query.Include{"n": {Count: "file", By: "folder"}}}, ""))
		db.exec("UPDATE folders SET parent = 4 WHERE id = 3")
		e.want(files, "20")
		e.want(joined, "20")
		e.wantRows(counted, "[{id:1,n:0,parent:null},{id:2,n:1,parent:1}]")
		e.outcome(query.Definition{Entity: "file", Where: "folder IN SET chosen"}, "", "neither an argument nor a claim")
		e.outcome(query.Definition{Entity: "file", Where: "folder IN SET other"}, "", "not declared")
	})
}

const boardSQL = `SELECT t.id, t.title, json_build_object('id', p.id, 'name', p.name) AS project,
		(SELECT count(*) FROM comments WHERE task_id = t.id) AS n FROM tasks t JOIN projects p ON p.id = t.project_id WHERE p.id = $p ORDER BY t.id DESC LIMIT 50`

// nestedSQL creates projects of 50 tasks, and returns boardSQL for 1,000 inputs.
func nestedSQL(t testing.TB, projects int) (*database, feed.Batch) {
	db := openPostgres(t, testenv.Postgres(t))
	db.exec(trackerDDL + fmt.Sprintf(`INSERT INTO projects SELECT i, FALSE, 'p' FROM generate_series(0, %d) i; CREATE INDEX ON comments (task_id);
		INSERT INTO tasks SELECT i, i / 50, 'task' FROM generate_series(0, 50 * %[1]d - 1) i; INSERT INTO comments SELECT id, id FROM tasks; ANALYZE`, projects))
	e := live.New(live.Options{Database: db.Database})
	check(t, e.Declare(query.Definition{Name: "board", Key: []string{"id"}, SQL: boardSQL}))
	q := must(e.Compiled(t.Context(), "board"))
	batch := feed.Batch{Table: q.Table}
	for p := range 1000 {
		many, ok := bind(q, fmt.Sprintf(`{"p":%d}`, p), "").Many(100)
		if !ok || p > 0 && many.SQL != batch.SQL {
			t.Fatal("the inputs do not share a statement")
		}
		batch.SQL, batch.Shared, batch.Args = many.SQL, many.Shared, append(batch.Args, many.Args)
	}
	return db, batch
}

func TestInputsOfSQLShareAStatementAndKeepTheirOrder(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	db, batch := nestedSQL(t, 5)
	n := 0
	check(t, db.Read(t.Context(), func(s feed.Snapshot) error {
		return s.(feed.BatchSnapshot).SelectMany(t.Context(), batch, func(i int, r row.Row) {
			if i != n/50 || int(r[0].Int()) != 50*i+49-n%50 {
				t.Errorf("row %d is %v of input %d", n, r, i)
			}
			n++
		})
	}))
	if n != 250 {
		t.Errorf("%d rows, want 250", n)
	}
}

// One commit changes 1,000 results of 50 nested rows, which are reread on one connection. The time
// is from sending the commit to the last frame.
func BenchmarkSQLRereads(b *testing.B) {
	db, _ := nestedSQL(b, 1000)
	var pending sync.WaitGroup
	e := &engine{t: b, Engine: run(b, live.Options{Database: db.Database, Reads: 1, Audit: -1, Publish: func(*live.Entry, live.Frame) { pending.Done() }})}
	check(b, e.Declare(query.Definition{Name: "board", Key: []string{"id"}, SQL: boardSQL, Watch: map[string]string{"tasks": "project_id = $p", "projects": "id = $p"}}))
	for p := range 1000 {
		pending.Go(func() { e.open("board", fmt.Sprintf(`{"p":%d}`, p), 1) })
	}
	pending.Wait()
	before := e.Stats().Selects
	for b.Loop() {
		pending.Add(1000)
		db.exec("UPDATE tasks SET title = title || '.' WHERE id % 50 = 0")
		pending.Wait()
	}
	b.ReportMetric(1000*float64(b.N)/b.Elapsed().Seconds(), "results/s")
	b.ReportMetric(float64(e.Stats().Selects-before)/float64(b.N), "statements/op")
}

func TestRedeclaredSQLHasItsOwnColumns(t *testing.T) {
	withTracker(t, func(t *testing.T, db *database, e *engine, _ *live.Entry) {
		for _, column := range []string{"a", "b"} {
			next := live.New(live.Options{Database: db.Database})
			check(t, next.Declare(query.Definition{Name: "q", SQL: "SELECT count(*) AS " + column + " FROM tasks"}))
			defer e.Redeclare(next, nil)()
			e.wantRows(e.open("q", "", 1), "[{"+column+":3}]")
		}
	})
}
