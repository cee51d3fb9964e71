package relations_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

const trackerDDL = `
	CREATE TABLE projects (id integer PRIMARY KEY, archived boolean NOT NULL DEFAULT FALSE, name text);
	CREATE TABLE members (id integer PRIMARY KEY, user_id integer, project_id integer);
	CREATE TABLE tasks (id integer PRIMARY KEY, project_id integer, title text);
	CREATE TABLE comments (id integer PRIMARY KEY, task_id integer);
	CREATE INDEX by_user ON members (user_id); CREATE INDEX by_project ON tasks (project_id, id);`

func declareTracker(t testing.TB, e *live.Engine) {
	check(t,
		e.DeclareEntity(live.Entity{Name: "project", From: "projects", Visible: "NOT archived AND id IN (SELECT project_id FROM members WHERE user_id = $actor.id)"}),
		e.DeclareEntity(live.Entity{Name: "task", From: "tasks", Visible: "project_id IN VISIBLE project"}),
		e.DeclareEntity(live.Entity{Name: "comment", From: "comments", Visible: "task_id IN VISIBLE task"}),
		e.DeclareOver("task", query.Definition{Name: "tasks", Limit: 50}, nil),
		e.DeclareOver("comment", query.Definition{Name: "thread", Where: "task_id = $task"}, nil),
		e.DeclareOver("comment", query.Definition{Name: "comments"}, nil),
	)
}

// withTracker runs a test in which user 1 is in the projects 1 and 2, and user 2 in project 3.
func withTracker(t *testing.T, test func(t *testing.T, db *database, e *engine, tasks *live.Entry)) {
	onBoth(t, func(t *testing.T, db *database) {
		db.exec(trackerDDL + `INSERT INTO projects (id) VALUES (1), (2), (3); INSERT INTO members VALUES (1, 1, 1), (2, 1, 2), (3, 2, 3);
			INSERT INTO tasks (id, project_id) VALUES (10, 1), (20, 2), (30, 3); INSERT INTO comments VALUES (100, 10), (300, 30)`)
		for _, name := range []string{"projects", "members", "tasks", "comments"} {
			db.table(name)
		}
		e := start(db)
		declareTracker(t, e.Engine)
		tasks := e.open("tasks", "", 1)
		e.want(tasks, "10 20")
		test(t, db, e, tasks)
	})
}

func TestOnlyAffectedResultsAreRead(t *testing.T) {
	withTracker(t, func(t *testing.T, db *database, e *engine, tasks *live.Entry) {
		thread, other := e.open("thread", `{"task":10}`, 1), e.open("tasks", "", 2)
		for _, step := range []struct {
			sql, tasks string
			statements uint64
		}{
			{"INSERT INTO tasks VALUES (11, 1, ''), (31, 3, ''); INSERT INTO comments VALUES (101, 10)", "10 11 20", 0},
			{"UPDATE tasks SET title = 'x'; UPDATE projects SET name = 'x'", "10 11 20", 0},
			{"UPDATE tasks SET project_id = 3 WHERE id = 11; UPDATE tasks SET project_id = 2 WHERE id = 30", "10 20 30", 0},
			{"INSERT INTO members VALUES (9, 9, 1); INSERT INTO projects (id) VALUES (9)", "10 20 30", 0},
			{"DELETE FROM members WHERE id = 9", "10 20 30", 0},
			{"DELETE FROM members WHERE id = 2", "10", 1}, // Memory has the remaining members and projects.
		} {
			before := e.Stats().Selects
			db.exec(step.sql)
			e.settle(thread, other)
			if e.want(tasks, step.tasks); e.Stats().Selects-before != step.statements {
				t.Errorf("%s: %d statements, want %d", step.sql, e.Stats().Selects-before, step.statements)
			}
		}
		e.want(thread, "100 101")
	})
}

func TestRevokedRowsLeaveWhileNoReadReturns(t *testing.T) {
	withTracker(t, func(t *testing.T, db *database, e *engine, tasks *live.Entry) {
		db.exec("INSERT INTO tasks VALUES (11, 1, '')")
		e.want(tasks, "10 11 20")
		func() {
			e.gate.Lock()
			defer e.gate.Unlock()
			db.exec("INSERT INTO members VALUES (4, 1, 3)")
			for _, step := range [][2]string{
				{"INSERT INTO members VALUES (5, 1, 2); DELETE FROM members WHERE id IN (2, 5)", "10 11"}, {"UPDATE tasks SET project_id = 2 WHERE id = 11", "10"}, {"UPDATE projects SET archived = TRUE WHERE id = 1", ""},
			} {
				db.exec(step[0])
				e.await(tasks, step[1])
			}
			e.frames(tasks)
		}()
		e.want(tasks, "30")
		if frames := e.frames(tasks); strings.ContainsAny(strings.Join(frames, ""), "12") {
			t.Errorf("the late read brought revoked rows back: %q", frames)
		}
	})
}

func TestOnlyTheEndOfATransactionCounts(t *testing.T) {
	withTracker(t, func(t *testing.T, db *database, e *engine, tasks *live.Entry) {
		for _, step := range []struct {
			name, sql string
			frames    []string
		}{
			{"a membership changes twice", "UPDATE members SET project_id = 3 WHERE id = 1; UPDATE members SET project_id = 1 WHERE id = 1", nil},
			{"a second membership comes", "INSERT INTO members VALUES (4, 1, 1)", nil},
			{"one of two memberships goes", "DELETE FROM members WHERE id = 1", nil},
			{"a row enters a project that closes", "UPDATE tasks SET project_id = 2 WHERE id = 30; UPDATE projects SET archived = TRUE WHERE id = 2", []string{"10"}},
			{"a project comes with its rows", "INSERT INTO tasks VALUES (50, 5, ''), (11, 1, ''); INSERT INTO projects (id) VALUES (5); INSERT INTO members VALUES (5, 1, 5)", []string{"10 11 50"}},
		} {
			db.exec(step.sql)
			e.settle(tasks)
			if got := e.frames(tasks); !slices.Equal(got, step.frames) {
				t.Errorf("%s: frames %q, want %q", step.name, got, step.frames)
			}
		}
		fresh := e.open("comments", "", 1)
		db.exec("DELETE FROM members") // all rows leave right after the first snapshot
		e.want(fresh, "")
	})
}

func TestTooManyInnerRowsFallBackToReads(t *testing.T) {
	withTracker(t, func(_ *testing.T, db *database, e *engine, _ *live.Entry) {
		db.exec(fmt.Sprintf("WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < %d) INSERT INTO tasks SELECT -i, 1, '' FROM n", sqlinfo.MaxWatchedRows))
		comments := e.open("comments", "", 1)
		db.exec("INSERT INTO comments VALUES (200, 20), (301, 30)")
		e.want(comments, "100 200")
		db.exec("UPDATE tasks SET project_id = 3 WHERE id = 10")
		e.want(comments, "200")
	})
}

func TestInnerTablesCanBeMigrated(t *testing.T) {
	withTracker(t, func(t *testing.T, db *database, e *engine, tasks *live.Entry) {
		db.exec("ALTER TABLE members ADD COLUMN role text")
		db.exec("DELETE FROM members WHERE id = 2")
		e.await(tasks, "10")
		if db.Engine() == row.PostgreSQL {
			db.exec("ALTER TABLE members ALTER user_id TYPE bigint; INSERT INTO members VALUES (4, 1, 3)")
			e.await(tasks, "10 30")
		}
		db.exec("ALTER TABLE members RENAME COLUMN user_id TO person")
		db.exec("UPDATE members SET person = 7")
		testenv.Eventually(t, "the end of the result", func() bool { return errors.Is(tasks.Err(), live.ErrRefused) })
	})
}

func TestRowsFollowTheClock(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		db.exec("CREATE TABLE posts (id integer PRIMARY KEY, at bigint)")
		e := start(db)
		check(t, e.Declare(query.Definition{Name: "published", From: "posts", Visible: "at < $now", Every: time.Second}))
		posts := e.open("published", "", 1)
		db.exec(fmt.Sprintf("INSERT INTO posts VALUES (1, %d), (2, %d)", time.Now().Add(time.Second).UnixMilli(), time.Now().Add(time.Hour).UnixMilli()))
		e.await(posts, "1")
	})
}
