package cli

import (
	"regexp"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

const (
	reportsDDL = `CREATE TABLE projects (id integer PRIMARY KEY, archived boolean); INSERT INTO projects VALUES (1, FALSE), (2, FALSE), (3, TRUE);
		CREATE TABLE members (id integer PRIMARY KEY, user_id text, project_id integer); INSERT INTO members VALUES (1, 'ann', 1), (2, 'ann', 3);
		CREATE TABLE tasks (id text PRIMARY KEY, project_id integer, points integer, title text); INSERT INTO tasks VALUES ('a', 1, 5, 'A'), ('b', 2, 7, 'B'), ('c', 3, 1, 'C');
		CREATE TABLE comments (id integer PRIMARY KEY, task_id text)`
	reports = `
sets: [{name: joined, sql: SELECT project_id FROM members WHERE user_id = $actor.id, watch: {members: user_id = $actor.id}}]
entities:
  - {name: project, from: projects, visible: NOT archived AND id IN (SELECT project_id FROM members WHERE user_id = $actor.id)}
  - {name: task, from: tasks, visible: project_id IN VISIBLE project, insert: project_id IN SET joined, writable: [id, project_id]}
  - {name: comment, from: comments}
queries:
  - {name: board, entity: task, orders: {top: points DESC NULLS LAST, id: ""}, limit: 9, include: {n: {count: comment, by: task_id}}, guard: public}
  - {name: search, entity: task, where: lower(title) = $title AND project_id IN SET joined, guard: public}
  - {name: load, entity: task, group: project_id, values: {open: count(*), points: sum(points)}, guard: public}
  - {name: named, sql: "SELECT id, count(*) AS n FROM tasks t WHERE t.title = $title GROUP BY id", key: id, input: [{name: title, type: text}], guard: public}
mutations: [{name: add, entity: task, insert: {id: $id, project_id: $project}, guard: public}]
`
)

func wantParts(t *testing.T, text string, err error, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if err != nil || !strings.Contains(text, part) {
			t.Errorf("%v: want %q in:\n%s", err, part, text)
		}
	}
}

func TestSQLSetsAndAggregatesInYAML(t *testing.T) {
	onBothDatabases(t, reportsDDL, func(t *testing.T, config string, _ func(string)) {
		out, _, err := tw(t, nil, "types", "--local", "-c", writeConfig(t, config+reports))
		wantParts(t, out, err, "readonly project_id: number | null\n  readonly open: number\n", "LoadRow>('load', { fingerprint", "<{ title: string }, NamedRow>('named', { fingerprint", "readonly n: number | null")
		s := serve(t, config+reports, nil)
		applyMutation(t, s, "add", "1", `{"id":"d","project":1}`)
		if code, body := tryMutation(t, s, "add", "2", `{"id":"e","project":2}`); code != 403 {
			t.Errorf("a write outside the set = %d %s", code, body)
		}
		out, _, err = tw(t, nil, "query", "load", "--once", "--url", s.url, "--token", token(t, "ann", nil))
		wantParts(t, out, err, `{"open":2,"points":5,"project_id":1}`)
		_, out = readQuery(t, s, "named", `{"title":"A"}`, `{"id":"ann"}`)
		wantParts(t, out, nil, `"key":["id"],"rows":[{"id":"a","n":1}]`)

		for args, want := range map[string]string{
			"board a":                        "shown as row 1\npass  there is a row in projects",
			"board b":                        "FAIL    there is no row in members with project_id = projects.id (2) and user_id = $actor.id (\"ann\")",
			"board c":                        "FAIL    NOT projects.archived (true)",
			"board z":                        "no row with this key",
			`search b --input {"title":"b"}`: "no row in set joined",
			`search a --input {"title":"x"}`: "excludes the row\n" + `FAIL  lower(tasks.title ("A")) = $title ("x")`,
			"load 1":                         "shown as row 1",
		} {
			out, _, err := tw(t, nil, strings.Fields("explain --actor ann --key backend-key-0123456789 --url "+s.url+" "+args)...)
			wantParts(t, out, err, want)
		}
		if code, body := callAPI(t, "GET", s.url+"/v1/queries/board/explain?row=b", token(t, "ann", nil), "", ""); code != 401 {
			t.Errorf("explain with a client's token = %d %s", code, body)
		}
	})
}

func TestDoctorsIndexesSatisfyIt(t *testing.T) {
	onBothDatabases(t, reportsDDL, func(t *testing.T, config string, sql func(string)) {
		file := writeConfig(t, config+reports)
		out, _, err := tw(t, nil, "doctor", "--verbose", "-c", file)
		wantParts(t, out, err, "members (id, user_id, project_id) by user_id", `"members" ("user_id")`, `"comments" ("task_id")`, `"tasks" ("points" DESC`, `"tasks" ("project_id")`, `"tasks" ("title")`)
		for _, fix := range regexp.MustCompile(`CREATE INDEX.*`).FindAllString(out, -1) {
			sql(fix)
		}
		if out, _, err = tw(t, nil, "doctor", "--verbose", "-c", file); err != nil || strings.Contains(out, "INDEX") || strings.Contains(out, "IDENTITY") {
			t.Errorf("after the fixes: %v\n%s", err, out)
		}
	})
}

func TestDoctorAdvisesOnCollationAndIdentityAndChangesNothing(t *testing.T) {
	t.Parallel()
	db := newAppDB(t, testenv.Postgres(t), reportsDDL+`;
		INSERT INTO comments SELECT i, 'a' FROM generate_series(1, 300) i; ANALYZE comments`)
	if db.sql("SELECT count(*) FROM pg_collation WHERE collname = 'en-x-icu'") == "0" {
		t.Skip("this PostgreSQL was built without ICU")
	}
	db.sql(`ALTER TABLE tasks ALTER id TYPE text COLLATE "en-x-icu"`)
	if out, _, _ := tw(t, nil, "doctor", "--verbose", "-c", writeConfig(t, db.config(reports))); strings.Contains(out, "IDENTITY FULL") {
		t.Errorf("with a table that the server can index:\n%s", out)
	}
	const manyComments = "UPDATE pg_class SET reltuples = 1e8 WHERE oid = 'comments'::regclass"
	db.super(manyComments)
	before := db.dump()
	db.doctor(reports, true, `order id: tasks has no index on ("id" COLLATE "C")`)
	wantParts(t, db.doctor(reports, true, "more rows than a result keeps"), nil, `ALTER TABLE "public"."comments" REPLICA IDENTITY FULL`)
	file := writeConfig(t, db.config(reports))
	if _, _, err := tw(t, nil, "types", "-c", file); err != nil || db.dump() != before {
		t.Errorf("types failed, or the schema changed: %v", err)
	}
	db.want("SELECT count(*) FROM pg_namespace WHERE nspname LIKE 'pg_temp%'", "0")
	db.sql("ALTER TABLE comments ADD twice integer GENERATED ALWAYS AS (2 * id) STORED")
	db.super(manyComments)
	if out, _, _ := tw(t, nil, "doctor", "--verbose", "-c", file); strings.Contains(out, "IDENTITY FULL") != (db.sql("SHOW server_version_num") < "18") {
		t.Errorf("with a generated column:\n%s", out)
	}
}

// The index of old rows would hold the key and the organization of a million deals, but not the
// columns that users may filter by.
func TestDoctorAndTheStartNameWhatADataTableLacks(t *testing.T) {
	t.Parallel()
	const deals = `
entities: [{name: deal, from: deals, visible: "TRUE"}]
queries:
  - {name: page, entity: deal, where: org = $org, filter: [title], sort: [due NULLS LAST], limit: 50, guard: public}
  - {name: total, entity: deal, where: org = $org, filter: [due, title], values: {n: count(*)}, guard: public}
`
	const identity = `ALTER TABLE "public"."deals" REPLICA IDENTITY FULL`
	db := newAppDB(t, testenv.Postgres(t), `CREATE TABLE deals (id integer PRIMARY KEY, org integer, due date, title text) WITH (autovacuum_enabled = off);
		INSERT INTO deals SELECT i, i % 200, date '2027-01-01' + i % 7, 'a' FROM generate_series(1, 2000) i; ANALYZE deals`)
	file := writeConfig(t, db.config(deals))
	if out, _, err := tw(t, nil, "doctor", "--verbose", "-c", file); err != nil || strings.Contains(out, "IDENTITY") || strings.Contains(out, "trgm") {
		t.Errorf("with a small table: %v\n%s", err, out)
	}

	db.super("UPDATE pg_class SET reltuples = 1e6 WHERE oid = 'deals'::regclass")
	s := serve(t, db.config(deals), nil)
	testenv.Eventually(t, "a warning at the start", func() bool { return strings.Contains(s.stderr.String(), "REPLICA IDENTITY FULL") })
	db.want("SELECT relreplident FROM pg_class WHERE oid = 'deals'::regclass", "d")
	out, _, err := tw(t, nil, "doctor", "-c", file)
	wantParts(t, out, err, identity, `("org", "due", "id")`, `("org", "due" DESC NULLS LAST, "id")`)
	out, _, err = tw(t, nil, "doctor", "--verbose", "-c", file)
	wantParts(t, out, err, "CREATE EXTENSION IF NOT EXISTS pg_trgm; ", `USING gin ("title" gin_trgm_ops)`)

	for _, fix := range regexp.MustCompile(`(CREATE|ALTER) [^;\n]*`).FindAllString(out, -1) {
		db.super(fix)
	}
	db.super("UPDATE pg_class SET reltuples = 1e6 WHERE oid = 'deals'::regclass") // A new index has corrected it.
	if out, _, err = tw(t, nil, "doctor", "--verbose", "-c", file); err != nil || strings.Contains(out, "INDEX") || strings.Contains(out, "IDENTITY") {
		t.Errorf("after the fixes: %v\n%s", err, out)
	}
}
