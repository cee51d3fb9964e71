package rowguards_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/tidewire/tidewire"
	"github.com/tidewire/tidewire/internal/node/rowguard"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

const (
	removeEve        = "DELETE FROM members WHERE user_id = 'eve'"
	numberMembers    = "ALTER TABLE members DROP CONSTRAINT members_pkey, ADD id serial PRIMARY KEY"
	addThousandsMore = `INSERT INTO members (project_id, user_id)
		WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 3000) SELECT 7, 'a' || i FROM n`
	restoreCrowd    = addThousandsMore + ";" + addAnn + ", (7, 'bob', 'viewer');" + addEve
	addCydElsewhere = "INSERT INTO members VALUES (8, 'cyd', 'viewer')"
	removeCyd       = "DELETE FROM members WHERE user_id = 'cyd'"
)

// shareWithEve starts a node whose records of project 7 list Eve.
func shareWithEve(t *testing.T, db *app.Database, opts tidewire.Options) *node {
	db.Exec(addEve)
	n := startRetaining(t, db, isMember, opts)
	n.letWritesWait()
	n.keepSecrets()
	n.wantBoth("eve/other", "secret")
	return n
}

func (n *node) appendNews() {
	n.mustRequest("POST", runPath, `"news"`)
	n.mustRequest("POST", objectPath, `{"text":"news"}`)
}

func TestUndoGivesARemovedMemberNoLaterData(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	for name, c := range map[string]struct{ others, removal, restoration string }{
		"one of three":   {"SELECT 1", removeEve, addEve},
		"the last ones":  {"SELECT 1", "DELETE FROM members", addEve},
		"one of a crowd": {addThousandsMore, removeEve, restoreCrowd},
	} {
		t.Run(name, func(t *testing.T) {
			onBoth(t, func(t *testing.T, db *app.Database) {
				db.Exec(c.others)
				n := shareWithEve(t, db, tidewire.Options{})
				n.commitEach(db, []string{c.removal})
				n.appendNews()
				n.commitEach(db, []string{deleteSeven, equalSeven, c.restoration})
				n.wantBoth("eve/other", "deleted row")
			})
		})
	}
}

func TestWriteNoticesARemovalWhoseRowTheFeedDoesNotName(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	for name, c := range map[string]struct{ others, removal, restoration, want string }{
		"one of three":   {"SELECT 1", removeEve, addEve, "deleted row"},
		"the last ones":  {"SELECT 1", "DELETE FROM members", addEve, "deleted row"},
		"truncated":      {"SELECT 1", "TRUNCATE members", addEve, "deleted row"},
		"moved":          {"SELECT 1", "UPDATE members SET project_id = 8 WHERE user_id = 'eve'", addEve, "deleted row"},
		"one of a crowd": {addThousandsMore, removeEve, restoreCrowd, "deleted row"},
		"one of 10,010":  {strings.Replace(addThousandsMore, "3000", "10010", 1), removeEve, strings.Replace(restoreCrowd, "3000", "10010", 1), "deleted row"},
		"of another row": {addCydElsewhere, removeCyd, addEve, "news"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := openPostgres(t)
			db.Exec(numberMembers + ";" + c.others)
			n := shareWithEve(t, db, tidewire.Options{})
			n.commitEach(db, []string{c.removal})
			n.appendNews()
			n.commitEach(db, []string{deleteSeven, equalSeven, c.restoration})
			n.wantBoth("eve/other", c.want)
		})
	}
}

func TestFirstWriteAfterARestartSpoilsAnUndoOnlyIfAMemberHasLeft(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	for want, whileStopped := range map[string]string{"news": "SELECT 1", "deleted row": removeEve} {
		t.Run(want, func(t *testing.T) {
			onBoth(t, func(t *testing.T, db *app.Database) {
				opts := tidewire.Options{Streams: newRemoteStore()}
				shareWithEve(t, db, opts).stop()
				db.Exec(whileStopped)
				n := startRetaining(t, db, isMember, opts)
				n.letWritesWait()
				n.appendNews()
				n.commitEach(db, []string{deleteSeven, equalSeven, addEve})
				n.wantBoth("eve/other", want)
			})
		})
	}
}

func TestUndoKeepsTheDataForTheRemainingMembers(t *testing.T) {
	testenv.Rare(t)
	onBoth(t, func(t *testing.T, db *app.Database) {
		n := shareWithEve(t, db, tidewire.Options{})
		n.commitEach(db, []string{removeEve})
		n.appendNews()
		for _, step := range []string{deleteSeven, equalSeven, addAnn} {
			n.commitEach(db, []string{step})
			n.appendNews()
		}
		n.wantBoth("ann/acme", "secret")
	})
}

func TestUndoGivesARemovedMemberNoLaterEdit(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	for name, patience := range map[string]time.Duration{"checked": testenv.Patience, "the check times out": time.Nanosecond} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			editAfterRemoval(t, patience, false)
		})
	}
	t.Run("the node crashes", func(t *testing.T) {
		t.Parallel()
		editAfterRemoval(t, time.Nanosecond, true)
	})
}

func startSharedPage(t *testing.T, db *app.Database) *node {
	n := startWith(t, db.Open(app.OpenOptions{}), tidewire.Options{}, func(n *tidewire.Node) {
		declareProjects(t, n, "$actor.id = 'ann' OR "+isMember)
		row := &tidewire.RowGuard{Entity: "project", Write: "TRUE"}
		check(t, n.Document("page.{id}", tidewire.DocumentOptions{Guard: tidewire.Authenticated, Row: row, Updates: "edits"}))
	})
	n.catchUp()
	n.letWritesWait()
	return n
}

func editAfterRemoval(t *testing.T, patience time.Duration, crashes bool) {
	db := openSQLite(t)
	db.Exec(editsTable + "; DELETE FROM members;" + addEve)
	n := startSharedPage(t, db)
	ann := n.openPage("ann")
	ann.wantEdit(difference)
	awaitRecord(t, db, "_tidewire_leftovers", "hashes")
	n.commitEach(db, []string{removeEve})
	awaitRecord(t, db, "_tidewire_leftovers", "hashes%areGone")
	rowguard.LinkOf(n.Node).Guards.SetWritePatience(patience)
	if crashes { // Without reads, the background stores nothing more.
		defer n.feed.stallReads()()
	}
	ann.edit(9, "secret")
	awaitRowIn(t, db, "edits")
	if crashes {
		n.stop()
	}
	must(db.SQL.Exec("PRAGMA foreign_keys = OFF;" + deleteSeven))
	if crashes {
		n = startSharedPage(t, db)
	}
	n.catchUp()
	n.commitEach(db, []string{equalSeven, addEve})
	n.wantDocument("eve", http.StatusForbidden, "deleted row")
}

func TestLastMemberGetsNoLaterDataByAnUnseenUndoOrASave(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	for _, isUnseen := range []bool{true, false} {
		db := openPostgres(t)
		opts := tidewire.Options{Streams: newRemoteStore()}
		n := shareWithEve(t, db, opts)
		n.commitEach(db, []string{"DELETE FROM members"})
		n.appendNews()
		if isUnseen {
			n.stop()
		}
		db.Exec(deleteSeven + ";" + equalSeven + ";" + addEve)
		if isUnseen {
			n = startRetaining(t, db, isMember, opts)
		}
		n.wantBoth("eve/other", "deleted row")
	}
}

func TestWriteNoticesARemovalRightAfterAnUndo(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db := openPostgres(t)
	db.Exec(numberMembers)
	n := shareWithEve(t, db, tidewire.Options{})
	for _, step := range []string{deleteSeven, equalSeven + ";" + addAnn + ";" + addEve, removeEve} {
		n.commitEach(db, []string{step})
		n.appendNews()
	}
	n.commitEach(db, []string{deleteSeven, equalSeven, addEve})
	n.wantBoth("eve/other", "deleted row")
}

func TestWriteNoticesARemovalAfterMembershipsAreRenumbered(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	for _, kind := range []string{"int", "bigint"} {
		db := openPostgres(t)
		db.Exec(numberMembers)
		n := shareWithEve(t, db, tidewire.Options{})
		n.appendNews()
		n.commitEach(db, []string{"ALTER TABLE members ALTER id TYPE " + kind + " USING id + 100", removeEve})
		n.appendNews()
		n.commitEach(db, []string{deleteSeven, equalSeven, addEve})
		n.wantBoth("eve/other", "deleted row")
	}
}

func TestARecordThatWaitsInTheStoreGivesARemovedMemberNoEdit(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db := openSQLite(t)
	db.Exec(editsTable + "; DELETE FROM members;" + addEve)
	must(db.SQL.Exec(`CREATE TABLE _tidewire_leftovers (document text PRIMARY KEY, version bigint, at bigint, record text);
		CREATE TRIGGER refuse BEFORE INSERT ON _tidewire_leftovers WHEN new.record NOT LIKE '%"leftover"%'
		BEGIN SELECT raise(ABORT, 'refused'); END`))
	n := startSharedPage(t, db)
	ann := n.openPage("ann")
	ann.wantEdit(difference)
	n.commitEach(db, []string{removeEve})
	rowguard.LinkOf(n.Node).Guards.SetWritePatience(time.Nanosecond)
	ann.edit(9, "secret")
	awaitRowIn(t, db, "edits")
	must(db.SQL.Exec("PRAGMA foreign_keys = OFF;" + deleteSeven))
	awaitRecord(t, db, "_tidewire_leftovers", "deletedAt")
	n.commitEach(db, []string{"DROP TRIGGER refuse", equalSeven, addEve})
	n.wantDocument("eve", http.StatusForbidden, "deleted row")
}
