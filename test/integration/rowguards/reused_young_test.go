package rowguards_test

import (
	"net/http"
	"testing"

	"github.com/tidewire/tidewire"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

const (
	// openSecond does not end during a test, however slow the machine is.
	openSecond = "'2100-02-03 04:05:06'"
	twinSeven  = "INSERT INTO projects VALUES (7, 'seven', 'acme', " + openSecond + ")"
)

func TestRowsFromOneSecondAreToldApartByTheirUsers(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	const withheld, save = "deleted row", deleteSeven + ";" + twinSeven + ";"
	for name, c := range map[string]struct {
		visible          string
		running, stopped []string
		user, want       string
	}{
		"other members":           {isMember, []string{deleteSeven, twinSeven, addEve}, nil, "eve", withheld},
		"in one transaction":      {isMember, []string{save + addEve}, nil, "eve", withheld},
		"in an outage":            {isMember, nil, []string{save + addEve}, "eve", withheld},
		"another owner, migrated": {inOrg, nil, []string{save + moveSeven, migrate}, "eve/other", withheld},
		"an undo":                 {isMember, []string{deleteSeven, twinSeven, addAnn}, nil, "ann", "secret"},
		"a save":                  {isMember, []string{save + addAnn}, nil, "ann", "secret"},
		"a move":                  {inOrg, []string{moveSeven}, []string{migrate}, "eve/other", "secret"},
		"an undo in an outage":    {isMember, nil, []string{save + addAnn}, "ann", "secret"},
		"a share in an outage":    {isMember, nil, []string{addEve}, "eve", "secret"},
	} {
		t.Run(name, func(t *testing.T) {
			onBoth(t, func(t *testing.T, db *app.Database) {
				addCreationTime(db, openSecond)
				if db.Kind == app.Postgres {
					db.Exec("ALTER TABLE projects ALTER created_at TYPE timestamp(0)")
				}
				opts := tidewire.Options{Streams: newRemoteStore()}
				n := startRetaining(t, db, c.visible, opts)
				n.keepSecrets()
				n.wantBoth("ann/acme", "secret")
				n.commitEach(db, c.running)
				if c.stopped != nil {
					n.stop()
					for _, statements := range c.stopped {
						db.Exec(statements)
					}
					n = startRetaining(t, db, c.visible, opts)
				}
				n.wantBoth(c.user, c.want)
			})
		})
	}
}

func TestTimeOfCreationIdentifiesARowThatHasOutlivedItsSecond(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db := openSQLite(t)
	addCreationTime(db, "datetime('now', '+1 second')")
	records := addCascadingEdits(db)
	n := startDocuments(t, db, tidewire.Options{})
	n.wantGeneration("none")
	awaitRecord(t, db, records, "columns")
	testenv.Eventually(t, "a second read of the row", func() bool {
		return len(db.Rows("SELECT 1 FROM "+records+" WHERE record LIKE '%youngUntil%'")) == 0
	})
	n.stop()
	db.Exec("DELETE FROM members;" + addEve + ";" + migrate)
	startDocuments(t, db, tidewire.Options{}).wantDocument("eve", http.StatusOK, "secret")
}

func TestMembersShowAReuseWithinOneSecondBeforeTheUpgrade(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	const mark = "DELETE FROM _tidewire_marks; INSERT INTO _tidewire_marks VALUES (0, unixepoch('now', '-1 minute'), 0);"
	for name, c := range map[string]struct{ created, member, user, object, document string }{
		"other members":  {"CURRENT_TIMESTAMP", addEve, "eve", "deleted row", "deleted row"},
		"an undo":        {"CURRENT_TIMESTAMP", addAnn, "ann", "entries", "secret"},
		"an older row":   {"datetime('now', '-5 minutes')", addEve, "eve", "entries", "secret"},
		"a precise time": {"CURRENT_TIMESTAMP || '.123'", addEve, "eve", "entries", "secret"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db, opts := openSQLite(t), storeOfAnEarlierRelease(t)
			addCreationTime(db, c.created)
			db.Exec(editsTable + "; CREATE TABLE trash AS SELECT * FROM projects WHERE id = 7")
			startDocuments(t, db, tidewire.Options{}).stop()
			db.Exec(mark + secretEdit)
			must(db.SQL.Exec("PRAGMA foreign_keys = OFF;" + deleteSeven + "; INSERT INTO projects SELECT * FROM trash;" + c.member))
			n := startRetaining(t, db, isMember, opts)
			n.wantRead(c.user, objectPath, c.object)
			n.stop()
			startDocuments(t, db, tidewire.Options{}).wantRead(backendKey, `/v1/documents/page.7?actor={"id":"`+c.user+`"}`, c.document)
		})
	}
}
