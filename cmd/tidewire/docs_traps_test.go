//go:build unix

package main

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// trapsSchema has the tables of the security guide. A project's key is a row id on SQLite.
const trapsSchema = `CREATE TABLE projects (id integer PRIMARY KEY, owner_id text);
	CREATE TABLE members (id integer PRIMARY KEY, project_id integer REFERENCES projects, user_id text);
	CREATE TABLE tasks (id integer PRIMARY KEY, project_id integer REFERENCES projects, parent_id integer REFERENCES tasks, author text);
	CREATE TABLE bans (id integer PRIMARY KEY, project_id integer REFERENCES projects, user_id text);
	CREATE TABLE staff (id integer PRIMARY KEY, org text, name text, salary integer, password_hash text, reset_token text)`

// trap is a configuration with one mistake, and the warning that names it.
type trap struct {
	yaml, code string
	inFile     bool   // It shows without a database.
	only       string // the one engine on which it is a mistake
}

const (
	ownProjects = "{name: project, from: projects, visible: owner_id = $actor.id}"
	taskList    = "\nqueries: [{name: tasks, entity: task, where: project_id = $project, guard: authenticated}]"
	movable     = "entities: [" + ownProjects + ", {name: task, from: tasks, visible: author = $actor.id, writable: [project_id, parent_id]}]"
	attach      = "\nmutations: [{name: attach, entity: task, update: {parent_id: $parent}, guard: authenticated}]"
	reusedKey   = "entities: [" + ownProjects + "]\ndurable_streams: [{pattern: 'log.{id}', guard: authenticated, row: {entity: project}}]"
)

// traps has the mistakes under each heading of the guide.
var traps = map[string][]trap{
	"A subquery reads the whole table": {
		{code: "SUBQUERY_UNFILTERED", inFile: true, yaml: "entities: [" + ownProjects +
			", {name: task, from: tasks, visible: project_id IN (SELECT id FROM projects)}]" + taskList},
		{code: "DENY_LIST_FILTERED", inFile: true, yaml: `sets: [{name: banned, sql: SELECT project_id FROM bans WHERE user_id = $actor.id}]
entities:
  - {name: ban, from: bans, visible: project_id IN (SELECT id FROM projects WHERE owner_id = $actor.id)}
  - {name: task, from: tasks, visible: project_id NOT IN SET banned}` + taskList},
	},
	"SQL mutations skip the rules": {
		{code: "MUTATION_WITHOUT_RULE", inFile: true, yaml: "entities: [" + ownProjects + `]
mutations: [{name: remove, sql: DELETE FROM projects WHERE id = $id, guard: authenticated}]`},
		{yaml: "entities: [" + ownProjects + "]\nmutations: [{name: remove, call: /remove, guard: authenticated}]\napp: {url: APP_URL, secret: app-secret-0123456789}"},
	},
	"A backend key skips the guards": {
		{yaml: `entities: [{name: person, from: staff, visible: org = $actor.org}]
queries: [{name: payroll, entity: person, guard: actor.claims.role == "hr"}]`},
	},
	"New columns are not hidden": {
		{yaml: `entities: [{name: person, from: staff, visible: org = $actor.org, hide: [password_hash]}]
queries: [{name: people, entity: person, guard: authenticated}]`},
	},
	"A foreign key can point at a hidden row": {
		{code: "REFERENCE_UNCHECKED", inFile: true, yaml: movable + `
mutations: [{name: move, entity: task, update: {project_id: $project}, guard: authenticated}]`},
		{code: "REFERENCE_UNCHECKED", inFile: true, yaml: movable + attach + `
queries: [{name: tasks, entity: task, include: {parent: {one: task, by: parent_id}}, guard: authenticated}]`},
		{yaml: movable + attach + taskList},
	},
	"Computed values reach every caller": {
		{yaml: `entities: [{name: person, from: staff, visible: org = $actor.org}]
queries:
  - {name: names, entity: person, columns: [name], guard: authenticated}
  - {name: payroll, entity: person, guard: actor.claims.role == "hr"}
mutations:
  - name: rename
    require: $id IN VISIBLE person
    sql: UPDATE staff SET name = $name WHERE id = $id RETURNING salary * 12 AS yearly
    guard: authenticated`},
	},
	"Reused keys": {
		{code: "ROW_WITHOUT_CREATION_TIME", only: "postgres", yaml: reusedKey},
		{code: "KEY_REUSED", only: "sqlite", yaml: reusedKey},
	},
	"A token outlives a change of role": {
		{yaml: "entities: [{name: task, from: tasks, visible: $actor.role = 'admin'}]" + taskList},
	},
	// These two are not in the configuration.
	"Data stays on the device":       nil,
	"The development server is open": nil,
}

var findingCode = regexp.MustCompile(`code: ([A-Z_]+)`)

// wantOnly expects a command to report a code and no other, or none if the code is empty.
func wantOnly(t *testing.T, command, config, code string) (failed bool) {
	t.Helper()
	out, _, err := tw(t, nil, command, "--strict", "-c", config)
	var codes []string
	for _, m := range findingCode.FindAllStringSubmatch(out, -1) {
		codes = append(codes, m[1])
	}
	if got := strings.Join(slices.Compact(codes), " "); got != code || code == "" && err != nil {
		t.Errorf("%s reports %q and %v, want %q:\n%s\n%s", command, got, err, code, out, fileText(config))
	}
	return err != nil
}

// Each trap names the findings that its mistakes get, and doctor if check cannot see them.
func TestEachTrapOfTheSecurityGuideNamesItsFinding(t *testing.T) {
	sections := strings.Split(fileText("../../docs/guides/security.md"), "\n### ")[1:]
	if len(sections) != len(traps) {
		t.Fatalf("the guide has %d traps, want %d", len(sections), len(traps))
	}
	onEachEngine(t, func(t *testing.T, engine string) {
		base := newWriteBed(t, engine, trapsSchema).config
		backend := documentedBackend(t)
		for _, section := range sections {
			heading, text, _ := strings.Cut(section, "\n")
			text = strings.Join(strings.Fields(text), " ")
			mistakes, known := traps[heading]
			if !known {
				t.Errorf("no configuration has the trap %q", heading)
			}
			if len(mistakes) == 0 || mistakes[0].code == "" {
				wantInText(t, text, "No finding reports this trap.")
			}
			for _, m := range mistakes {
				if m.only != "" && m.only != engine {
					continue
				}
				config := writeConfig(t, base+strings.Replace(m.yaml, "APP_URL", backend, 1))
				wantOnly(t, "doctor", config, m.code)
				if !m.inFile {
					wantOnly(t, "check", config, "")
				} else if !wantOnly(t, "check", config, m.code) {
					t.Errorf("%s passes check --strict", m.code)
				}
				if m.code != "" && (!strings.Contains(text, "`"+m.code+"`") || strings.Contains(text, "`doctor` reports") == m.inFile) {
					t.Errorf("%q does not name %s and its command", heading, m.code)
				}
			}
		}
	})
}

// A backend renders Ann's page. Its key gets the rows that the guard denies her, and the route
// does not take her token instead, so the backend has to authorize the request itself.
func TestServerRenderingCannotAskAGuard(t *testing.T) {
	t.Parallel()
	bed := newWriteBed(t, "sqlite", trapsSchema+"; INSERT INTO staff (id, org, salary) VALUES (1, 'acme', 90)")
	s := serve(t, bed.config+traps["A backend key skips the guards"][0].yaml, nil)
	ann := token(t, "ann", map[string]any{"org": "acme"})
	if rows, err := queryOnce(t, s, "payroll", ann); err == nil || !strings.Contains(err.Error(), "TOPIC_FORBIDDEN") {
		t.Errorf("Ann's own connection got %q, %v; want TOPIC_FORBIDDEN", rows, err)
	}
	if code, body := readQuery(t, s, "payroll", "{}", `{"id":"ann","claims":{"org":"acme"}}`); !strings.Contains(body, `"salary":90`) {
		t.Errorf("a read with the key = %d %s, want the salary", code, body)
	}
	if code, body := callAPI(t, "GET", s.url+"/v1/queries/payroll", ann, "", ""); code != 401 || !strings.Contains(body, "API_KEY_REQUIRED") {
		t.Errorf("a read with her token = %d %s, want 401 API_KEY_REQUIRED", code, body)
	}
	guide := strings.Join(strings.Fields(fileText("../../docs/guides/security.md")), " ")
	wantInText(t, guide, "authorize the request in your backend")
}

// Only the foreign keys show these slips. A configuration with one still starts.
func TestSlipsOfAMembershipRuleFailTheStrictDoctor(t *testing.T) {
	onEachEngine(t, func(t *testing.T, engine string) {
		base := newWriteBed(t, engine, trapsSchema).config
		for rule, code := range map[string]string{
			"project_id IN (SELECT id FROM members WHERE user_id = $actor.id)":                               "RULE_WRONG_TABLE",
			"EXISTS (SELECT 1 FROM members WHERE user_id = $actor.id)":                                       "RULE_WITHOUT_JOIN",
			"EXISTS (SELECT 1 FROM members m WHERE user_id = $actor.id AND m.project_id = tasks.project_id)": "",
		} {
			yaml := base + "entities: [{name: task, from: tasks, visible: " + rule + "}]" + taskList
			if failed := wantOnly(t, "doctor", writeConfig(t, yaml), code); failed != (code != "") {
				t.Errorf("%s: doctor --strict fails: %t", rule, failed)
			}
			serve(t, yaml, nil).logWith(code, 1)
		}
	})
}
