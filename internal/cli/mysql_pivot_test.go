package cli

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

const pivotSchema = `CREATE TABLE users (id int AUTO_INCREMENT PRIMARY KEY, name text, email text, password text);
	CREATE TABLE teams (id int AUTO_INCREMENT PRIMARY KEY, name text);
	CREATE TABLE team_user (team_id int NOT NULL, user_id int NOT NULL, created_at date,
		FOREIGN KEY (team_id) REFERENCES teams (id), FOREIGN KEY (user_id) REFERENCES users (id) ON DELETE CASCADE);
	INSERT INTO users (name) VALUES ('Ann'), ('Bob'); INSERT INTO teams (name) VALUES ('red'), ('blue');
	INSERT INTO team_user (team_id, user_id) VALUES (1, 1), (1, 1), (2, 2)`

const pivotYAML = `
entities:
  - {name: team, from: teams, visible: id IN (SELECT team_id FROM team_user WHERE user_id = $actor.id)}
  - {name: user, from: users, visible: "TRUE", columns: [name]}
queries:
  - name: teams
    entity: team
    include: {members: {many: user, through: "team_user (team_id, user_id)", order: id}}
    guard: authenticated
  - {name: doubled, entity: team, where: (SELECT count(*) FROM team_user m WHERE m.team_id = teams.id) > 1, guard: authenticated}
`

func TestMySQLFollowsAPivotTableWithoutAKey(t *testing.T) {
	t.Parallel()
	db := newMySQLApp(t, pivotSchema)
	config, out := initProject(t, "--database", db.url)
	wantInText(t, out, "team_user: it has no primary key, so only rules")
	wantInText(t, fileText(config), "id IN (SELECT team_id FROM team_user WHERE user_id = $actor.id)")

	s := serve(t, openConfig+"database: "+db.url+pivotYAML, nil)
	teams, doubled := watch(t, s, "teams", "1", nil), watch(t, s, "doubled", "1", nil)
	names := func(rows string) string {
		var found []string
		for _, part := range strings.Split(rows, `"name":"`)[1:] {
			found = append(found, part[:strings.Index(part, `"`)])
		}
		return strings.Join(found, " ")
	}
	for _, step := range []struct{ sql, teams, doubled string }{
		{"DO 0", "red Ann", "red"},
		{"DELETE FROM team_user WHERE user_id = 1 LIMIT 1", "red Ann", ""},
		{"INSERT INTO team_user (team_id, user_id) VALUES (2, 1)", "red Ann blue Ann Bob", "blue"},
		{"DELETE FROM team_user WHERE team_id = 1", "blue Ann Bob", "blue"},
		{"DELETE FROM users WHERE id = 2", "blue Ann", ""},
		{"INSERT INTO team_user (team_id, user_id) VALUES (2, 1)", "blue Ann", "blue"},
		{"DELETE FROM users WHERE id = 1", "", ""},
	} {
		db.exec(step.sql)
		testenv.Eventually(t, step.sql, func() bool {
			return names(teams.rows()) == step.teams && names(doubled.rows()) == step.doubled
		})
	}
}

func TestMySQLRefusesAnEntityWithoutAKey(t *testing.T) {
	t.Parallel()
	db := newMySQLApp(t, pivotSchema)
	const entity = "\nentities: [{name: member, from: team_user, visible: user_id = $actor.id, writable: [created_at]}]\n"
	for _, use := range []string{
		"queries: [{name: q, entity: member, guard: authenticated}]",
		"queries: [{name: q, entity: member, values: {n: count(*)}, guard: authenticated}]",
		"mutations: [{name: m, entity: member, delete: true, guard: authenticated}]",
		`channels: [{pattern: "m.{team_id}.{user_id}.{created_at}", row: {entity: member}, guard: authenticated}]`,
	} {
		dir := t.TempDir()
		writeFiles(dir, "tidewire.yaml", "auth: {jwt: {secret: "+strings.Repeat("s3", 20)+"}}\ndatabase: "+db.url+entity+use)
		out, _, err := tw(t, nil, "doctor", "-c", dir+"/tidewire.yaml")
		wantInText(t, fmt.Sprint(use, out, err), "team_user has no primary key")
	}
}

func TestMySQLQueryFailsWhenItsTableLosesItsKey(t *testing.T) {
	t.Parallel()
	db := newMySQLApp(t, "CREATE TABLE notes (id int PRIMARY KEY); INSERT INTO notes VALUES (1)")
	const notes = `
queries: [{name: notes, from: notes, visible: "TRUE", guard: public}]`
	s := serve(t, openConfig+"database: "+db.url+notes, nil)
	watch(t, s, "notes", "1", nil).awaitText(`"id":1`)
	db.exec("ALTER TABLE notes DROP PRIMARY KEY; INSERT INTO notes VALUES (1)")
	testenv.Eventually(t, "the query is refused", func() bool {
		code, _ := readQuery(t, s, "notes", `{}`, `{}`)
		return code != 200
	})
}
