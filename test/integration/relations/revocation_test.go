package relations_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

// revocationCase is a query with its rows while no read returns, and after the read.
type revocationCase struct {
	def               query.Definition
	input, held, read string
}

// revoke commits a transaction while no read returns.
func (e *engine) revoke(db *database, sql string, cases []revocationCase) {
	e.t.Helper()
	var entries []*live.Entry
	for _, c := range cases {
		entries = append(entries, must(e.try(c.def, c.input)))
	}
	release := e.holdReads()
	db.exec(sql)
	deadline := time.Now().Add(testenv.Patience)
	for i, en := range entries {
		for brief(en) != cases[i].held && time.Now().Before(deadline) {
			time.Sleep(5 * time.Millisecond)
		}
	}
	for i, en := range entries {
		if got := brief(en); got != cases[i].held {
			e.t.Errorf("case %d without a read: %s, want %s", i, got, cases[i].held)
		}
	}
	release()
	for i, en := range entries {
		e.wantRows(en, cases[i].read)
		en.Release()
	}
}

var (
	keyOnly   = []string{}
	byProject = query.Definition{Entity: "task", Group: []string{"project_id"}, Values: map[string]string{"n": "count(*)"}}
	byTitle   = query.Definition{Entity: "task", Group: []string{"title"}, Values: byProject.Values}
	total     = query.Definition{Entity: "task", Values: map[string]string{"n": "count(*)", "s": "sum(id)"}}
	taskSQL   = query.Definition{SQL: "SELECT id FROM tasks WHERE id > 0 ORDER BY id"}
	// overview lists all projects, with aggregates of the visible tasks.
	overview = query.Definition{Entity: "listing", Where: "id < 3", Include: map[string]query.Include{
		"n": {Count: "task", By: "project_id"}, "s": {Sum: "task.id", By: "project_id"}, "top": {Max: "task.id", By: "project_id"},
	}}
	listing = live.Entity{Name: "listing", From: "projects", Columns: keyOnly}
)

func TestRevocationReachesEveryKindOfQueryWithoutARead(t *testing.T) {
	withTracker(t, func(t *testing.T, db *database, e *engine, _ *live.Entry) {
		check(t, e.DeclareEntity(listing), e.DeclareSet(query.Set{Name: "even", SQL: "SELECT id FROM tasks WHERE id % 2 = 0", Unfiltered: true}),
			e.DeclareSet(query.Set{Name: "pinned", SQL: "SELECT id FROM comments WHERE id = 300", Unfiltered: true}),
			e.DeclareEntity(live.Entity{Name: "both", From: "comments", Columns: keyOnly, Visible: "task_id IN VISIBLE task AND task_id IN SET even"}),
			e.DeclareEntity(live.Entity{Name: "either", From: "comments", Columns: keyOnly, Visible: "task_id IN VISIBLE task OR id IN SET pinned"}))
		db.exec("INSERT INTO tasks VALUES (11, 1, 'a'); INSERT INTO comments VALUES (200, 20)")
		exact := func(def query.Definition, input, rows string) revocationCase {
			return revocationCase{def, input, rows, rows}
		}
		paged := query.Definition{Entity: "task", Columns: keyOnly, Order: "id DESC", Page: query.Page{Size: 2}}
		nested := query.Definition{Entity: "listing", Where: "id < 3", Include: map[string]query.Include{
			"t": {Many: "task", By: "project_id", Limit: 1, Columns: keyOnly, Include: map[string]query.Include{"n": {Count: "comment", By: "task_id"}}},
		}}
		cases := []revocationCase{
			exact(byProject, "", "[{n:2,project_id:1}]"),
			exact(overview, "", "[{id:1,n:2,s:21,top:11},{id:2,n:0,s:null,top:null}]"),
			exact(nested, "", "[{id:1,t:[{id:10,n:1}]},{id:2,t:[]}]"),
			exact(paged, "", "[{id:11},{id:10}]"),
			exact(paged, `{"from":{"id":25},"limit":4}`, "[{id:11},{id:10}]"),
			exact(query.Definition{Entity: "both"}, "", "[{id:100}]"),
			exact(query.Definition{Entity: "either"}, "", "[{id:100},{id:300}]"),
			{def: query.Definition{Entity: "task", Group: byTitle.Group, Values: byTitle.Values, Order: "title NULLS LAST"}, held: "[{n:1,title:a}]", read: "[{n:1,title:a},{n:1,title:null}]"},
			{def: total, held: "[{n:0,s:null}]", read: "[{n:2,s:21}]"},
			{def: taskSQL, held: "[]", read: "[{id:10},{id:11}]"},
		}
		for _, step := range [][2]string{
			{"DELETE FROM members WHERE id = 2", "INSERT INTO members VALUES (2, 1, 2)"},
			{"UPDATE projects SET archived = TRUE WHERE id = 2", "UPDATE projects SET archived = FALSE"},
			{"UPDATE tasks SET project_id = 3 WHERE id = 20; INSERT INTO members VALUES (4, 1, 1)", "UPDATE tasks SET project_id = 2 WHERE id = 20; DELETE FROM members WHERE id = 4"},
		} {
			e.revoke(db, step[0], cases)
			db.exec(step[1])
		}
		for i, c := range cases { // While the memberships stay the same, aggregates need no read.
			if len(c.def.Values) > 0 {
				cases[i].held = c.read
			}
		}
		e.revoke(db, "UPDATE tasks SET project_id = 3 WHERE id = 20", cases)
	})
}

// manyTasks gives the projects 1 and 2 more tasks than a result keeps.
var manyTasks = fmt.Sprintf("WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < %d) INSERT INTO tasks SELECT -i, 1 + i %% 2, NULL FROM n", sqlinfo.MaxWatchedRows)

func TestRevocationReachesAggregatesOfManyRows(t *testing.T) {
	withTracker(t, func(t *testing.T, db *database, e *engine, _ *live.Entry) {
		db.exec(manyTasks + "; CREATE TABLE bans (id integer PRIMARY KEY, user_id integer)")
		check(t, e.DeclareEntity(listing))
		const groups, nested = "[{n:1001,project_id:1}]", "[{id:1,n:1001,s:-1000990,top:10},{id:2,n:0,s:null,top:null}]"
		e.revoke(db, "DELETE FROM members WHERE id = 2", []revocationCase{
			{def: byProject, held: groups, read: groups},
			{def: overview, held: nested, read: nested},
			{def: byTitle, held: "[]", read: "[{n:1001,title:null}]"},
			{def: total, held: "[{n:0,s:null}]", read: "[{n:1001,s:-1000990}]"},
			{def: taskSQL, held: "[]", read: "[{id:10}]"},
		})
		db.exec("INSERT INTO members VALUES (2, 1, 2)")
		unbanned := byProject
		unbanned.Visible = "project_id NOT IN (SELECT id FROM bans WHERE user_id = $actor.id)"
		e.revoke(db, "INSERT INTO bans VALUES (2, 1)", []revocationCase{{def: unbanned, held: groups, read: groups}})
	})
}

// needsRead adds a project to the overview. No foreign key says that it has no tasks.
const needsRead = "INSERT INTO projects (id) VALUES (0)"

func TestAggregatesKeepTheirValuesIfNothingIsRevoked(t *testing.T) {
	withTracker(t, func(t *testing.T, db *database, e *engine, _ *live.Entry) {
		check(t, e.DeclareEntity(listing))
		untitled, sums := total, overview
		untitled.Where = "title IS NULL"
		sums.Include = map[string]query.Include{"s": {Sum: "task.id", By: "project_id", Where: "title IS NULL"}}
		for _, prepare := range []string{"SELECT 1", manyTasks + "; DELETE FROM projects WHERE id = 0; DELETE FROM members WHERE id = 4; INSERT INTO members VALUES (3, 2, 3); INSERT INTO tasks VALUES (20, 2, NULL)"} {
			db.exec(prepare)
			var entries []*live.Entry
			for _, def := range []query.Definition{byProject, byTitle, untitled, taskSQL, sums} {
				entries = append(entries, must(e.try(def, "")))
			}
			other, release := e.open("tasks", "", 2), e.holdReads()
			db.exec("INSERT INTO members VALUES (4, 1, 3); DELETE FROM tasks WHERE id = 20; UPDATE tasks SET title = 'x' WHERE id = 10; " + needsRead)
			db.exec("DELETE FROM members WHERE id = 3")
			e.await(other, "") // so the reads of the first transaction are overdue
			for i, en := range entries {
				if len(e.frames(en)) > 0 {
					t.Errorf("case %d changed to %s without a read", i, brief(en))
				}
				en.Release()
			}
			other.Release()
			release()
		}
	})
}

// Each transaction changes an include in memory before it turns out to need a read.
func TestASlowReadShowsNoPartOfATransaction(t *testing.T) {
	withTracker(t, func(t *testing.T, db *database, e *engine, _ *live.Entry) {
		check(t, e.DeclareEntity(listing))
		db.exec("INSERT INTO tasks VALUES (11, 1, 'a'), (12, 1, 'b'), (13, 1, 'c'), (14, 1, 'd'), (15, 1, 'e')")
		newest := query.Definition{Entity: "listing", Where: "id < 3", Include: map[string]query.Include{
			"t": {Many: "task", By: "project_id", Order: "id DESC", Limit: 1}, "n": {Count: "task", By: "project_id"},
		}}
		for _, step := range []struct {
			def       query.Definition
			sql, want string
		}{
			{overview, "INSERT INTO tasks VALUES (5, 1, ''); INSERT INTO projects (id) VALUES (-3)", "{id:1,n:7,s:80,top:15}"},
			{newest, "INSERT INTO tasks VALUES (16, 1, 'f'); INSERT INTO projects (id) VALUES (0)", "title:f"},
			{newest, "UPDATE tasks SET title = 'g' WHERE id = 16; INSERT INTO projects (id) VALUES (-1)", "title:g"},
			{newest, "UPDATE tasks SET project_id = 2 WHERE id = 15; INSERT INTO projects (id) VALUES (-2)", "n:7"},
		} {
			db.exec("INSERT INTO members VALUES (9, 2, 1)")
			en, other := must(e.try(step.def, "")), e.open("tasks", "", 2)
			e.settle(en, other)
			e.frames(en)
			release := e.holdReads()
			db.exec(step.sql)
			e.awaitHeldRead()
			db.exec("DELETE FROM members WHERE user_id = 2")
			e.await(other, "") // so the first read is overdue
			if len(e.frames(en)) > 0 {
				t.Errorf("%s: %s was shown without a read", step.sql, brief(en))
			}
			release()
			if e.settle(en); !strings.Contains(brief(en), step.want) {
				t.Errorf("%s: rows %s, want %s", step.sql, brief(en), step.want)
			}
			en.Release()
			other.Release()
		}
	})
}

func TestLateReadBringsNothingBack(t *testing.T) {
	withTracker(t, func(t *testing.T, db *database, e *engine, tasks *live.Entry) {
		groups := must(e.try(query.Definition{Entity: "task", Group: []string{"id"}}, ""))
		for _, en := range []*live.Entry{tasks, groups} {
			release := e.holdReads()
			db.exec("INSERT INTO members VALUES (4, 1, 1)")
			e.awaitHeldRead()
			db.exec("UPDATE tasks SET title = 'x' WHERE id = 20")
			db.exec("UPDATE tasks SET project_id = 3 WHERE id = 20")
			e.await(en, "10")
			e.frames(en)
			release()
			e.want(en, "10")
			if frames := e.frames(en); strings.Contains(strings.Join(frames, " "), "20") {
				t.Errorf("%s: frames %q", en.Query().Definition.Name, frames)
			}
			db.exec("DELETE FROM members WHERE id = 4; UPDATE tasks SET project_id = 2, title = NULL WHERE id = 20")
			e.settle(groups)
			en.Release()
		}
	})
}

// Deleting, unlinking or filtering out a row revokes nothing, so it waits for the rest.
func TestASlowReadRemovesOnlyRevokedRowsEarly(t *testing.T) {
	withTracker(t, func(t *testing.T, db *database, e *engine, _ *live.Entry) {
		check(t, e.DeclareEntity(listing))
		db.exec("INSERT INTO tasks VALUES (11, 1, 'a'), (12, 1, 'a'), (13, 1, 'a'); INSERT INTO members VALUES (9, 2, 1)")
		lines := query.Definition{Entity: "listing", Where: "id < 3", Include: map[string]query.Include{
			"t": {Many: "task", By: "project_id", Where: "title = 'a'", Columns: keyOnly},
			"n": {Count: "task", By: "project_id"}, "s": {Sum: "task.id", By: "project_id"}, "top": {Max: "task.id", By: "project_id"},
		}}
		list := query.Definition{Entity: "task", Where: "title = 'a'", Columns: keyOnly, Include: map[string]query.Include{"n": {Count: "comment", By: "task_id"}}}
		entries := []*live.Entry{must(e.try(lines, "")), must(e.try(list, ""))}
		other := e.open("tasks", "", 2)
		e.settle(append(entries, other)...)
		release := e.holdReads()
		db.exec(`DELETE FROM tasks WHERE id = 13; UPDATE tasks SET title = 'b' WHERE id = 12; UPDATE tasks SET project_id = 2 WHERE id = 11;
			INSERT INTO tasks VALUES (5, 1, 'a'); ` + needsRead)
		e.awaitHeldRead()
		db.exec("DELETE FROM members WHERE user_id = 2")
		e.await(other, "") // so the first reads are overdue
		for i, en := range entries {
			if len(e.frames(en)) > 0 {
				t.Errorf("case %d showed %s without a read", i, brief(en))
			}
		}
		release()
		e.wantRows(entries[0], "[{id:0,n:0,s:null,t:[],top:null},{id:1,n:3,s:27,t:[{id:5}],top:12},{id:2,n:2,s:31,t:[{id:11}],top:20}]")
		e.wantRows(entries[1], "[{id:5,n:0},{id:11,n:0}]")
	})
}

// The include has no rule of its own, because the visibility of its parent implies it.
func TestRowThatMovesToAHiddenParentLeavesWithoutARead(t *testing.T) {
	withTracker(t, func(t *testing.T, db *database, e *engine, _ *live.Entry) {
		def := query.Definition{Entity: "task", Columns: keyOnly, Include: map[string]query.Include{"c": {Many: "comment", By: "task_id", Columns: keyOnly}}}
		e.revoke(db, "UPDATE comments SET task_id = 30 WHERE id = 100; INSERT INTO tasks VALUES (11, 1, '')", []revocationCase{
			{def: def, held: "[{c:[],id:10},{c:[],id:20}]", read: "[{c:[],id:10},{c:[],id:11},{c:[],id:20}]"},
		})
	})
}

// The comments' rule reads their issue, so its deletion takes one of the rule's inner rows.
func TestDeletedRowKeepsItsIncludesUntilTheRead(t *testing.T) {
	withBoard(t, live.Options{}, func(t *testing.T, b *board) {
		const unvisited = "issue_id IN VISIBLE issue AND NOT EXISTS (SELECT 1 FROM visit v WHERE v.issue_id = comment.issue_id AND v.person_id = $actor.id)"
		check(t,
			b.DeclareEntity(live.Entity{Name: "unseen", From: "comment", Visible: unvisited}),
			b.DeclareOver("issue", query.Definition{
				Name: "busy", Where: "project_id = $p AND id <= 2", Order: "n DESC", Columns: keyOnly,
				Include: map[string]query.Include{"n": {Count: "unseen", By: "issue_id"}},
			}, nil))
		busy := b.open("busy", project1, 1)
		release := b.holdReads()
		// The visit revokes the other issue's comments, which shows that revocations are due.
		b.db.exec("DELETE FROM comment WHERE issue_id = 1; DELETE FROM issue_label WHERE issue_id = 1; DELETE FROM issue WHERE id = 1; INSERT INTO visit VALUES (1, 2)")
		testenv.Eventually(t, "the revocation", func() bool { return strings.Contains(brief(busy), "{id:2,n:0}") })
		if got, want := brief(busy), "[{id:1,n:3},{id:2,n:0}]"; got != want {
			t.Errorf("ahead of the read: %s, want %s", got, want)
		}
		release()
		b.wantRows(busy, "[{id:2,n:0}]")
	})
}
