package relations_test

import (
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// openMySQL skips the test unless there is a server. It runs the statements one by one.
func openMySQL(t *testing.T, statements ...string) *database {
	t.Parallel()
	db := open(t, app.NewDatabase(t, app.MySQL))
	for _, sql := range statements {
		db.exec(sql)
	}
	return db
}

const (
	// The server takes the first four names for equal, and '7x' for the number 7.
	thingsDDL = `CREATE TABLE things (id integer PRIMARY KEY, name text, other text, n integer, done tinyint(1),
		level enum('low', 'high', 'top'), price decimal(8, 2), weight float, at timestamp, day date, ends bigint, meta json, KEY (name))`
	thingsRows = `INSERT INTO things VALUES
		(1, 'bob', 'bob', 7, 1, 'low', 1.50, 0.1, '2020-01-01 10:00:00.5', '2020-01-01', 1000, NULL),
		(2, 'Bob', 'bob', 1, 2, 'high', 2.25, 1, '2999-01-01 00:00:00', '2999-01-01', 32472144000000, NULL),
		(3, 'bób', 'BOB', 2, 0, 'top', 0.00, 2, '0000-00-00 00:00:00', '2021-01-01', NULL, NULL),
		(4, 'bob ', NULL, 2, 1, 'high', 1.50, 3, '2020-01-01 10:00:00.5', NULL, NULL, NULL),
		(5, '7x', '5\%', 0, 0, 'low', NULL, NULL, '2021-01-01 00:00:00', NULL, NULL, NULL),
		(6, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL)`
)

// Each query is open while the rows arrive, so that memory decides where it can. It is then
// declared again, so that the database decides.
func TestMySQLConditionsMeanWhatTheyMeanOnPostgreSQL(t *testing.T) {
	db := openMySQL(t, thingsDDL)
	cases := []struct{ where, order, p, want string }{
		{where: "name = ANY ($p)", p: `[]`},
		{where: "NOT (name = ANY ($p))", p: `[]`, want: "1 2 3 4 5 6"},
		{where: "name > 'a'", want: "1 2 3 4"},
		{where: `other LIKE '5\_' ESCAPE ''`, want: "5"},
		{where: "other LIKE '5_!%' ESCAPE '!'", want: "5"},
		{where: "done", want: "1 2 4"},
		{where: "done = 1", want: "1 4"},
		{where: "done = $p", p: "false", want: "3 5"},
		{where: "done <> TRUE", want: "2 3 5"},
		{where: "done IN (TRUE)", want: "1 4"},
		{where: "done IN (SELECT done FROM things t WHERE id = 2)", want: "2"},
		{where: "level = 'high'", want: "2 4"},
		{where: "level > 'low'", want: "2 3 4"},
		{where: "level IN ('low', 'top')", want: "1 3 5"},
		{where: "coalesce(level, 'top') > 'high'", want: "3 6"},
		{where: "level > (SELECT min(level) FROM things t)", want: "2 3 4"},
		{where: "level IN (SELECT level FROM things t WHERE id = 2)", want: "2 4"},
		{where: "id = 1 AND $p IN (SELECT level FROM things t WHERE id = 3)", p: `"top"`, want: "1"},
		{where: "n > 1.5", want: "1 3 4"},
		{where: "n = 1.5"},
		{where: "price = $p", p: `"1.5"`, want: "1 4"},
		{where: "price >= 1.501", want: "2"},
		{where: "price < $p", p: `"Infinity"`, want: "1 2 3 4"},
		{where: "weight = $p", p: "0.1", want: "1"},
		{where: "at = $p", p: `"2020-01-01T12:00:00.5+02:00"`, want: "1 4"},
		{where: "at < $p", p: `"infinity"`, want: "1 2 3 4 5"},
		{where: "at > $p", p: `"-infinity"`, want: "1 2 4 5"},
		{where: "day = $p", p: `"2021-01-01"`, want: "3"},
		{where: "day < $p", p: `"infinity"`, want: "1 2 3"},
		{where: "at > $now", want: "2"},
		{where: "day < $now", want: "1 3"},
		{where: "ends > $now", want: "2"},
		{where: "coalesce(ends, 0) > $now", want: "2"},
		{order: "n", want: "6 5 2 3 4 1"},
		{order: "n DESC", want: "1 4 3 2 5 6"},
		{order: "n NULLS LAST", want: "5 2 3 4 1 6"},
		{order: "n DESC NULLS FIRST", want: "6 1 4 3 2 5"},
		{order: "level", want: "6 1 5 2 4 3"},
		{order: "done DESC", want: "2 4 1 5 3 6"},
		{order: "at", want: "6 3 1 4 5 2"},
		{order: "name", want: "6 5 1 2 3 4"},
		{order: `name COLLATE "C"`, want: "6 5 2 1 4 3"},
	}
	e := start(db)
	openAll := func() (entries []*live.Entry) {
		for _, c := range cases {
			def := query.Definition{From: "things", Where: c.where, Order: c.order}
			if strings.Contains(c.where, "$now") {
				def.Every = 1 << 40
			}
			input := ""
			if c.p != "" {
				input = `{"p":` + c.p + "}"
			}
			en, err := e.try(def, input)
			if err != nil {
				t.Fatalf("%+v: %v", c, err)
			}
			entries = append(entries, en)
		}
		return entries
	}
	maintained := openAll()
	db.exec(thingsRows)
	e.settle(maintained...)
	for i, read := range openAll() {
		if c := cases[i]; idsOf(maintained[i]) != c.want || idsOf(read) != c.want {
			t.Errorf("%+v: %q when maintained, and %q when read", c, idsOf(maintained[i]), idsOf(read))
		}
	}
	if _, err := e.try(query.Definition{From: "things", Where: "n = $p"}, `{"p":"7x"}`); err == nil {
		t.Error("the input '7x' was taken for a number")
	}
}

func TestMySQLTotalsJoinSpellings(t *testing.T) {
	db := openMySQL(t, thingsDDL, thingsRows)
	e := start(db)
	values := map[string]string{"sum": "sum(price)", "top": "max(level)"}
	byName := must(e.try(query.Definition{From: "things", Where: "id IN (2, 3, 4)", Group: []string{"name"}, Order: "name", Values: values}, ""))
	byDone := must(e.try(query.Definition{From: "things", Where: "id < 5", Group: []string{"done"}, Values: values}, ""))
	want := func(en *live.Entry, want string) {
		t.Helper()
		e.settle(en)
		if got := fmt.Sprint(rowsOf[map[string]any](en)); got != want {
			t.Errorf("rows %s, want %s", got, want)
		}
	}
	want(byName, "[map[name:Bob sum:3.75 top:top]]")
	want(byDone, "[map[done:false sum:0.00 top:top] map[done:true sum:3.00 top:high] map[done:2 sum:2.25 top:high]]")
	before := e.Stats().Selects
	db.exec("UPDATE things SET price = 0.75 WHERE id = 1")
	want(byDone, "[map[done:false sum:0.00 top:top] map[done:true sum:2.25 top:high] map[done:2 sum:2.25 top:high]]")
	if statements := e.Stats().Selects - before; statements > 0 {
		t.Errorf("a changed decimal took %d statements, want none", statements)
	}
}

// Some of the pages end among rows whose time is equal, NULL or zero.
func TestMySQLLimitsAnOrderThatEndsWithATextKey(t *testing.T) {
	db := openMySQL(t, "CREATE TABLE posts (id text PRIMARY KEY, at timestamp, day date, n bigint unsigned, KEY (at))",
		`INSERT INTO posts (id, at) VALUES ('a', '2020-01-01'), ('B', '2020-01-01'), ('c', NULL), ('D', '0000-00-00'), ('e', '2021-01-01');
		UPDATE posts SET day = at, n = year(at)`)
	for direction, all := range map[string][]string{"": {"c", "D", "B", "a", "e"}, " DESC": {"e", "a", "B", "D", "c"}} {
		for _, column := range []string{"at", "day", "n"} {
			q := must(query.Compile(query.Definition{Name: "posts", From: "posts", Order: column + direction}, db.table("posts")))
			for limit := 1; limit <= len(all)+1; limit++ {
				got := ids(db.rows(q.Table, bind(q, "", "").SQL(query.Read{Limit: limit})))
				if want := strings.Join(all[:min(limit, len(all))], " "); got != want {
					t.Errorf("%s%s, limit %d: got %q, want %q", column, direction, limit, got, want)
				}
			}
		}
	}
}

func TestMySQLCatalogHasForeignKeys(t *testing.T) {
	db := openMySQL(t, organizationsSQL[0])
	keys := must(start(db).Catalog(t.Context()).ForeignKeys(db.table("tasks").Name))
	if len(keys) != 1 || fmt.Sprint(keys[0].Columns, keys[0].Target, keys[0].Targets) != "[project_id] public.projects [id]" {
		t.Errorf("got the foreign keys %+v, want one from project_id to projects", keys)
	}
}

func TestMySQLRefusesWhatItLacks(t *testing.T) {
	db := openMySQL(t, thingsDDL, "CREATE VIEW shown AS SELECT id FROM things")
	e := start(db)
	check(t, e.DeclareSet(query.Set{Name: "some", SQL: "SELECT id FROM things", Unfiltered: true}))
	where := func(condition string) query.Definition {
		return query.Definition{From: "things", Where: condition, Every: 1 << 40}
	}
	for _, c := range []struct {
		def  query.Definition
		want string
	}{
		{query.Definition{SQL: "SELECT 1 AS id"}, "sql needs a PostgreSQL or SQLite database"},
		{query.Definition{SQL: "SELECT 1 AS id", RowSecurity: true}, "row security needs a PostgreSQL database"},
		{query.Definition{From: "shown"}, "views need PostgreSQL or SQLite"},
		{where("id IN SET some"), "set some: sql needs a PostgreSQL or SQLite database"},
		{where("search(name, $q)"), "search needs PostgreSQL or SQLite: use contains"},
		{where("to_tsvector(name) @@ plainto_tsquery($q)"), "full-text search needs PostgreSQL: use contains"},
		{where("name::int = 7"), "a cast needs PostgreSQL or SQLite"},
		{where("meta ->> 'a' = 'b'"), "the operator ->> needs PostgreSQL or SQLite: use a generated column"},
		{where("meta @> '{}'"), "the operator @> needs PostgreSQL or SQLite: use a generated column"},
		{where("meta = '{}'"), "a comparison of JSON needs PostgreSQL or SQLite"},
		{where("'a' = ANY (meta)"), "use a generated column"},
		{where("name > $now"), "a time in the text column name needs PostgreSQL or SQLite"},
		{where("date(name) = 'a'"), `function "date" is not supported: use a generated column, $now, a declared rule, or lower, upper, coalesce or contains`},
		{where("`name` = 'a'"), "quote a name with double quotes"},
		{where("CAST(name AS SIGNED) = 7"), "or use a generated column"},
		{where("name > NOW() - INTERVAL 7 DAY"), "write $now - interval '7 days'"},
		{query.Definition{From: "things", Values: map[string]string{"a": "avg(n)"}}, "min or max of a column; divide a sum by a count for an average"},
		{where("name = n"), "column name is text and n is int"},
	} {
		if _, err := e.try(c.def, ""); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s%s: got the error %v, want %q", c.def.SQL, c.def.Where, err, c.want)
		}
	}
	err := e.DeclareEntity(live.Entity{Name: "thing", From: "things", RowSecurity: true})
	if err == nil || !strings.Contains(err.Error(), "needs a PostgreSQL database") {
		t.Errorf("row_security: got the error %v, want one that names PostgreSQL", err)
	}
}

// Each of the two organizations has a project with 40 tasks, and each task has three comments.
var organizationsSQL = []string{
	`CREATE TABLE orgs (id integer PRIMARY KEY);
	CREATE TABLE projects (id integer PRIMARY KEY, org_id integer NOT NULL REFERENCES orgs ON DELETE CASCADE);
	CREATE TABLE members (id integer PRIMARY KEY, user_id text, project_id integer NOT NULL REFERENCES projects ON DELETE CASCADE);
	CREATE TABLE tasks (id integer PRIMARY KEY, project_id integer NOT NULL REFERENCES projects ON DELETE CASCADE);
	CREATE TABLE comments (id integer PRIMARY KEY, mood enum('sad', 'happy'), task_id integer NOT NULL REFERENCES tasks ON DELETE CASCADE)`,
	`INSERT INTO orgs VALUES (1), (2); INSERT INTO projects VALUES (1, 1), (2, 2); INSERT INTO members VALUES (1, '1', 1), (2, '2', 2);
	WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 79) INSERT INTO tasks SELECT i, 1 + i DIV 40 FROM n;
	INSERT INTO comments SELECT id * 10 + k, IF(k = 2, 'sad', 'happy'), id FROM tasks, (SELECT 1 AS k UNION SELECT 2 UNION SELECT 3) ks`,
}

func startOrganizations(t *testing.T, db *database) *engine {
	e := start(db)
	check(t,
		e.DeclareEntity(live.Entity{Name: "task", From: "tasks", Visible: "project_id IN (SELECT project_id FROM members WHERE user_id = $actor.id)"}),
		e.DeclareEntity(live.Entity{Name: "comment", From: "comments"}),
		e.DeclareOver("comment", query.Definition{Name: "thread", Where: "task_id = $task"}, nil),
		e.DeclareOver("task", query.Definition{
			Name: "board", Where: "project_id = $project", Limit: 20, Columns: []string{},
			Include: map[string]query.Include{"comments": {Many: "comment", By: "task_id", Order: "mood", Limit: 2, Columns: []string{}}},
		}, nil))
	return e
}

func TestMySQLOpensAListWithAnIncludeInFewStatements(t *testing.T) {
	e := startOrganizations(t, openMySQL(t, organizationsSQL...))
	board := e.open("board", `{"project":1}`, 1)
	for i, task := range rowsOf[any](board) {
		if got, want := fmt.Sprint(task), fmt.Sprintf("map[comments:[map[id:%d] map[id:%d]] id:%d]", i*10+2, i*10+1, i); got != want {
			t.Errorf("task %s, want %s", got, want)
		}
	}
	if rows, statements := len(rowsOf[any](board)), e.Stats().Selects; rows != 20 || statements > 5 {
		t.Errorf("%d rows took %d statements, want 20 rows and at most 5", rows, statements)
	}
}

// The lists wait for the only reader, and are then read together.
func TestMySQLOpensManyListsTogether(t *testing.T) {
	db := openMySQL(t, organizationsSQL...)
	e := &engine{t: t}
	e.Engine = run(t, live.Options{Database: gated{db.Database, &e.gate, &e.held}, Reads: 1})
	check(t, e.Declare(query.Definition{Name: "thread", From: "comments", Where: "task_id = $task AND task_id IN (SELECT id FROM tasks WHERE id = $task)"}))
	e.open("thread", `{"task":0}`, 1)
	before, release := e.Stats().Selects, e.holdReads()
	var opening sync.WaitGroup
	for task := 1; task <= 40; task++ {
		opening.Go(func() {
			en, err := e.Acquire(t.Context(), "thread", fmt.Appendf(nil, `{"task":%d}`, task), nil)
			if want := fmt.Sprintf("%d1 %[1]d2 %[1]d3", task); err != nil || idsOf(en) != want {
				t.Errorf("task %d: got the error %v, or other rows than %s", task, err, want)
			}
		})
	}
	testenv.Eventually(t, "all lists", func() bool { return e.Stats().Entries == 41 })
	release()
	opening.Wait()
	if statements := e.Stats().Selects - before; statements >= 40 {
		t.Errorf("40 lists took %d statements, want fewer than one each", statements)
	}
}

// There are more parents than one statement takes, and the rest is no power of two.
func TestMySQLBatchesKeepTheirParentsApart(t *testing.T) {
	db := openMySQL(t, `CREATE TABLE owners (id integer PRIMARY KEY, name text);
		CREATE TABLE pets (id text PRIMARY KEY, owner text, at integer NOT NULL, notes json, KEY (owner, at))`,
		`WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 74) INSERT INTO owners SELECT i, IF(i % 2, 'O', 'o') || (i DIV 2) FROM n;
		INSERT INTO pets SELECT k || id, name, k = 'a', NULL FROM owners, (SELECT 'a' AS k UNION SELECT 'b' UNION SELECT 'C') ks;
		UPDATE pets SET notes = json_array(repeat('x', 400000)) WHERE id = 'a1'`)
	e := start(db)
	ofOwner := map[string]string{"owner": "name"}
	check(t, e.DeclareEntity(live.Entity{Name: "pet", From: "pets"}))
	owners := must(e.try(query.Definition{From: "owners", Include: map[string]query.Include{
		"pets": {Many: "pet", On: ofOwner, Order: "at DESC", Limit: 2}, "count": {Count: "pet", On: ofOwner, Where: "coalesce(at, 0) = 0"},
	}}, ""))
	rows := rowsOf[struct {
		Count int
		Pets  []struct{ ID string }
	}](owners)
	for i, got := range rows {
		if want := fmt.Sprintf("{2 [{a%d} {b%[1]d}]}", i); fmt.Sprint(got) != want {
			t.Errorf("got %v, want %s", got, want)
		}
	}
	if statements := e.Stats().Selects; len(rows) != 75 || statements > 5 {
		t.Errorf("%d rows took %d statements, want 75 rows and at most 5", len(rows), statements)
	}
}

func TestMySQLComparesTextsOfOtherCharacterSets(t *testing.T) {
	for _, set := range []string{"latin1", "utf8mb3"} {
		t.Run(set, func(t *testing.T) {
			e := start(openMySQL(t, "CREATE TABLE people (id integer PRIMARY KEY, name varchar(9) CHARACTER SET "+set+", KEY (name))",
				"INSERT INTO people VALUES (1, 'e'), (2, '?'), (3, 'é')"))
			for _, where := range []string{"name = $p", "name IN ($p, 'x')", "name LIKE $p"} {
				def := query.Definition{From: "people", Where: where}
				if _, err := e.try(def, `{"p":"😀"}`); err == nil {
					t.Errorf("%s: got no error for a character that the column lacks", where)
				}
				e.want(must(e.try(def, `{"p":"é"}`)), "1 3")
			}
			e.want(must(e.try(query.Definition{From: "people", Visible: "name = 'é'"}, "")), "3")
			e.want(must(e.try(query.Definition{From: "people", Where: "contains(name, 'É')"}, "")), "1 3")
			count := map[string]string{"id": "count(*)"}
			e.want(must(e.try(query.Definition{From: "people", Group: []string{"name"}, Values: count}, "")), "1 2")
		})
	}
}

// Such a result could not be read again, so it must not stay open with its last rows.
func TestMySQLEndsAResultThatMixesCollations(t *testing.T) {
	db := openMySQL(t, `CREATE TABLE docs (id integer PRIMARY KEY, owner text); CREATE TABLE users (name text PRIMARY KEY);
		INSERT INTO docs VALUES (1, 'bob'); INSERT INTO users VALUES ('bob')`)
	docs := must(start(db).try(query.Definition{From: "docs", Where: "owner IN (SELECT name FROM users)"}, ""))
	db.exec("ALTER TABLE users CONVERT TO CHARACTER SET utf8mb4 COLLATE utf8mb4_general_ci")
	testenv.Eventually(t, "the end of the result", func() bool { return docs.Err() != nil })
}

func TestMySQLCascadesReachOnlyTheirOwnTenant(t *testing.T) {
	db := openMySQL(t, organizationsSQL...)
	e := startOrganizations(t, db)
	thread, board := e.open("thread", `{"task":1}`, 1), e.open("board", `{"project":2}`, 2)
	other := e.open("thread", `{"task":41}`, 2)
	// A cascade invalidates a table until the adapter has a snapshot from after it was first read.
	testenv.Eventually(t, "a cascade without a read", func() bool {
		before := e.Stats().Selects
		db.exec("INSERT INTO orgs VALUES (3); INSERT INTO projects VALUES (3, 3); INSERT INTO tasks VALUES (300, 3)")
		db.exec("DELETE FROM orgs WHERE id = 3")
		e.settle(thread, board, other)
		return e.Stats().Selects == before
	})
	before := e.Stats().Selects
	db.exec("DELETE FROM orgs WHERE id = 1")
	e.want(thread, "")
	e.want(other, "411 412 413")
	e.settle(board)
	if statements := e.Stats().Selects - before; statements > 0 || len(rowsOf[any](board)) != 20 {
		t.Errorf("the deletion took %d statements and left the other tenant %q, want none and 20 rows", statements, idsOf(board))
	}
}

// meteredRows runs a statement, and also returns how many rows the server has read for it.
func (db *database) meteredRows(table *row.Table, statement query.Statement) (rows []row.Row, read int64) {
	text := row.Column{Type: row.Type{Kind: row.Text, Engine: row.MySQL}}
	status := feed.Select{Table: &row.Table{Columns: []row.Column{text, text}}, SQL: "SHOW SESSION STATUS LIKE 'Handler_read%'"}
	check(db.t, db.Read(db.t.Context(), func(s feed.Snapshot) (err error) {
		total := func() (sum int64) {
			for _, r := range must(s.Select(db.t.Context(), status)) {
				sum += must(strconv.ParseInt(r[1].Text(), 10, 64))
			}
			return sum
		}
		first, second := total(), total() // Their difference is what measuring costs.
		rows, err = s.Select(db.t.Context(), feed.Select{Table: table, SQL: statement.SQL, Args: statement.Args})
		read = total() - second - (second - first)
		return err
	}))
	return rows, read
}

func TestMySQLReadsTheNewestRowsByAnIndex(t *testing.T) {
	for name, columns := range map[string]string{
		"integer key":                  "id integer PRIMARY KEY, at integer NOT NULL",
		"text key":                     "id text PRIMARY KEY, at integer NOT NULL",
		"text key and a nullable time": "id text PRIMARY KEY, at integer",
	} {
		t.Run(name, func(t *testing.T) {
			db := openMySQL(t, "CREATE TABLE posts ("+columns+", org integer NOT NULL, body text, KEY (org, at))",
				`WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 99)
				INSERT INTO posts SELECT a.i * 100 + b.i, (a.i * 100 + b.i) DIV 3, 1, '' FROM n a, n b`, "ANALYZE TABLE posts")
			def := query.Definition{Name: "newest", From: "posts", Where: "org = $org", Order: "at DESC", Limit: 20}
			q := must(query.Compile(def, db.table("posts")))
			rows, read := db.meteredRows(q.Table, bind(q, `{"org":1}`, "").SQL(query.Read{}))
			if got := ids(rows); !strings.HasPrefix(got, "9999 9998 9997") || !strings.HasSuffix(got, " 9981 9980") || read >= 100 {
				t.Errorf("got %q by reading %d rows, want 9999 to 9980 and under 100", got, read)
			}
			t.Log("rows read:", read)
		})
	}
}
