package endpoints_test

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

func TestANamesakeInAnotherSchemaIsWatchedToo(t *testing.T) {
	t.Parallel()
	db := app.NewDatabase(t, app.Postgres)
	db.Exec(`CREATE SCHEMA acme; CREATE SCHEMA auth; CREATE SCHEMA old;
		CREATE TABLE acme.tasks (id integer PRIMARY KEY, team_id integer, title text, extra text);
		CREATE TABLE auth.sessions (id integer, token text);
		CREATE TABLE old.teams (id integer PRIMARY KEY, slug text)`)
	p := openTracker(db, t, app.OpenOptions{})
	p.connect("acme.tasks", "old.teams")
	requests := map[string][]statement{
		"tasks1": {tasksOf(1)}, "tasks2": {tasksOf(2)}, "comments1": {commentsOf(1)},
		"qualified": {read("SELECT * FROM public.tasks WHERE team_id = 1")},
	}
	p.expect(requests, "INSERT INTO acme.tasks VALUES (2, 1)", "comments1 tasks1")
	p.expect(requests, "INSERT INTO comments VALUES (3, 2, 'of a task that acme has in team 1')", "comments1")
	for sql, want := range map[string]string{
		"SELECT user_id FROM sessions WHERE id = 1": "", // The namesake lacks that column.
		"SELECT * FROM sessions WHERE id = 1":       "auth.sessions",
		"SELECT * FROM tasks, teams":                "teams",
	} {
		testenv.Eventually(t, sql, func() bool { return strings.Join(p.issue(read(sql)).Timed, " ") == want })
	}
}

func TestAFunctionInDisguiseIsLeftToTheTimer(t *testing.T) {
	t.Parallel()
	db := app.NewDatabase(t, app.Postgres)
	db.Exec(tracker + `;
		CREATE FUNCTION total(tasks) RETURNS bigint STABLE LANGUAGE sql AS 'SELECT count(*) FROM comments';
		CREATE FUNCTION replies(tasks) RETURNS bigint STABLE LANGUAGE sql AS 'SELECT count(*) FROM comments'`)
	p := start(t, db, app.OpenOptions{}).connect("tasks")
	for sql, want := range map[string]string{
		"SELECT total(t) FROM tasks t":                       "total()",
		"SELECT t.replies FROM tasks t":                      "replies()",
		"SELECT (t).replies FROM tasks t":                    "replies()",
		"SELECT t.replies FROM (SELECT * FROM tasks) t":      "replies()",
		"SELECT t.total FROM (SELECT id total FROM tasks) t": "",
	} {
		if got := strings.Join(p.issue(read(sql)).Timed, " "); got != want {
			t.Errorf("%s is timed for %q, want %q", sql, got, want)
		}
	}
}

func TestAnotherMySQLDatabaseIsLeftToTheTimer(t *testing.T) {
	t.Parallel()
	db := app.NewDatabase(t, app.MySQL)
	p := openTracker(db, t, app.OpenOptions{})
	own := db.Column("SELECT database()")[0]
	for header, want := range map[string]string{"": "", own: "", "copy": "database", own + ",a%2Cb": "database"} {
		const body = `{"age_ms": 0, "statements": [{"sql": "SELECT * FROM tasks WHERE id = 1"}]}`
		request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, p.URL+"/v1/tickets", strings.NewReader(body))
		check(t, err)
		request.Header.Set("Authorization", "Bearer "+backendKey)
		request.Header.Set("Tidewire-Database", header)
		response, err := p.HTTP.Client().Do(request)
		check(t, err)
		var answer issued
		check(t, json.NewDecoder(response.Body).Decode(&answer))
		check(t, response.Body.Close())
		if got := strings.Join(answer.Timed, " "); got != want {
			t.Errorf("the databases %q are timed for %q, want %q", header, got, want)
		}
	}
}

func TestAJoinTableWithoutAKeyIsFollowedUnderAFullIdentity(t *testing.T) {
	t.Parallel()
	db := app.NewDatabase(t, app.Postgres)
	db.Exec("CREATE TABLE tags_tasks (tag_id integer, task_id integer); INSERT INTO tags_tasks VALUES (1, 1)")
	p := openTracker(db, t, app.OpenOptions{})
	tagsOf := func(team int) []statement {
		return []statement{read("SELECT tag_id FROM tags_tasks JOIN tasks ON tasks.id = task_id WHERE team_id = ?", team)}
	}
	const fix = `ALTER TABLE "public"."tags_tasks" REPLICA IDENTITY FULL`
	testenv.Eventually(t, "the advice", func() bool {
		isTimed := slices.Contains(p.issue(tagsOf(1)...).Timed, "public.tags_tasks")
		_, findings := p.request(http.MethodGet, "/v1/findings", nil)
		return isTimed && strings.Contains(string(findings), strings.ReplaceAll(fix, `"`, `\"`))
	})
	db.Exec("UPDATE tags_tasks SET tag_id = 1; " + fix) // Publishing it would have broken this update.
	p = start(t, db, app.OpenOptions{}).connect("tasks", "tags_tasks")
	requests := map[string][]statement{"1": tagsOf(1), "2": tagsOf(2)}
	p.expect(requests, "INSERT INTO tags_tasks VALUES (1, 1)", "1")
	p.expect(requests, "UPDATE tags_tasks SET task_id = 2 WHERE ctid = (SELECT min(ctid) FROM tags_tasks)", "1 2")
	p.expect(requests, "DELETE FROM tags_tasks WHERE task_id = 2", "2")
}
