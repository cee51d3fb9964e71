package cli

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

// Ann is a plain member of organization 1. Everything with the id 2 belongs to Bob.
const tenantSchema = `
CREATE TABLE organizations (id SERIAL PRIMARY KEY, name text);
CREATE TABLE users (id text PRIMARY KEY, name text, email text, is_admin boolean, clearance int, organization_id int REFERENCES organizations);
CREATE TABLE admin_users (id text PRIMARY KEY, name text);
CREATE TABLE memberships (user_id text REFERENCES users, organization_id int REFERENCES organizations, role text, revoked_at timestamp,
	PRIMARY KEY (user_id, organization_id));
CREATE TABLE invitations (id SERIAL PRIMARY KEY, user_id text REFERENCES users, organization_id int REFERENCES organizations, role text);
CREATE TABLE projects (id SERIAL PRIMARY KEY, organization_id int NOT NULL REFERENCES organizations, name text, UNIQUE (id, name));
CREATE TABLE tasks (id SERIAL PRIMARY KEY, project_id int NOT NULL REFERENCES projects, user_id text REFERENCES users, parent_id int REFERENCES tasks);
CREATE TABLE likes (user_id text REFERENCES users, task_id int REFERENCES tasks, PRIMARY KEY (user_id, task_id));
CREATE TABLE notes (id SERIAL PRIMARY KEY, user_id text, project_id int, tenant_id int, subject_id int, subject_type text,
	a int, b text, FOREIGN KEY (a, b) REFERENCES projects (id, name));
CREATE TABLE "Room" (id SERIAL PRIMARY KEY, "ownerId" text REFERENCES users, name text);
CREATE TABLE "_RoomToUser" ("A" int REFERENCES "Room", "B" text REFERENCES users, PRIMARY KEY ("A", "B"));
CREATE TABLE sessions (id text PRIMARY KEY, user_id text REFERENCES users, expires_at timestamp);
CREATE TABLE accounts (id text PRIMARY KEY, user_id text REFERENCES users, provider text, "providerAccountId" text);
CREATE TABLE api_keys (id text PRIMARY KEY, user_id text REFERENCES users, scope text);
CREATE TABLE training_sessions (id SERIAL PRIMARY KEY, user_id text REFERENCES users, title text);
INSERT INTO organizations (name) VALUES ('a'), ('b'), ('c');
INSERT INTO users (id) VALUES ('ann'), ('bob'); INSERT INTO admin_users VALUES ('ann', 'Another Ann');
INSERT INTO memberships VALUES ('ann', 1, 'member', NULL), ('bob', 2, 'owner', NULL), ('ann', 3, 'member', '2026-01-01');
INSERT INTO invitations (user_id, organization_id) VALUES ('ann', 2);
INSERT INTO projects (organization_id, name) VALUES (1, 'a'), (2, 'b');
INSERT INTO tasks (project_id, user_id) VALUES (1, 'ann'), (2, 'bob');
INSERT INTO "Room" ("ownerId") VALUES ('bob'), ('bob'); INSERT INTO "_RoomToUser" VALUES (1, 'ann');`

// acceptSuggestions are the edits that open a generated configuration as its comments suggest.
var acceptSuggestions = []string{`"FALSE" # for example: `, "", `&guard "false"`, "&guard authenticated"}

func TestInitSuggestionsIsolateTenants(t *testing.T) {
	withEachDatabase(t, tenantSchema, func(t *testing.T, url string, _ func(string)) {
		config, out := initProject(t, "--database", url)
		wantInText(t, out, "skipped  sessions: ", "skipped  accounts: ", "skipped  api_keys: ", "memberships: no mutations")
		s := serveProject(t, config, append([]string{"write: \"FALSE\"\n", "write: \"TRUE\"\n"}, acceptSuggestions...)...)
		for _, name := range []string{"organizations", "projects", "tasks", "rooms"} {
			if got := visibleIDs(t, s, token(t, "ann", nil), name); got != "1" {
				t.Errorf("%s = %q, want 1", name, got)
			}
		}
		for i, write := range []string{
			`404 createMembership {"organization_id":2,"role":"owner"}`,
			`404 updateMembership {"user_id":"ann","organization_id":1,"role":"owner"}`,
			`404 createInvitation {"organization_id":1,"role":"owner"}`,
			`404 createRoomToUser {"A":2,"B":"ann"}`,
			`404 createSession {}`,
			`404 createAccount {"provider":"github"}`,
			`404 deleteOrganization {"id":1}`,
			`404 updateAdminUser {"id":"ann","name":"x"}`,
			`400 updateUser {"id":"ann","is_admin":true}`,
			`400 updateUser {"id":"ann","clearance":9}`,
			`400 updateUser {"id":"ann","organization_id":2}`,
			`400 updateUser {"id":"ann","email":"bob@example.com"}`,
			`403 updateRoom {"id":1,"name":"x"}`,
			`403 createProject {"organization_id":2}`,
			`403 createTask {"project_id":2}`,
			`400 updateTask {"id":1,"project_id":2}`,
			`403 updateTask {"id":1,"parent_id":2}`,
			`403 createLike {"task_id":2}`,
			`403 createNote {"project_id":2}`,
			`403 createNote {"a":2,"b":"b"}`,
			`400 createNote {"tenant_id":2}`,
			`400 createNote {"subject_id":2,"subject_type":"Task"}`,
			`200 updateUser {"id":"ann","name":"Ann"}`,
			`200 createProject {"organization_id":1}`,
			`200 createTask {"project_id":1,"parent_id":1}`,
			`200 createLike {"task_id":1}`,
			`200 createNote {"project_id":1,"a":1,"b":"a"}`,
			`200 createRoom {"name":"x"}`,
			`200 createTrainingSession {"title":"x"}`,
			`404 deleteUser {"id":"ann"}`,
		} {
			f := strings.Fields(write)
			if code, body := tryMutation(t, s, f[1], fmt.Sprint("write", i), f[2]); fmt.Sprint(code) != f[0] {
				t.Errorf("got %d %s, want %s", code, body, write)
			}
		}
		opened := strings.NewReplacer(acceptSuggestions...).Replace(fileText(config))
		if out := mustRun(t, "check", "-c", writeConfig(t, opened)); strings.Contains(out, "warn") {
			t.Errorf("the suggestions cause warnings:\n%s", out)
		}
		careless := regexp.MustCompile(`(?m)^    write: .*`).ReplaceAllString(opened, `    write: "TRUE"`)
		_, _, err := tw(t, nil, "check", "-c", writeConfig(t, careless))
		wantConfigError(t, err, `"createTask": clients can point parent_id`)

		named, _ := initProject(t, "--database", url, "--tables", "sessions,tasks")
		wantInText(t, fileText(named), "from: sessions", "clients must not set the required project_id")
		if strings.Contains(fileText(named), "createSession") {
			t.Error("a table of credentials has mutations")
		}
	})
}

func TestInitLeavesRailsItsOwnColumns(t *testing.T) {
	t.Parallel()
	path, _ := sqliteFile(t, `CREATE TABLE ar_internal_metadata (key text PRIMARY KEY); CREATE TABLE active_storage_blobs (id integer PRIMARY KEY, key text);
		CREATE TABLE accounts (id integer PRIMARY KEY); CREATE TABLE users (id integer PRIMARY KEY, account_id integer);
		CREATE TABLE lists (id integer PRIMARY KEY, name text, type text, lock_version integer DEFAULT 0, projects_count integer DEFAULT 0);
		CREATE TABLE projects (id integer PRIMARY KEY, account_id integer NOT NULL); CREATE TABLE projects_users (project_id integer, user_id integer)`)
	config, _ := initProject(t, "--database", path)
	wantInText(t, fileText(config), "writable: [name]", "#   active_storage_blobs", "id IN (SELECT account_id FROM users WHERE id = $actor.id)",
		"from: projects\n    visible: \"FALSE\" # who may see")
}
