//go:build unix

package cli

import (
	"path/filepath"
	"strings"
	"testing"
)

const guardedTables = `CREATE TABLE projects (id INTEGER PRIMARY KEY, owner_id TEXT);
	CREATE TABLE teams (id INTEGER PRIMARY KEY AUTOINCREMENT);
	CREATE TABLE members (project_id INTEGER REFERENCES projects, user_id TEXT, PRIMARY KEY (project_id, user_id));
	INSERT INTO projects VALUES (7, 'ann'); INSERT INTO members VALUES (7, 'ann'), (7, 'bob')`

func guardedConfig(path, row string) string {
	return "database: sqlite:" + path + `
entities:
  - {name: project, from: projects, visible: id IN (SELECT project_id FROM members WHERE user_id = $actor.id), write: "TRUE"}
  - {name: team, from: teams, visible: "TRUE"}
channels:
  - pattern: project.{id}
    guard: authenticated
    row: ` + row + "\n"
}

func TestDoctorChecksRowGuards(t *testing.T) {
	t.Parallel()
	path, _ := sqliteFile(t, guardedTables)
	for row, want := range map[string]string{
		"":                                       "channels[0].row needs an entity",
		"{}":                                     "channels[0].row needs an entity",
		`{entity: project, write: ""}`:           "channels[0].row.write is empty",
		"{entity: nothing}":                      `there is no entity "nothing"`,
		"{entity: project, key: {id: p}}":        "{p}, which is not in the pattern",
		"{entity: project, key: {owner_id: id}}": `channels[0] "project.{id}": row: key has the column "owner_id"`,
		"{entity: project, write: owner = 1}":    `row: write at 1: `,
		"{entity: project, barrier: maybe}":      "want true or false",
	} {
		out, _, err := tw(t, nil, "doctor", "-c", writeConfig(t, guardedConfig(path, row)))
		if err == nil || !strings.Contains(out+err.Error(), want) {
			t.Errorf("row: %s: got %v\n%s\nwant %s", row, err, out, want)
		}
	}
	for entity, reuses := range map[string]bool{"project": true, "team": false} {
		out, _, err := tw(t, nil, "doctor", "-c", writeConfig(t, guardedConfig(path, "{barrier: false, entity: "+entity+"}")))
		if err != nil || strings.Contains(out, "AUTOINCREMENT") != reuses {
			t.Errorf("entity %s: %v\n%s", entity, err, out)
		}
	}
}

func TestInitSuggestsARowGuardAndExplainShowsItsVerdict(t *testing.T) {
	t.Parallel()
	path, _ := sqliteFile(t, `CREATE TABLE users (id TEXT PRIMARY KEY);
		CREATE TABLE projects (id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT);
		CREATE TABLE project_members (project_id INTEGER REFERENCES projects, user_id TEXT REFERENCES users, PRIMARY KEY (project_id, user_id));
		INSERT INTO users VALUES ('ann'), ('bob'); INSERT INTO projects VALUES (7, 'x'); INSERT INTO project_members VALUES (7, 'ann')`)
	config, _ := initProject(t, "--database", "sqlite:"+path)
	accepted := append([]string{"# channels:", "channels:", "#   - {pattern:", "  - {pattern:"}, acceptSuggestions...)
	rest := "streams: {objects: memory}\nbackend_keys: [{name: root, key: " + reloadKey + "}]\n"
	s := serve(t, strings.NewReplacer(accepted...).Replace(fileText(config))+rest, env{
		"TIDEWIRE_ENV_FILE": filepath.Join(filepath.Dir(config), ".env"), "TIDEWIRE_JWT_SECRET": jwtSecret,
	})
	explain := func(args ...string) string {
		return mustRun(t, append([]string{"explain", "--of", "channel", "--url", s.url, "--key", reloadKey}, args...)...)
	}
	wantInText(t, explain("project.7", "--actor", "ann"), "allowed by the row guard", "pass  ")
	// The generated entity lets nobody update a project.
	wantInText(t, explain("project.7", "--actor", "ann", "--write"), "rejected: a condition excludes the row")
	wantInText(t, explain("project.7", "--actor", "bob"), "rejected: a condition excludes the row", "FAIL  ", "project_members")
	wantInText(t, explain("project.8", "--actor", "ann"), "rejected: there is no row with this key")
}

func TestVariablesAreNotExpandedInRowGuardsAndStreams(t *testing.T) {
	t.Parallel()
	const row = `row: {entity: project, write: "owner_id = '${UNSET}'"}`
	mustRun(t, "serve", "--print-config", "-c", writeConfig(t, `database: sqlite:app.db
entities: [{name: project, from: projects, visible: "TRUE", update_check: "owner_id = '${UNSET}'"}]
channels: [{pattern: "a.{id}", guard: public, `+row+`}]
objects: [{pattern: "a.{id}", guard: public, `+row+`}]
durable_streams: [{pattern: "a.{id}", guard: "actor.id == '${UNSET}'", `+row+`}]`))
}
