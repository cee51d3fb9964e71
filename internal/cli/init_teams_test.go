package cli

import (
	"crypto/rand"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

// Ann and Cy are in organization 1, Ann and Bob in 2, and Eve in none. Dee created 1 and has left.
const teamSchema = `
CREATE TABLE users (id text PRIMARY KEY, name text);
CREATE TABLE orgs (id SERIAL PRIMARY KEY, name text, created_by text REFERENCES users, project_id int);
CREATE TABLE memberships (org_id int REFERENCES orgs, user_id text REFERENCES users, role text, revoked_at timestamp, PRIMARY KEY (org_id, user_id));
CREATE TABLE projects (id SERIAL PRIMARY KEY, org_id int NOT NULL REFERENCES orgs, name text, lead_id text REFERENCES users);
CREATE TABLE tasks (id SERIAL PRIMARY KEY, project_id int NOT NULL REFERENCES projects, title text, parent_id int REFERENCES tasks,
	assignee_id text REFERENCES users, created_by text REFERENCES users, updated_by text REFERENCES users, approved_by text REFERENCES users);
CREATE TABLE steps (code text PRIMARY KEY, task_id int NOT NULL REFERENCES tasks, reviewer_id text REFERENCES users);
CREATE TABLE comments (id SERIAL PRIMARY KEY, task_id int NOT NULL REFERENCES tasks, author_id text REFERENCES users, body text);
CREATE TABLE reminders (id SERIAL PRIMARY KEY, task_id int NOT NULL REFERENCES tasks, created_by text NOT NULL, user_id text, title text);
CREATE TABLE drafts (id SERIAL PRIMARY KEY, task_id int REFERENCES tasks, author_id text, body text);
CREATE TABLE messages (id SERIAL PRIMARY KEY, org_id int NOT NULL REFERENCES orgs, sender_id text, recipient_id text REFERENCES users, body text);
CREATE TABLE files (id SERIAL PRIMARY KEY, project_id int REFERENCES projects, created_by text, name text);
CREATE TABLE boards (id SERIAL PRIMARY KEY, org_id int NOT NULL REFERENCES orgs, owner_id text, name text);
CREATE TABLE board_members (board_id int REFERENCES boards, user_id text, PRIMARY KEY (board_id, user_id));
INSERT INTO users (id) VALUES ('ann'), ('bob'), ('cy'), ('dee'), ('eve');
INSERT INTO orgs (created_by) VALUES ('dee'), ('bob');
INSERT INTO memberships (org_id, user_id, revoked_at) VALUES (1, 'ann', NULL), (1, 'cy', NULL), (2, 'ann', NULL), (2, 'bob', NULL), (1, 'dee', '2026-01-01');
INSERT INTO projects (org_id) VALUES (1), (2);
INSERT INTO tasks (project_id, assignee_id, created_by, parent_id) VALUES (1, 'dee', 'dee', NULL), (2, NULL, 'bob', NULL), (1, 'dee', 'ann', 2);
INSERT INTO comments (task_id, author_id) VALUES (1, 'dee'), (1, 'ann');
INSERT INTO reminders (task_id, created_by, user_id) VALUES (1, 'cy', 'dee'), (1, 'ann', 'cy');
INSERT INTO drafts (task_id, author_id) VALUES (1, 'dee'), (1, 'cy'), (NULL, 'dee');
INSERT INTO messages (org_id, sender_id, recipient_id) VALUES (1, 'ann', 'dee'), (1, 'ann', 'cy');
INSERT INTO files (project_id, created_by) VALUES (1, 'dee'), (NULL, 'dee');
INSERT INTO boards (org_id, owner_id) VALUES (1, 'dee'), (1, 'ann'); INSERT INTO board_members VALUES (2, 'dee'), (2, 'cy');`

func TestInitSuggestionsLetTeamsShareRows(t *testing.T) {
	withEachDatabase(t, teamSchema, func(t *testing.T, url string, _ func(string)) {
		config, _ := initProject(t, "--database", url)
		s := serveProject(t, config, acceptSuggestions...)
		for name, want := range map[string][2]string{
			"orgs": {"1", ""}, "tasks": {"3,1", ""}, "comments": {"2,1", ""}, "reminders": {"2", ""},
			"drafts": {"2", "3"}, "messages": {"2", ""}, "files": {"1", "2"}, "boards": {"2", ""},
		} {
			for i, user := range []string{"cy", "dee"} {
				if got := visibleIDs(t, s, token(t, user, nil), name); got != want[i] {
					t.Errorf("%s sees %s %q, want %q", user, name, got, want[i])
				}
			}
		}
		for _, write := range []string{ // status, user, mutation, input, and parts of the response
			`200 cy updateTask {"id":1,"title":"x"} "created_by":"dee" "updated_by":"cy"`,
			`200 cy updateTask {"id":3,"title":"x","assignee_id":"dee","parent_id":2}`,
			`403 cy updateTask {"id":1,"parent_id":2}`,
			`403 ann updateTask {"id":1,"assignee_id":"eve"}`,
			`403 ann updateTask {"id":1,"assignee_id":"bob"}`,
			`200 ann updateTask {"id":1,"assignee_id":"cy"}`,
			`403 ann updateTask {"id":1,"assignee_id":"dee"}`,
			`200 ann updateTask {"id":1,"assignee_id":null}`,
			`403 ann updateTask {"id":1,"approved_by":"cy"}`,
			`200 ann updateTask {"id":1,"approved_by":"ann"}`,
			`200 cy deleteTask {"id":3}`,
			`200 ann createTask {"project_id":1,"assignee_id":"cy"} "created_by":"ann"`,
			`403 ann createTask {"project_id":1,"assignee_id":"bob"}`,
			`400 ann createTask {"project_id":1,"created_by":"cy"}`,
			`403 dee createTask {"project_id":1}`,
			`200 ann createStep {"code":"a","task_id":1,"reviewer_id":"cy"}`,
			`403 ann createStep {"code":"b","task_id":1,"reviewer_id":"bob"}`,
			`200 ann updateProject {"id":1,"lead_id":"cy"}`,
			`403 ann updateProject {"id":1,"lead_id":"bob"}`,
			`200 ann createReminder {"task_id":1} "created_by":"ann" "user_id":"ann"`,
			`403 cy updateComment {"id":2,"body":"x"}`,
			`200 ann updateComment {"id":2,"body":"x"}`,
			`403 cy updateMessage {"id":2,"body":"x"}`,
			`200 ann createMessage {"org_id":1,"recipient_id":"cy"}`,
			`200 eve createFile {"name":"x"}`,
			`400 ann updateComment {"id":2,"task_id":2}`,
			`400 ann updateFile {"id":1,"project_id":null}`,
			`400 ann updateBoard {"id":2,"org_id":2}`,
			`400 ann updateTask {"id":1,"project_id":2}`,
			`400 ann updateProject {"id":1,"org_id":2}`,
		} {
			f := strings.Fields(write)
			code, body := callAPI(t, "POST", s.url+"/v1/mutations/"+f[2], token(t, f[1], nil), rand.Text(), `{"input":`+f[3]+`}`)
			if fmt.Sprint(code) != f[0] {
				t.Errorf("got %d, want %s: %s", code, write, body)
			}
			wantInText(t, body, f[4:]...)
		}
		mustRun(t, "check", "-c", writeConfig(t, strings.NewReplacer(acceptSuggestions...).Replace(fileText(config))))

		withoutParents, _ := initProject(t, "--database", url, "--tables", "tasks")
		wantInText(t, fileText(withoutParents), `visible: "FALSE" # who may see`)
	})
}

func TestInitGuideAllowsMovesWithinATenant(t *testing.T) {
	testenv.Heavy(t)
	_, section, _ := strings.Cut(fileText("../../docs/reference/cli.md"), "## Allow moves")
	sameTenant := strings.Join(strings.Fields(strings.Split(section, "```")[1])[1:], " ")
	withEachDatabase(t, teamSchema+"INSERT INTO projects (org_id) VALUES (1)", func(t *testing.T, url string, _ func(string)) {
		config, _ := initProject(t, "--database", url)
		write := regexp.MustCompile(`write: "FALSE" # for example: (.*assignee_id.*)`).FindStringSubmatch(fileText(config))
		const update = "entity: task, guard: *guard, update: {"
		s := serveProject(t, config, append([]string{
			write[0], fmt.Sprintf("insert: %s\n    write: %[1]s %s", write[1], sameTenant), update, update + "project_id: $project_id, ",
		}, acceptSuggestions...)...)
		if code, body := tryMutation(t, s, "updateTask", "outside", `{"id":1,"project_id":2}`); code != 403 {
			t.Errorf("a move to another organization = %d %s, want 403", code, body)
		}
		applyMutation(t, s, "updateTask", "inside", `{"id":1,"project_id":3}`)
		applyMutation(t, s, "createTask", "create", `{"project_id":3}`)
	})
}

func TestInitSuggestsAccessThroughGroups(t *testing.T) {
	const schema = `CREATE TABLE users (id text PRIMARY KEY); CREATE TABLE "groups" (id int PRIMARY KEY);
	CREATE TABLE group_users (group_id int REFERENCES "groups", user_id text REFERENCES users, PRIMARY KEY (group_id, user_id));
	CREATE TABLE spaces (id int PRIMARY KEY, name text);
	CREATE TABLE space_members (id int PRIMARY KEY, space_id int NOT NULL REFERENCES spaces, user_id text REFERENCES users, group_id int REFERENCES "groups");
	INSERT INTO users VALUES ('ann'), ('bob'), ('eve'); INSERT INTO "groups" VALUES (1); INSERT INTO group_users VALUES (1, 'bob');
	INSERT INTO spaces (id) VALUES (1), (2); INSERT INTO space_members VALUES (1, 1, 'ann', 1), (2, 2, NULL, 1)`
	withEachDatabase(t, schema, func(t *testing.T, url string, _ func(string)) {
		config, _ := initProject(t, "--database", url)
		s := serveProject(t, config, acceptSuggestions...)
		for user, want := range map[string]string{"ann": "1", "bob": "2", "eve": ""} {
			if got := visibleIDs(t, s, token(t, user, nil), "spaces"); got != want {
				t.Errorf("%s sees the spaces %q, want %q", user, got, want)
			}
		}
	})
}
