package cli

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/tidewire/tidewire/internal/testenv"
)

const membershipDDL = `
	CREATE TABLE projects (id integer PRIMARY KEY, owner_id text, name text);
	CREATE TABLE members (id integer PRIMARY KEY, project_id integer, user_id text);
	CREATE TABLE tasks (id integer PRIMARY KEY, project_id integer, parent_id integer, title text);
	INSERT INTO projects VALUES (9, 'bob', 'secret'); INSERT INTO members VALUES (9, 9, 'bob'); INSERT INTO tasks VALUES (9, 9, NULL, 'secret');`

// membershipYAML is the example of the permissions guide, with queries and mutations.
func membershipYAML(t *testing.T, taskOptions string) string {
	guide, err := os.ReadFile("../../docs/guides/permissions.md")
	if err != nil {
		t.Fatal(err)
	}
	return string(regexp.MustCompile("(?m)^rules:[^`]*").Find(guide)) + taskOptions + `
  - {name: peer, from: members, visible: member(project_id), write: "TRUE", writable: [project_id, user_id]}
queries:
  - {name: tasks, entity: task, columns: [title], guard: public}
  - {name: projects, entity: project, guard: public}
mutations:
  - {name: create, entity: project, insert: {id: $id, name: $name, owner_id: $actor.id}, guard: public}
  - {name: join, entity: membership, insert: {id: $id, project_id: $project, user_id: $actor.id}, guard: public}
  - {name: leave, entity: membership, delete: true, guard: public}
  - {name: invite, entity: peer, insert: {id: $id, project_id: $project, user_id: $user}, guard: public, accept: ACCESS_ESCALATION}
  - {name: move, entity: peer, update: {project_id: $project}, guard: public}
  - {name: add, entity: task, insert: {id: $id, project_id: $project, parent_id: $parent, title: new}, guard: public}
  - {name: edit, entity: task, update: {project_id: $project, title: $title}, guard: public}
`
}

func TestWriteRulesSeeTheStateBeforeTheWrite(t *testing.T) {
	onBothDatabases(t, membershipDDL, func(t *testing.T, config string, _ func(string)) {
		config += membershipYAML(t, "")
		if out, _, err := tw(t, nil, "doctor", "--verbose", "-c", writeConfig(t, config)); err != nil || !strings.Contains(out, `"tasks": dependent`) {
			t.Fatal(err, out)
		}
		s := serve(t, config, nil)
		tasks := watch(t, s, "tasks", "ann", nil)
		const ok, forbidden = `"records"`, "WRITE_FORBIDDEN"
		for i, step := range [][3]string{
			{"join", `{"id":1,"project":9}`, forbidden},
			{"invite", `{"id":1,"project":9,"user":"ann"}`, forbidden},
			{"create", `{"id":1,"name":"secret"}`, ok}, // not visible yet, so not in the response
			{"add", `{"id":1,"project":1}`, forbidden},
			{"join", `{"id":1,"project":1}`, ok},
			{"invite", `{"id":2,"project":1,"user":"cy"}`, ok},
			{"move", `{"id":1,"project":9}`, forbidden},
			{"add", `{"id":1,"project":1,"parent":9}`, forbidden},
			{"add", `{"id":1,"project":1}`, `"title":"new"`},
			{"add", `{"id":2,"project":1,"parent":1}`, ok},
			{"edit", `{"id":1,"project":9}`, forbidden},
			{"edit", `{"id":9,"project":1}`, "RECORD_GONE"},
			{"edit", `{"id":1,"title":"x"}`, `"title":"x"`},
			{"leave", `{"id":9}`, "RECORD_GONE"},
		} {
			if _, body := tryMutation(t, s, step[0], fmt.Sprint(i), step[1]); !strings.Contains(body, step[2]) || strings.Contains(body, "secret") {
				t.Fatalf("%v: %s", step, body)
			}
		}
		tasks.wants(`{"id":1,"title":"x"}`, `{"id":2,"title":"new"}`)
		applyMutation(t, s, "leave", "leave", `{"id":1}`)
		tasks.wants()
	})
}

func TestWriteThatWaitsForARevocationIsRejected(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ options, lock, mutation, input string }{
		"locked row":    {"", "SELECT FROM tasks FOR UPDATE", "edit", `{"id":9,"title":"x"}`},
		"strict update": {"    strict: true", "", "edit", `{"id":9,"title":"x"}`},
		"strict insert": {"    strict: true", "", "add", `{"id":1,"project":9}`},
	} {
		t.Run(name, func(t *testing.T) {
			db := newAppDB(t, testenv.Postgres(t), membershipDDL+"INSERT INTO members VALUES (1, 9, 'ann')")
			s := serve(t, db.config(membershipYAML(t, c.options)), nil)
			watch(t, s, "tasks", "ann", nil).wants(`{"id":9,"title":"secret"}`)
			applyMutation(t, s, "edit", "first", `{"id":9}`) // a first write restarts after reading the schema
			conn, err := pgx.Connect(t.Context(), db.url)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close(context.Background())
			if _, err := conn.Exec(t.Context(), "BEGIN; DELETE FROM members;"+c.lock); err != nil {
				t.Fatal(err)
			}
			response := make(chan string, 1)
			go func() {
				_, body := tryMutation(t, s, c.mutation, "k", c.input)
				response <- body
			}()
			testenv.Eventually(t, "the write to wait", func() bool {
				return db.super("SELECT 1 FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'") != ""
			})
			if _, err := conn.Exec(t.Context(), "COMMIT"); err != nil {
				t.Fatal(err)
			}
			if body := <-response; !strings.Contains(body, "WRITE_FORBIDDEN") {
				t.Error(body)
			}
		})
	}
}
