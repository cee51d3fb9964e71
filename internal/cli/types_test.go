package cli

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/tidewire/tidewire/internal/testenv"
)

var update = flag.Bool("update", false, "write testdata from the code")

// The browser package's tests compile the file.
func TestTypesDefineEachQuery(t *testing.T) {
	t.Parallel()
	path, sql := sqliteFile(t, `CREATE TABLE cards(id INTEGER PRIMARY KEY, list INTEGER NOT NULL, title TEXT NOT NULL, note TEXT, price REAL, done BOOL NOT NULL, extra, "due-at" TEXT, lane TEXT NOT NULL DEFAULT 'todo', made DATETIME NOT NULL DEFAULT CURRENT_TIMESTAMP, code STRING, total DECIMAL(9, 2))`)
	conf := writeConfig(t, "database: sqlite:"+path+`
entities:
  - {name: card, from: cards, hide: [price], writable: [title, note, done, list, lane]}
mutations:
  - {name: addCard, entity: card, insert: {id: $id, list: $list, title: $title, note: $note, lane: $lane, done: false, due-at: $now, extra: "$$5 isn't much"}, guard: public}
  - {name: changeCard, aliases: [editCard], entity: card, update: {title: $title, note: $note, done: $done}, conflict: server-wins, guard: public}
  - {name: remove-card, entity: card, delete: true, guard: public}
  - {name: sweep, sql: ["DELETE FROM cards WHERE list = $list AND done"], guard: public}
  - {name: checkout, call: /checkout, guard: public}
app: {url: "http://localhost:1", secret: "0123456789abcdef"}
queries:
  - {name: board, entity: card, where: list = $list AND title LIKE $like, input: [{name: like, type: text, optional: true}], guard: public}
  - {name: open-cards, entity: card, where: "id IN $ids AND NOT done", columns: [title], guard: public}
  - {name: delete, entity: card, guard: public}
  - {name: übersicht, entity: card, columns: [id], guard: public}
  - {name: 日本, entity: card, columns: [id], guard: public}
`)
	out, _, err := tw(t, nil, "types", "-c", conf)
	if err != nil {
		t.Fatal(err)
	}
	testenv.Written(t, "testdata/types.gen.ts", []byte(out), *update)

	file := filepath.Join(t.TempDir(), "types.gen.ts")
	if err := os.WriteFile(file, []byte(out), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, _, err := tw(t, nil, "types", "-c", conf, "--check", file); err != nil {
		t.Errorf("a new file: %v", err)
	}
	sql(`ALTER TABLE cards ADD COLUMN added TEXT`)
	if _, _, err := tw(t, nil, "types", "-c", conf, "--check", file); !errors.Is(err, errOldTypes) || exitCode(err) != exitFailed {
		t.Errorf("a file without a new column: %v, want %v", err, errOldTypes)
	}
	if _, _, err := tw(t, nil, "types", "-c", conf, "--check", file); strings.Contains(fmt.Sprint(err), "would break") {
		t.Errorf("a new column: %v", err)
	}
	sql(`ALTER TABLE cards DROP COLUMN code`)
	if _, _, err := tw(t, nil, "types", "-c", conf, "--check", file); !strings.Contains(fmt.Sprint(err), `query "delete": column code was removed`) {
		t.Errorf("a dropped column is not named: %v", err)
	}
	if _, _, err := tw(t, nil, "types", "-c", conf, "--check", file+"x"); exitCode(err) != exitUsage {
		t.Errorf("a file that is not there: %v", err)
	}
}

// The browser package's tests compile the file and run its definitions.
func TestTypesDescribeOptimisticRows(t *testing.T) {
	t.Parallel()
	url := testenv.Postgres(t)
	conn, err := pgx.Connect(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close(t.Context()) }()
	if _, err := conn.Exec(t.Context(), `CREATE TYPE state AS ENUM ('open', 'done');
		CREATE TABLE issues (id serial PRIMARY KEY, number serial, title text NOT NULL, state state NOT NULL DEFAULT 'open', org int, secret text DEFAULT 'x', meta jsonb);
		CREATE TABLE issue_updates (id bigserial PRIMARY KEY, issue_id int NOT NULL REFERENCES issues, data bytea NOT NULL);
		CREATE TABLE comments (id uuid PRIMARY KEY, "issueId" int NOT NULL REFERENCES issues)`); err != nil {
		t.Fatal(err)
	}
	conf := writeConfig(t, "database: "+url+`
entities:
  - {name: issue, from: issues, visible: org = $actor.o.id, write: "TRUE", writable: [title, meta]}
  - {name: comment, from: comments, writable: [issueId]}
queries:
  - {name: issues, entity: issue, columns: [number, title, state], where: $state IS NULL OR state = $state, input: [{name: state, optional: true}], guard: public}
  - {name: pages, entity: issue, columns: [title], orders: {newest: id DESC, oldest: id}, page: {size: 10}, guard: public}
  - name: threads
    entity: comment
    include: {issue: {one: issue, by: issueId, columns: [title], include: {replies: {count: comment, by: issueId}, all: {many: comment, by: issueId}}}}
    guard: public
  - {name: commentRecord, entity: comment, where: issueId = $actor.issue, guard: public}
mutations:
  - {name: addIssue, entity: issue, insert: {title: $title, org: $actor.o.id}, guard: public}
  - {name: addComment, entity: comment, insert: {id: $new.uuid7, issueId: $issue}, guard: public}
  - {name: move, sql: ["UPDATE issues SET state = $state WHERE id = ANY($ids) RETURNING id, state, secret"], guard: public}
  - {name: setMeta, entity: issue, update: {meta: $meta}, webhooks: [committed], guard: public}
  - name: close
    sql: ["UPDATE issues SET state = $state WHERE title = $title RETURNING id"]
    input: [{name: title, length: {min: 1}}, {name: state, in: [done], default: done}]
    webhooks: [committed]
    guard: public
  - {name: annotate, sql: ["UPDATE issues SET title = $title, meta = $meta, org = $org"], guard: public}
  - {name: checkout, call: /checkout, guard: public}
  - {name: send-mail, call: /mail, guard: public}
app: {url: "http://localhost:1", secret: "0123456789abcdef"}
durable_streams: [{pattern: 'reply.{issue}.{run}', guard: public}]
documents: [{pattern: 'issue.{id}', guard: public, row: {entity: issue}, updates: issue_updates}]
`)
	out, _, err := tw(t, nil, "types", "--local", "-c", conf)
	if err != nil {
		t.Fatal(err)
	}
	testenv.Written(t, "testdata/types-local.gen.ts", []byte(out), *update)
}

func TestTypesKnowArraysAndWhatANewRecordHas(t *testing.T) {
	t.Parallel()
	url := testenv.Postgres(t)
	conn, err := pgx.Connect(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close(t.Context()) }()
	if _, err := conn.Exec(t.Context(), `CREATE TYPE lane AS ENUM ('todo', 'it''s done'); CREATE DOMAIN fee AS numeric(5, 2) DEFAULT 3;
		CREATE TABLE cards (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, title text NOT NULL, lane lane NOT NULL DEFAULT 'it''s done',
			tags text[] NOT NULL DEFAULT '{}', counts int[], price numeric(5, 2) NOT NULL DEFAULT -1.5, cash text DEFAULT '$5', open boolean DEFAULT true,
			day date NOT NULL DEFAULT CURRENT_DATE, at timestamp NOT NULL DEFAULT now(), clock time DEFAULT now(), fee fee, number serial, luck float DEFAULT random(), slug text GENERATED ALWAYS AS (lower(title)) STORED, hidden text, made timestamptz)`); err != nil {
		t.Fatal(err)
	}
	out, _, err := tw(t, nil, "types", "-c", writeConfig(t, "database: "+url+`
postgres: {timestamps: local}
entities: [{name: card, from: cards, hide: [hidden], writable: [title, tags, lane]}]
queries: [{name: board, entity: card, guard: public}]
mutations:
  - {name: add, entity: card, insert: {title: $title, tags: $tags, at: $now}, guard: public}
  - {name: tag, entity: card, update: {tags: $tags}, guard: public}
  - {name: reset, entity: card, update: {clock: $now, tags: [a, $5], counts: [], price: 1.25, day: 2026-01-02, at: 2026-01-02 03:04:05, made: 2026-01-02T00:00:00Z, luck: 9007199254740993, number: 7, cash: $$5}, guard: public}
`))
	for _, want := range []string{
		"readonly tags: readonly string[]\n",
		"readonly counts: readonly number[] | null\n",
		"defineMutation<{ id: number | string; tags?: readonly string[] }, null, Entities>",
		"defineMutation<{ tags?: readonly string[]; title: string; id?: string }, CardRecord, Entities>",
		"insert: { at: '$now.local', tags: '$tags', title: '$title' }, defaults: { cash: '$$5', counts: null, day: '$now.date', fee: '3.00', lane: 'it\\'s done', made: null, open: true, price: '-1.50', tags: [] } }",
		"update: { at: '2026-01-02T03:04:05', cash: '$$5', counts: [], day: '2026-01-02', luck: 9007199254740992, made: '2026-01-02T00:00:00Z', number: 7, price: '1.25', tags: [\"a\",\"$$5\"] }",
	} {
		if err != nil || !strings.Contains(out, want) {
			t.Errorf("there is no %q: %v in\n%s", want, err, out)
		}
	}
}

// Shows L36.
func TestDefinitionsOfTheExampleAreWhatIsWritten(t *testing.T) {
	t.Parallel()
	const folder = "../../examples/todo/"
	ddl, err := os.ReadFile(folder + "todos.sql")
	if err != nil {
		t.Fatal(err)
	}
	conf, err := os.ReadFile(folder + "tidewire.yaml")
	if err != nil {
		t.Fatal(err)
	}
	path, _ := sqliteFile(t, string(ddl))
	file := writeConfig(t, strings.Replace(string(conf), "todos.db", path, 1))
	out, _, err := tw(t, nil, "types", "-c", file)
	if err != nil {
		t.Fatal(err)
	}
	testenv.Written(t, folder+"tidewire.ts", []byte(out), *update)
	if _, _, err := tw(t, nil, "types", "-c", file, "--check", folder+"tidewire.ts"); err != nil {
		t.Errorf("types --check: %v", err)
	}
}

func TestTypesRefuseWhatAServerRefuses(t *testing.T) {
	t.Parallel()
	path, _ := sqliteFile(t, `CREATE TABLE cards(id INTEGER PRIMARY KEY)`)
	for queries, want := range map[string]string{
		`{name: a, from: cards, where: nope = 1, guard: public}`:                               "where at 1",
		`{name: a-b, from: cards, guard: public}, {name: a.b, from: cards, guard: public}`:     "the same name in TypeScript, aB",
		`{name: board, from: cards, guard: public}, {name: Board, from: cards, guard: public}`: "the same name in TypeScript, BoardRow",
	} {
		conf := writeConfig(t, "database: sqlite:"+path+"\nqueries: ["+queries+"]\n")
		if out, _, err := tw(t, nil, "types", "-c", conf); err == nil || !strings.Contains(err.Error(), want) || out != "" {
			t.Errorf("%s: %q, %v, want %q", queries, out, err, want)
		}
	}
	missing := path + ".mistyped"
	_, _, err := tw(t, nil, "types", "-c", writeConfig(t, "database: sqlite:"+missing+"\n"))
	wantConfigError(t, err, missing)
	if _, err := os.Stat(missing); !os.IsNotExist(err) {
		t.Errorf("a database that was not there: %v", err)
	}
	if out, _, err := tw(t, nil, "types", "-c", writeConfig(t, "channels: []\n")); err != nil || !strings.Contains(out, "export {}") {
		t.Errorf("without a database: %q, %v", out, err)
	}
}

// The browser package's tests compile the file, and run its definitions against this configuration.
func TestTypesDescribeUpsertsIncrementsAndSteps(t *testing.T) {
	t.Parallel()
	ddl, err := os.ReadFile("testdata/desk/schema.sql")
	if err != nil {
		t.Fatal(err)
	}
	conf, err := os.ReadFile("testdata/desk/tidewire.yaml")
	if err != nil {
		t.Fatal(err)
	}
	path, _ := sqliteFile(t, string(ddl))
	out, _, err := tw(t, nil, "types", "--local", "-c", writeConfig(t, "database: sqlite:"+path+"\n"+string(conf)))
	if err != nil {
		t.Fatal(err)
	}
	testenv.Written(t, "testdata/desk/tidewire.gen.ts", []byte(out), *update)
}

func TestTypesCheckReadsLocalFromTheFile(t *testing.T) {
	t.Parallel()
	path, _ := sqliteFile(t, `CREATE TABLE cards(id INTEGER PRIMARY KEY)`)
	conf := writeConfig(t, "database: sqlite:"+path+"\nentities: [{name: card, from: cards}]\nqueries: [{name: all, entity: card, guard: public}]\n")
	local := mustRun(t, "types", "--local", "-c", conf)
	unmarked := strings.Replace(local, "// Options: --local\n", "", 1)
	for _, c := range []struct{ name, text, flag, advice string }{
		{"marked", local, "--local=false", ""},
		{"marked and stale", local + "\n", "--local=false", "`tidewire types --local`"},
		{"unmarked, without the flag", unmarked, "--local=false", "`tidewire types`"},
	} {
		file := filepath.Join(t.TempDir(), "types.gen.ts")
		if err := os.WriteFile(file, []byte(c.text), 0o600); err != nil {
			t.Fatal(err)
		}
		_, _, err := tw(t, nil, "types", "-c", conf, c.flag, "--check", file)
		if (err == nil) != (c.advice == "") || err != nil && !strings.HasSuffix(err.Error(), c.advice) {
			t.Errorf("%s: %v, want the advice %q", c.name, err, c.advice)
		}
	}
}
