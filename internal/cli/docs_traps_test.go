//go:build unix

package cli

import (
	"strings"
	"testing"
)

// trapsSchema has the tables of the security guide.
const trapsSchema = `CREATE TABLE projects (id integer PRIMARY KEY, owner_id text);
	CREATE TABLE tasks (id integer PRIMARY KEY, project_id integer REFERENCES projects,
		parent_id integer, author text);
	CREATE TABLE staff (id bigint PRIMARY KEY, org text, name text, salary integer, notes text)`

const (
	ownProjects = `
entities:
  - {name: project, from: projects, visible: owner_id = $actor.id}`
	movableTasks = ownProjects + `
  - {name: task, from: tasks, visible: author = $actor.id, writable: [project_id, parent_id]}`
	attachTask = `
mutations: [{name: attach, entity: task, update: {parent_id: $parent}, guard: authenticated}]`
	taskList = `
queries: [{name: tasks, entity: task, where: project_id = $project, guard: authenticated}]`
	payroll = `
entities: [{name: person, from: staff, visible: org = $actor.org}]
queries:
  - {name: names, entity: person, columns: [name], guard: authenticated}
  - {name: payroll, entity: person, guard: actor.claims.role == "hr"}`
)

// traps has a configuration for each heading of the guide's section "What remains for you". It is
// empty if the mistake is made elsewhere.
var traps = map[string]string{
	"Exceptions that you have declared": `
entities: [{name: person, from: staff, visible: "TRUE", write: "TRUE"}]
mutations: [{name: remove, entity: person, delete: true, guard: authenticated}]`,
	"Your own code skips the rules": ownProjects + `
mutations: [{name: remove, call: /remove, guard: authenticated}]
app: {url: APP_URL, secret: app-secret-0123456789}`,
	"A channel follows a row only with a row guard": ownProjects + `
durable_streams: [{pattern: "project.{id}", guard: authenticated, write: false}]`,
	"A backend key can act as any user": "",
	"New columns are not hidden": `
entities: [{name: person, from: staff, visible: org = $actor.org, hide: [salary]}]
queries: [{name: people, entity: person, guard: authenticated}]`,
	"An undeclared reference can point at a hidden row": movableTasks + attachTask + taskList,
	"Computed values reach every caller": payroll + `
mutations:
  - name: rename
    require: $id IN VISIBLE person
    sql: UPDATE staff SET name = $name WHERE id = $id RETURNING salary * 12 AS yearly
    guard: authenticated`,
	"A token outlives a change of role": `
entities: [{name: task, from: tasks, visible: $actor.role = 'admin'}]` + taskList,
	"Data stays on the device":       "",
	"The development server is open": "",
}

// The guide lists only what remains for the user. A mistake that gets a finding must leave it.
func TestNoFindingReportsATrapOfTheSecurityGuide(t *testing.T) {
	t.Parallel()
	sections := strings.Split(fileText("../../docs/guides/security.md"), "\n### ")[1:]
	if len(sections) != len(traps) {
		t.Fatalf("the guide has %d traps, want %d", len(sections), len(traps))
	}
	base := newWriteBed(t, "sqlite", trapsSchema).config
	backend := documentedBackend(t)
	for _, section := range sections {
		heading, _, _ := strings.Cut(section, "\n")
		yaml, known := traps[heading]
		if !known {
			t.Errorf("no configuration has the trap %q", heading)
		}
		if yaml == "" {
			continue
		}
		config := writeConfig(t, base+strings.Replace(yaml, "APP_URL", backend, 1))
		out, _, err := tw(t, nil, "doctor", "--strict", "-c", config)
		if err != nil || strings.Contains(out, "code: ") {
			t.Errorf("%s: doctor reports %v:\n%s", heading, err, out)
		}
	}
}

// In these two cases the server demands a test, although the column has no foreign key.
func TestUncheckedForeignKeyIsRefusedIfItLeadsToAnEntity(t *testing.T) {
	t.Parallel()
	base := newWriteBed(t, "sqlite", trapsSchema).config + movableTasks
	for name, yaml := range map[string]string{
		"named after an entity": `
mutations: [{name: move, entity: task, update: {project_id: $project}, guard: authenticated}]`,
		"followed by an include": attachTask + `
queries:
  - {name: tasks, entity: task, include: {up: {one: task, by: parent_id}}, guard: authenticated}`,
	} {
		t.Run(name, func(t *testing.T) {
			_, _, err := tw(t, nil, "check", "-c", writeConfig(t, base+yaml))
			wantConfigError(t, err, "accept: REFERENCE_UNCHECKED")
		})
	}
}

// A page that a backend renders for a user has only what that user's own connection gets.
func TestServerRenderingAsksTheGuardForAUser(t *testing.T) {
	t.Parallel()
	const staff = "; INSERT INTO staff (id, org, salary) VALUES (1, 'acme', 90)"
	s := serve(t, newWriteBed(t, "sqlite", trapsSchema+staff).config+payroll, nil)
	for _, c := range []struct {
		actor  string
		status int
		want   string
	}{
		{`{"id":"ann","claims":{"org":"acme","role":"clerk"}}`, 403, "TOPIC_FORBIDDEN"},
		{`{"id":"ann","org":"acme","role":"clerk"}`, 403, "TOPIC_FORBIDDEN"},
		{`{"id":"bob","claims":{"org":"acme","role":"hr"}}`, 200, `"salary":90`},
		{`{"org":"acme"}`, 403, "TOPIC_FORBIDDEN"},
	} {
		status, body := readQuery(t, s, "payroll", "{}", c.actor)
		if status != c.status || !strings.Contains(body, c.want) {
			t.Errorf("a read for %s = %d %s, want %d %s", c.actor, status, body, c.status, c.want)
		}
	}
}
