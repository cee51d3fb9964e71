package relations_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"sync"
	"testing"

	"github.com/tidewire/tidewire/internal/base/timing"
	"github.com/tidewire/tidewire/internal/live"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// Ann is a member of the projects 1, 2 and 4. Project 4 is empty.
const projectsDDL = `CREATE TABLE task (id integer PRIMARY KEY, project integer, lane integer);
	CREATE TABLE note (id integer PRIMARY KEY, task integer);
	CREATE TABLE member (id integer PRIMARY KEY, project integer, who text);
	CREATE TABLE ban (id integer PRIMARY KEY, project integer, who text);
	INSERT INTO task VALUES (1, 1, 1), (2, 1, 1), (3, 2, 1), (4, 3, 1); INSERT INTO note VALUES (1, 1);
	INSERT INTO member VALUES (1, 1, 'ann'), (2, 2, 'ann'), (3, 3, 'bob'), (4, 4, 'ann');
	INSERT INTO ban VALUES (1, 3, 'ann');
	CREATE TABLE project (id integer PRIMARY KEY, team integer); INSERT INTO project VALUES (1, 1), (2, 2), (3, 3), (4, 4);
	CREATE TABLE remark (id integer PRIMARY KEY, task integer, hidden integer); INSERT INTO remark VALUES (1, 1, 0)`

const projectsPolicy = `GRANT SELECT ON task, note, remark, member TO colleague; ALTER TABLE task ENABLE ROW LEVEL SECURITY;
	CREATE POLICY reads ON task USING (project IN (SELECT project FROM member WHERE who = current_setting('app.actor')))`

const inOwnProject = "project IN (SELECT project FROM member WHERE who = $actor.id)"

// inOwnTeam is decided by proofs, unless a query pins the project.
const inOwnTeam = "project IN (SELECT id FROM project WHERE team IN (SELECT project FROM member WHERE who = $actor.id))"

// projects serves the lanes of several projects. A row enters the query "counted" only by a read.
type projects struct {
	*lanes
	evaluated bool
	byTeam    bool
	deciding  *sync.RWMutex // stops the policy of the query "policed" while it is locked
}

// everyRule lets [onProjects] run all forms of the rule in make test.
const everyRule = ""

// onProjects runs a test under each form of the rule. All but the ordinary one are left to make
// long, so the tests name different ones.
func onProjects(t *testing.T, ordinary string, test func(*testing.T, projects)) {
	under := func(name string, run func(*testing.T)) {
		t.Run(name, func(t *testing.T) {
			if ordinary != everyRule && ordinary != name {
				testenv.Rare(t)
			}
			run(t)
		})
	}
	testenv.Extend(t, timing.MaxLate)
	testenv.Extend(t, timing.RevokeAfter)
	const unbanned = "NOT EXISTS (SELECT 1 FROM ban WHERE ban.project = task.project AND who = $actor.id)"
	const pinned, ranged = "project = $project", "project >= $project AND project <= $project"
	for name, form := range map[string]struct{ where, visible string }{
		"shared": {pinned, inOwnProject}, "own": {ranged, inOwnProject}, "negated": {pinned, unbanned},
		"proved": {ranged, inOwnTeam},
	} {
		under(name, func(t *testing.T) {
			app.OnDatabases(t, func(t *testing.T, db *app.Database) {
				test(t, startProjects(t, db, form.where, tidewire.Entity{Visible: form.visible}))
			})
		})
	}
	under("evaluated", func(t *testing.T) {
		test(t, startProjects(t, app.NewDatabase(t, app.Postgres), pinned, tidewire.Entity{RowSecurity: true, EvaluatePolicies: true}))
	})
}

func startProjects(t *testing.T, db *app.Database, where string, task tidewire.Entity, setup ...string) projects {
	db.Exec(projectsDDL)
	if task.RowSecurity {
		db.Exec(createClientRole)
		db.Exec(projectsPolicy)
	}
	for _, sql := range setup {
		db.Exec(sql)
	}
	l := &lanes{Database: db, t: t, reads: &stoppable{Database: db.Open(app.OpenOptions{})}}
	byHeader := func(r *http.Request) (*tidewire.Grant, error) {
		return &tidewire.Grant{Actor: tidewire.Actor{ID: r.Header.Get("User")}}, nil
	}
	node := app.NewNode(t, tidewire.Options{Database: l.reads, Authenticate: byHeader, RowSecurity: clientRole})
	task.Name = "task"
	task.From = "task"
	check(t, node.Entity(task), node.Entity(tidewire.Entity{Name: "note", From: "note"}))
	check(t, node.Entity(tidewire.Entity{Name: "listing", From: "task", Visible: "project > 0", Unfiltered: true}))
	notes := map[string]query.Include{"notes": {Count: "note", By: "task"}}
	check(t, node.Entity(tidewire.Entity{Name: "remark", From: "remark", Visible: "hidden = 0"}))
	remarks := map[string]query.Include{"remarks": {Many: "remark", By: "task"}}
	deciding := &sync.RWMutex{}
	notInLane7 := func(_ json.RawMessage, r live.PolicyRow) (bool, error) {
		deciding.RLock()
		defer deciding.RUnlock()
		lane, _ := r.Value("lane")
		return lane.Int() != 7, nil
	}
	for _, q := range []tidewire.Query{
		{Entity: "task", Definition: query.Definition{Name: "policed"}, Policy: notInLane7},
		{Entity: "task", Definition: query.Definition{Name: "first", Order: "id", Limit: 1}},
		{Entity: "task", Definition: query.Definition{Name: "annotated", Include: remarks}},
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
	if task.Visible == inOwnTeam {
		l.loadProofs()
	}
	return projects{l, task.RowSecurity, task.Visible == inOwnTeam, deciding}
}

// loadProofs lets a row leave the lists without includes for the projects 2 and 3 without a read.
func (l *lanes) loadProofs() {
	for user, project := range map[string]int{"ann": 2, "bob": 3} {
		p := openRawPage(l.t, l.url, user)
		for _, name := range []string{"plain", "keys"} {
			p.askForLane(name, project, 1, "null")
			p.want("subscribed", "snapshot")
		}
	}
}

func (l projects) commitAndAwaitFeed(sql string) {
	before := l.reads.commits.Load()
	check(l.t, l.Begin(sql).Commit())
	testenv.Eventually(l.t, "the commit", func() bool { return l.reads.commits.Load() > before })
}

func (p *rawPage) askForLane(name string, project, lane int, since string) {
	p.send(`{"type":"subscribe","sid":%q,"query":%[1]q,"input":{"project":%d,"lane":%d},"edits":true,"together":true,"since":%s}`,
		name, project, lane, since)
}

// openWith opens the list that has task 1, and another.
func (l projects) openWith(name string, project, lane int) *rawPage {
	return l.openBoth("plain", name, project, lane)
}

func (l projects) openBoth(first, name string, project, lane int) *rawPage {
	p := openRawPage(l.t, l.url, "ann")
	p.askForLane(first, 1, 1, "null")
	p.want("subscribed", "snapshot")
	p.askForLane(name, project, lane, "null")
	p.want("subscribed", "snapshot")
	p.sync()
	return p
}

func TestAMovedRowIsInOneListUnderEveryKindOfRule(t *testing.T) {
	for name, to := range map[string]struct{ project, lane int }{"lane": {1, 2}, "project": {2, 1}, "empty project": {4, 1}} {
		t.Run(name, func(t *testing.T) {
			onProjects(t, everyRule, func(t *testing.T, l projects) {
				if l.byTeam && to.project == 4 {
					t.Skip("both lists wait for the proof, and either may get it first")
				}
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

func TestAMoveIntoAnEmptyListIsWholeOnceItsProofIsRead(t *testing.T) {
	testenv.Extend(t, timing.MaxLate)
	testenv.Extend(t, timing.RevokeAfter)
	app.OnDatabases(t, func(t *testing.T, db *app.Database) {
		l := startProjects(t, db, "project >= $project AND project <= $project", tidewire.Entity{Visible: inOwnTeam})
		p := l.openBoth("counted", "plain", 1, 9)
		p.send(`{"type":"subscribe","sid":"to","query":"counted","input":{"project":4,"lane":1},"edits":true,"together":true}`)
		p.want("subscribed", "snapshot")
		p.sync()
		l.Exec("UPDATE task SET project = 4 WHERE id = 1")
		p.wantOneCommit("patch", "patch", "settled")
	})
}

func TestATotalFollowsAMoveBetweenProjectsInTheSameFrame(t *testing.T) {
	onProjects(t, "shared", func(t *testing.T, l projects) {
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

const dismissBob = "DELETE FROM member WHERE who = 'bob'; INSERT INTO ban VALUES (2, 1, 'bob')"

func TestAMoveIsWholeUnlessItsCommitRevokes(t *testing.T) {
	const move = "UPDATE task SET lane = 2 WHERE id = 1; "
	const bulk = "WITH RECURSIVE n(i) AS (SELECT 10 UNION ALL SELECT i + 1 FROM n WHERE i < 400) INSERT INTO task SELECT i, 3, 9 FROM n"
	const hide = "; UPDATE task SET project = 3 WHERE id = 2"
	for name, c := range map[string]struct{ query, sql, revoke string }{
		"under a policy function":   {"policed", "UPDATE task SET lane = 3 WHERE id = 4", "; UPDATE task SET lane = 7 WHERE id = 2"},
		"with another's membership": {"plain", dismissBob, hide},
		"in a large transaction":    {"plain", bulk, hide},
	} {
		t.Run(name, func(t *testing.T) {
			onProjects(t, "own", func(t *testing.T, l projects) {
				if l.evaluated && c.sql == dismissBob {
					t.Skip("only PostgreSQL knows whose access a membership decides")
				}
				waits, unconcerned := l.openBoth(c.query, "counted", 1, 2), l.openBoth(c.query, "counted", 1, 9)
				resume := l.stopReads()
				check(t, l.Begin(move+c.sql).Commit())
				unconcerned.wantOneCommit("patch", "settled")
				resume()
				waits.wantOneCommit("patch", "patch", "settled")
			})
		})
		t.Run(name+", revoking", func(t *testing.T) {
			onProjects(t, "own", func(t *testing.T, l projects) {
				if l.evaluated && c.sql == dismissBob {
					t.Skip("both lists need a read")
				}
				p := l.openBoth(c.query, "counted", 1, 2)
				l.stopReads()
				check(t, l.Begin(move+c.sql+c.revoke).Commit())
				p.wantOneCommit("patch", "settled")
			})
		})
	}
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
			onProjects(t, "negated", func(t *testing.T, l projects) {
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
	onProjects(t, "shared", func(t *testing.T, l projects) {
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
	onProjects(t, "own", func(t *testing.T, l projects) {
		p := l.openWith("counted", 1, 2)
		l.stopReads()
		l.Exec("UPDATE task SET lane = 2 WHERE id = 1")
		p.want("patch")
		l.Exec("UPDATE task SET project = 3 WHERE id = 1")
		p.want("settled")
	})
}

func TestAResubscriptionSaysWhetherItMayRevoke(t *testing.T) {
	onProjects(t, "shared", func(t *testing.T, l projects) {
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
