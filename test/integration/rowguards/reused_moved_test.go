package rowguards_test

import (
	"net/http"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

func TestChangesInTwoOutagesKeepTheData(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	for name, c := range map[string]struct{ visible, statements string }{
		"a move of a row that others refer to": {inOrg, moveSeven},
		"an edit and a new member":             {isMember, editSeven + ";" + addEve},
		"only new members":                     {isMember, "DELETE FROM members;" + addEve},
	} {
		t.Run(name, func(t *testing.T) {
			onBoth(t, func(t *testing.T, db *app.Database) {
				opts := leaveSecrets(t, db, c.visible)
				db.Exec(c.statements)
				startRetaining(t, db, c.visible, opts).stop()
				db.Exec("UPDATE members SET role = role; UPDATE projects SET name = 'again';" + migrate)
				startRetaining(t, db, c.visible, opts).wantRead("eve/other", objectPath, "secret")
			})
		})
	}
}

func TestMoveAfterAnOutageKeepsTheData(t *testing.T) {
	testenv.Rare(t)
	onBoth(t, func(t *testing.T, db *app.Database) {
		db.Exec("DELETE FROM members")
		opts := leaveSecrets(t, db, inOrg)
		db.Exec(editSeven + ";" + migrate)
		n := startRetaining(t, db, inOrg, opts)
		db.Exec(moveSeven)
		n.wantRead("eve/other", objectPath, "secret")
	})
}

func TestDocumentThatIsSharedWhileNoNodeRunsOpens(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db := openSQLite(t)
	db.Exec(editsTable + ";" + secretEdit)
	n := startDocuments(t, db, tidewire.Options{})
	n.wantDocument("ann", http.StatusOK, "secret")
	awaitRowIn(t, db, "_tidewire_leftovers")
	n.stop()
	db.Exec(editSeven + ";" + addEve)
	startDocuments(t, db, tidewire.Options{}).wantDocument("eve", http.StatusOK, "secret")
}

func TestMoveDuringARollingRestartKeepsTheData(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db := openPostgres(t)
	db.Exec("DELETE FROM members")
	opts := leaveSecrets(t, db, inOrg)
	leaving := startRetaining(t, db, inOrg, opts)
	next := startRetaining(t, db, inOrg, opts)
	leaving.commitEach(db, []string{"UPDATE projects SET name = 'busy' WHERE id = 8"})
	leaving.stop()
	db.Exec(moveSeven)
	next.wantRead("eve/other", objectPath, "secret")
}
