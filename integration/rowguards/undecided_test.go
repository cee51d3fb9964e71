package rowguards_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/tidewire/tidewire"
	"github.com/tidewire/tidewire/wire"
)

// moveMia changes why mia is a member, and only a read can tell that she still is one.
const moveMia = `UPDATE teammates SET team_id = 2`

func startWithTeams(t *testing.T, opts tidewire.Options) (*database, *node) {
	t.Parallel()
	db := openSQLite(t)
	db.exec(`CREATE TABLE edits (id INTEGER PRIMARY KEY, page INTEGER NOT NULL REFERENCES projects, data BLOB);
		INSERT INTO teams VALUES (1, 7), (2, 7); INSERT INTO teammates VALUES (1, 'mia')`)
	n := startWith(t, db.open(), opts, declareEverything(t))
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
	db.exec(removeBob + ";" + moveMia)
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
	if stored := db.read(`SELECT id FROM edits WHERE instr(data, CAST('of bob' AS BLOB))`); len(stored) > 0 {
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
	db.exec(moveMia)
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

func TestAUserWhoStaysUndecidedMayRetry(t *testing.T) {
	db, n := startWithTeams(t, tidewire.Options{ReauthorizeInterval: time.Second})
	mia := n.connect("mia")
	mia.subscribe("project.7", "")
	defer n.feed.stallReads()()
	db.exec(moveMia)
	if f := mia.want("unsubscribed", wire.CodeGuardFailed); f.RetryAfterMs == 0 {
		t.Errorf("got %+v, want a retry", f)
	}
}
