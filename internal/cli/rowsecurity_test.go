package cli

import (
	"net/http"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

const rowSecurityYAML = `
addr: 127.0.0.1:0
timing: {drain_window: 0s}
streams: {objects: memory}
limits: {connections: 100}
http_connections: 100
auth: {jwt: {secret: ` + jwtSecret + `}}
backend_keys: [{name: root, key: ` + reloadKey + `, role: admin}]
database: URL
postgres:
  row_security: {role: ROLE, settings: {app.user_id: sub, request.headers: {x-org: org}}}
entities:
  - {name: note, from: notes, row_security: true, writable: [title]}
  - {name: memo, from: memos, row_security: true}
queries:
  - {name: notes, entity: note, guard: authenticated}
  - {name: memos, entity: memo, guard: authenticated}
mutations:
  - {name: addNote, entity: note, insert: {id: $id, title: $title}, guard: authenticated}
  - {name: clear, sql: [DELETE FROM notes], row_security: true, guard: authenticated}
`

func TestRowSecurityInTheConfiguration(t *testing.T) {
	t.Parallel()
	db := newAppDB(t, testenv.Postgres(t), `
		CREATE TABLE notes (id int PRIMARY KEY, title text, owner text DEFAULT current_setting('app.user_id'), salary int);
		CREATE TABLE memos (id int PRIMARY KEY, org text); INSERT INTO memos VALUES (1, 'acme'), (2, 'other');
		ALTER TABLE notes ENABLE ROW LEVEL SECURITY; CREATE POLICY own ON notes USING (owner = current_setting('app.user_id'));
		ALTER TABLE memos ENABLE ROW LEVEL SECURITY;
		CREATE POLICY org ON memos USING (reverse(org) = reverse(current_setting('request.headers')::json ->> 'x-org'))`)
	role := "client_of_" + db.role
	db.super("CREATE ROLE " + role + "; GRANT SELECT (id, title, owner), INSERT, DELETE ON notes TO " + role + "; GRANT SELECT ON memos TO " + role)
	yaml := strings.NewReplacer("URL", db.url, "ROLE", role).Replace(rowSecurityYAML)
	config := writeConfig(t, yaml)

	grant := "GRANT " + role + " TO " + db.role
	out, _, err := tw(t, nil, "doctor", "--verbose", "-c", config)
	if wantInText(t, out, `also: entity "note"`, "FAIL  sql mutations with row_security", "fix: "+grant); err == nil {
		t.Error("doctor passes although the role cannot be assumed")
	}
	db.super(grant)
	// Tidewire's role needs no privilege of its own to write, and may inherit only some.
	db.super("CREATE ROLE reader_of_" + db.role + " LOGIN BYPASSRLS IN ROLE " + role + "; GRANT SELECT ON notes TO reader_of_" + db.role)
	initAsReader := []string{
		"init", "--print", "--role", role, "--setting", "app.user_id=sub", "--tables", "notes",
		"--database", strings.Replace(db.url, db.role, "reader_of_"+db.role, 1),
	}
	wantInText(t, mustRun(t, initAsReader...), "{name: createNote,", "{name: deleteNote,")
	db.super("GRANT UPDATE (title) ON notes TO " + role)
	wantInText(t, mustRun(t, initAsReader...), "update: {title: $title}}")
	const evaluated = `evaluates its policies: policy "org"`
	wantInText(t, mustRun(t, "doctor", "--strict", "--verbose", "-c", config), `entity "note": its policies are translated`, evaluated)
	if types := mustRun(t, "types", "-c", config); !strings.Contains(types, "title") || strings.Contains(types, "readonly salary") {
		t.Errorf("the types have a column that the role may not read, or lack one:\n%s", types)
	}

	guarded := yaml + `channels: [{pattern: "memo.{id}", guard: authenticated, row: {entity: memo}}]`
	guarded = strings.Replace(guarded, "writable: [title]", "writable: [title], write: id IN VISIBLE memo", 1)
	guarded = strings.Replace(guarded, "row_security: true, guard", "row_security: true, unfiltered: true, guard", 1)
	db.sql("CREATE POLICY timed ON memos AS RESTRICTIVE USING (now() > '2020-01-01')")
	wantInText(t, mustRun(t, "doctor", "--verbose", "-c", writeConfig(t, guarded)), `warn  channels[0] "memo.{id}": the row guard admits nobody`,
		`warn  mutation "addNote" always fails under the present row-level security`)
	accepting := strings.Replace(guarded, "row: {entity: memo}", "row: {entity: memo, every: 10s}", 1)
	if out := mustRun(t, "doctor", "--verbose", "-c", writeConfig(t, accepting)); strings.Contains(out, "admits nobody") {
		t.Errorf("a row guard with every is closed:\n%s", out)
	}
	db.sql("DROP POLICY timed ON memos")

	s := serveYAML(t, yaml)
	ann := token(t, "ann", map[string]any{"org": "acme", "former": "other"})
	if code, body := callAPI(t, "POST", s.url+"/v1/mutations/addNote", ann, "0123456789abcdef", `{"input":{"id":1}}`); code != http.StatusOK {
		t.Errorf("addNote = %d %s", code, body)
	}
	wantRows := func(query, want string) {
		t.Helper()
		if got, err := queryOnce(t, s.running, query, ann); err != nil || strings.TrimSpace(got) != want {
			t.Errorf("%s = %s (%v), want %s", query, got, err, want)
		}
	}
	wantRows("notes", `{"id":1,"owner":"ann","title":null}`)
	wantRows("memos", `{"id":1,"org":"acme"}`)
	s.want(reloadKey, "GET /v1/queries", http.StatusOK, `entity \"note\": translated`, `entity \"memo\": evaluated by PostgreSQL: policy`)
	s.want(reloadKey, "GET /metrics", http.StatusOK, `tidewire_row_security_plan{entity="memo",plan="evaluated"} 1`)
	wantInText(t, mustRun(t, "explain", "memos", "2", "--actor", `{"id":"ann","org":"acme"}`, "--url", s.url, "--key", reloadKey),
		"not shown", "evaluated by PostgreSQL: policy", "FAIL  PostgreSQL shows the row to the role "+role)

	s.edit("x-org: org", "x-org: former")
	s.want(reloadKey, "POST /v1/config/reload", http.StatusOK, `"applied":["postgres.row_security.settings"]`)
	wantRows("memos", `{"id":2,"org":"other"}`)

	s.edit("writable: [title]", "writable: [title], evaluate_policies: true", "app.user_id: sub", "app.user_id: $actor.id")
	s.want(reloadKey, "POST /v1/config/reload", http.StatusOK, "entities")
	wantRows("notes", `{"id":1,"owner":"ann","title":null}`)
	s.want(reloadKey, "GET /metrics", http.StatusOK, `tidewire_row_security_plan{entity="note",plan="evaluated"} 1`)

	db.sql("ALTER POLICY own ON notes USING (EXISTS (SELECT FROM notes))")
	mustRun(t, "doctor", "--verbose", "-c", config)
	if _, _, err := tw(t, nil, "doctor", "--strict", "-c", config); err == nil {
		t.Error("doctor --strict passes although a policy fails")
	}
	testenv.Eventually(t, "the finding", func() bool {
		_, body := callAPI(t, "GET", s.url+"/v1/findings", reloadKey, "", "")
		return strings.Contains(body, "ROW_SECURITY_CLOSED")
	})
	wantRows("notes", "")
}
