package relations_test

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/tidewire/tidewire"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/internal/timing"
	"github.com/tidewire/tidewire/live/query"
)

// Ann is a member of the projects 1, 2 and 4. Project 4 is empty.
const projectsDDL = `CREATE TABLE task (id integer PRIMARY KEY, project integer, lane integer);
	CREATE TABLE note (id integer PRIMARY KEY, task integer);
	CREATE TABLE member (id integer PRIMARY KEY, project integer, who text);
	CREATE TABLE ban (id integer PRIMARY KEY, project integer, who text);
	INSERT INTO task VALUES (1, 1, 1), (2, 1, 1), (3, 2, 1), (4, 3, 1); INSERT INTO note VALUES (1, 1);
	INSERT INTO member VALUES (1, 1, 'ann'), (2, 2, 'ann'), (3, 3, 'bob'), (4, 4, 'ann');
	INSERT INTO ban VALUES (1, 3, 'ann')`

const projectsPolicy = `GRANT SELECT ON task, note, member TO colleague; ALTER TABLE task ENABLE ROW LEVEL SECURITY;
	CREATE POLICY reads ON task USING (project IN (SELECT project FROM member WHERE who = current_setting('app.actor')))`

const inOwnProject = "project IN (SELECT project FROM member WHERE who = $actor.id)"

// projects serves the lanes of several projects. A row enters the query "counted" only by a read.
type projects struct {
	*lanes
	evaluated bool
}

func onProjects(t *testing.T, test func(*testing.T, projects)) {
	testenv.Extend(t, timing.MaxLate)
	testenv.Extend(t, timing.RevokeAfter)
	const unbanned = "NOT EXISTS (SELECT 1 FROM ban WHERE ban.project = task.project AND who = $actor.id)"
	const pinned, ranged = "project = $project", "project >= $project AND project <= $project"
	for name, form := range map[string]struct{ where, visible string }{
		"shared": {pinned, inOwnProject}, "own": {ranged, inOwnProject}, "negated": {pinned, unbanned},
	} {
		t.Run(name, func(t *testing.T) {
			app.OnDatabases(t, func(t *testing.T, db *app.Database) {
				test(t, startProjects(t, db, form.where, tidewire.Entity{Visible: form.visible}))
			})
		})
	}
	t.Run("evaluated", func(t *testing.T) {
		test(t, startProjects(t, app.NewDatabase(t, app.Postgres), pinned, tidewire.Entity{RowSecurity: true, EvaluatePolicies: true}))
	})
}

func startProjects(t *testing.T, db *app.Database, where string, task tidewire.Entity) projects {
	db.Exec(projectsDDL)
	if task.RowSecurity {
		db.Exec(createClientRole)
		db.Exec(projectsPolicy)
	}
	l := &lanes{Database: db, t: t, reads: &stoppable{Database: db.Open(app.OpenOptions{})}}
	byHeader := func(r *http.Request) (*tidewire.Grant, error) {
		return &tidewire.Grant{Actor: tidewire.Actor{ID: r.Header.Get("User")}}, nil
	}
	node := app.NewNode(t, tidewire.Options{Database: l.reads, Authenticate: byHeader, RowSecurity: clientRole})
	task.Name = "task"
	task.From = "task"
	check(t, node.Entity(task), node.Entity(tidewire.Entity{Name: "note", From: "note"}))
	check(t, node.Entity(tidewire.Entity{Name: "listing", From: "task", Visible: "project > 0"}))
	notes := map[string]query.Include{"notes": {Count: "note", By: "task"}}
	for _, q := range []tidewire.Query{
		{Entity: "task", Definition: query.Definition{Name: "plain"}},
		{Entity: "task", Definition: query.Definition{Name: "counted", Include: notes}},
		{Entity: "task", Definition: query.Definition{Name: "total", Values: map[string]string{"n": "count(*)"}}},
		{Entity: "listing", Definition: query.Definition{Name: "public", Include: notes}},
	} {
		q.Where = where + " AND lane = $lane"
		q.Guard = tidewire.Public
		check(t, node.Query(q))
	}
	keys := query.Definition{Name: "keys", Columns: keyOnly, Where: "id >= $project AND lane = $lane"}
	check(t, node.Query(tidewire.Query{Entity: "task", Definition: keys, Guard: tidewire.Public}))
	l.url = app.Serve(t, node, "").URL
	return projects{l, task.RowSecurity}
}

func (p *rawPage) askForLane(name string, project, lane int, since string) {
	p.send(`{"type":"subscribe","sid":%q,"query":%[1]q,"input":{"project":%d,"lane":%d},"edits":true,"together":true,"since":%s}`,
		name, project, lane, since)
}

// openWith opens the list that has task 1, and another.
func (l projects) openWith(name string, project, lane int) *rawPage {
	p := openRawPage(l.t, l.url, "ann")
	p.askForLane("plain", 1, 1, "null")
	p.want("subscribed", "snapshot")
	p.askForLane(name, project, lane, "null")
	p.want("subscribed", "snapshot")
	p.sync()
	return p
}

func TestAMovedRowIsInOneListUnderEveryKindOfRule(t *testing.T) {
	for name, to := range map[string]struct{ project, lane int }{"lane": {1, 2}, "project": {2, 1}, "empty project": {4, 1}} {
		t.Run(name, func(t *testing.T) {
			onProjects(t, func(t *testing.T, l projects) {
				waits, unconcerned := l.openWith("counted", to.project, to.lane), l.openWith("counted", 1, 9)
				resume := l.stopReads()
				l.Exec(fmt.Sprintf("UPDATE task SET project = %d, lane = %d WHERE id = 1", to.project, to.lane))
				unconcerned.wantOneCommit("patch", "settled")
				if l.evaluated && to.project == 4 { // Only the read can tell that this is no revocation.
					waits.wantOneCommit("patch", "settled")
					return
				}
				resume()
				waits.wantOneCommit("patch", "patch", "settled")
			})
		})
	}
}

func TestATotalFollowsAMoveBetweenProjectsInTheSameFrame(t *testing.T) {
	onProjects(t, func(t *testing.T, l projects) {
		p := l.openWith("counted", 2, 1)
		p.askForLane("total", 1, 1, "null")
		p.want("subscribed", "snapshot")
		l.Exec("UPDATE task SET project = 2 WHERE id = 1")
		if l.evaluated { // The read of a total may have found a revocation, so its frame ends the wait.
			p.wantOneCommit("patch")
			return
		}
		p.wantOneCommit("patch", "patch", "patch", "settled")
	})
}

const loseProject2 = "DELETE FROM member WHERE project = 2; INSERT INTO ban VALUES (2, 2, 'ann')"

func TestAMoveThatRevokesWaitsForNothing(t *testing.T) {
	const toProject2, toProject3 = "UPDATE task SET project = 2 WHERE id = 1", "UPDATE task SET project = 3 WHERE id = 1"
	for name, c := range map[string]struct {
		query       string
		project     int
		move, after string
	}{
		"visible under another rule": {query: "public", project: 3, move: toProject3},
		"one of two rows":            {query: "counted", project: 2, move: "UPDATE task SET project = id + 1 WHERE id <= 2"},
		"access ends while it waits": {query: "counted", project: 2, move: toProject2, after: loseProject2},
		"hidden while it waits":      {query: "counted", project: 2, move: toProject2, after: toProject3},
	} {
		t.Run(name, func(t *testing.T) {
			onProjects(t, func(t *testing.T, l projects) {
				p := l.openWith(c.query, c.project, 1)
				l.stopReads()
				check(t, l.Begin(c.move).Commit())
				p.want("patch")
				if c.after != "" {
					check(t, l.Begin(c.after).Commit())
				}
				p.want("settled")
			})
		})
	}
}

// The project is pinned, so the list that the row leaves needs no read for the lost membership.
func TestAListThatHasJustLostAccessProvesNothing(t *testing.T) {
	testenv.Extend(t, timing.MaxLate)
	testenv.Extend(t, timing.RevokeAfter)
	const move = "UPDATE task SET project = 2 WHERE id = 1"
	for name, commits := range map[string][]string{"before": {loseProject2, move}, "with the move": {move + "; " + loseProject2}} {
		t.Run(name, func(t *testing.T) {
			app.OnDatabases(t, func(t *testing.T, db *app.Database) {
				l := startProjects(t, db, "project = $project", tidewire.Entity{Visible: inOwnProject})
				p := l.openWith("counted", 2, 1)
				l.stopReads()
				for _, sql := range commits {
					check(t, l.Begin(sql).Commit())
				}
				p.wantOneCommit("patch", "settled")
			})
		})
	}
}

func TestARevocationByAColumnThatIsNotSelectedWaitsForNothing(t *testing.T) {
	onProjects(t, func(t *testing.T, l projects) {
		p := openRawPage(t, l.url, "ann")
		p.askForLane("keys", 1, 1, "null")
		p.want("subscribed", "snapshot")
		p.askForLane("counted", 1, 2, "null")
		p.want("subscribed", "snapshot")
		p.sync()
		l.stopReads()
		hidden := "3"
		if l.evaluated { // The result has NULL in place of that column.
			hidden = "NULL"
		}
		l.Exec("UPDATE task SET lane = 2, project = CASE id WHEN 1 THEN 1 ELSE " + hidden + " END WHERE id <= 2")
		p.wantOneCommit("patch", "settled")
	})
}

func TestARowThatIsRevokedOnItsWayToAnotherLaneLeavesAtOnce(t *testing.T) {
	onProjects(t, func(t *testing.T, l projects) {
		p := l.openWith("counted", 1, 2)
		l.stopReads()
		l.Exec("UPDATE task SET lane = 2 WHERE id = 1")
		p.want("patch")
		l.Exec("UPDATE task SET project = 3 WHERE id = 1")
		p.want("settled")
	})
}

func TestAResubscriptionSaysWhetherItMayRevoke(t *testing.T) {
	onProjects(t, func(t *testing.T, l projects) {
		for _, step := range []struct {
			write    string
			harmless bool
		}{
			{"UPDATE task SET lane = 2 WHERE id = 1", true},
			{"UPDATE task SET project = 3 WHERE id = 2", false},
			{"UPDATE task SET lane = 1 WHERE id = 1", true},
			{"DELETE FROM member WHERE project = 1; INSERT INTO ban VALUES (2, 1, 'ann')", false},
		} {
			p := openRawPage(t, l.url, "ann")
			p.askForLane("counted", 1, 1, "null")
			had := p.want("subscribed", "snapshot")[1]
			p.send(`{"type":"unsubscribe","sid":"counted"}`)
			p.want("unsubscribed")
			check(t, l.Begin(step.write).Commit())

			// The feed has to deliver the write before the client returns.
			p.send(`{"type":"subscribe","sid":"other","query":"public","input":{"project":9,"lane":9}}`)
			p.want("subscribed", "snapshot")
			p.sync()
			p.askForLane("counted", 1, 1, fmt.Sprintf(`{"offset":%d,"epoch":%q}`, had.Version, had.Epoch))
			frames := p.want("subscribed", anyFrame)
			h := frames[0].Harmless
			harmless := h != nil && h.Epoch == had.Epoch && h.From <= had.Version && frames[1].Version <= h.To
			if harmless != step.harmless {
				t.Errorf("%s: from version %d to %d, with harmless %+v", step.write, had.Version, frames[1].Version, h)
			}
			p.send(`{"type":"unsubscribe","sid":"counted"}`)
			p.want("unsubscribed")
		}
	})
}
