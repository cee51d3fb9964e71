package rowguards_test

import (
	"fmt"
	"testing"
	"time"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/wire"
)

const (
	teams = `INSERT INTO teams VALUES (1, 7), (2, 7); INSERT INTO teammates VALUES (1, 'mia')`
	// moveMia changes why mia is a member, and only a read can tell that she still is one.
	moveMia = `UPDATE teammates SET team_id = 2`
)

func startWithTeams(t *testing.T, opts tidewire.Options) (*app.Database, *node) {
	t.Parallel()
	db := openSQLite(t)
	db.Exec(`CREATE TABLE edits (id INTEGER PRIMARY KEY, page INTEGER NOT NULL REFERENCES projects, data BLOB); ` + teams)
	n := startWith(t, db.Open(app.OpenOptions{}), opts, declareEverything(t))
	n.mustRequest("PUT", streamPath, "")
	return db, n
}

func TestASlowReadHoldsBackOnlyItsUser(t *testing.T) {
	// No deadline ends the wait for bob and mia.
	db, n := startWithTeams(t, tidewire.Options{ReauthorizeInterval: time.Hour, CommandTimeout: time.Hour})
	ann, peer, bob, mia := n.join("ann"), n.join("ann"), n.join("bob"), n.join("mia")
	ann.live.send(`{"type":"publish","channel":"project.7","data":0}`) // This reads her right to write.
	for _, u := range []*user{ann, bob, mia} {
		u.live.wantData("0")
	}

	resume := n.feed.stallReads()
	defer resume()
	// Memory alone could decide bob's removal, so he also joins a team that only a read can judge.
	db.Exec(removeBob + ";" + moveMia + "; INSERT INTO teams VALUES (3, NULL); INSERT INTO teammates VALUES (3, 'bob')")
	for _, text := range []string{"secret1", "secret2"} {
		n.tell(text)
		ann.wantTold(text)
	}
	mia.edit(1, "of mia")
	bob.edit(2, "of bob")
	ann.edit(3, "secret edit")
	peer.wantEdit("secret edit")
	ann.live.send(`{"type":"publish","channel":"project.7","data":"of a client"}`)
	ann.live.wantData(`"of a client"`)
	for _, u := range []*user{bob, mia} {
		u.live.wantNothing()
		u.logged.wantNothing()
	}

	resume()
	bob.wantRemoved()
	mia.wantTold("secret1")
	mia.wantTold("secret2")
	mia.live.wantData(`"of a client"`)
	mia.wantEdit("secret edit")
	peer.wantEdit("of mia")
	n.tell("afterwards")
	mia.wantTold("afterwards")
	if stored := db.Column(`SELECT id FROM edits WHERE instr(data, CAST('of bob' AS BLOB))`); len(stored) > 0 {
		t.Error("the edit of the removed user was stored")
	}
}

func TestAHeldBackSubscriberIsToldWhatDidNotFit(t *testing.T) {
	db, n := startWithTeams(t, tidewire.Options{Limits: tidewire.Limits{QueueMessages: 16}})
	ann, mia := n.connect("ann"), n.connect("mia")
	ann.subscribe("project.7", "")
	mia.subscribe("project.7", "")
	resume := n.feed.stallReads()
	defer resume()
	db.Exec(moveMia)
	for i := range 11 {
		n.publish("project.7", i)
		ann.wantData(fmt.Sprint(i))
	}
	resume()
	for i := range 8 {
		mia.wantData(fmt.Sprint(i))
	}
	if f := mia.want("skipped", ""); f.Count != 3 {
		t.Errorf("%d messages were reported as skipped, want 3", f.Count)
	}
}

// Each kind of rule has another way to lose its row ahead of a read.
func TestAUserWhoStaysUndecidedMayRetry(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	const inOrgOf = `org IN (SELECT g.org FROM grants g JOIN teammates m ON m.team_id = g.team_id WHERE m.user_id = %s)`
	for name, visible := range map[string]string{
		"a gate":          isMember,
		"a row's column":  fmt.Sprintf(inOrgOf, "$actor.id"),
		"a shared result": `id IN (SELECT project_id FROM members WHERE user_id = $actor.id) AND ` + fmt.Sprintf(inOrgOf, "'mia'"),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := openSQLite(t)
			db.Exec(teams + `; CREATE TABLE grants (team_id integer PRIMARY KEY, org text); INSERT INTO grants VALUES (1, 'acme'), (2, 'acme')`)
			if visible != isMember {
				db.Exec(`INSERT INTO members VALUES (7, 'mia', 'viewer')`)
			}
			n := startWith(t, db.Open(app.OpenOptions{}), tidewire.Options{ReauthorizeInterval: time.Second}, func(n *tidewire.Node) { declareProjects(t, n, visible) })
			mia := n.connect("mia")
			mia.subscribe("project.7", "")
			defer n.feed.stallReads()()
			db.Exec(moveMia)
			if f := mia.want("unsubscribed", wire.CodeGuardFailed); f.RetryAfterMs == 0 {
				t.Errorf("got %+v, want a retry", f)
			}
		})
	}
}
