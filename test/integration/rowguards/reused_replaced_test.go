package rowguards_test

import (
	"net/http"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// On PostgreSQL, some applications save a row by deleting and inserting it in one transaction.

func TestReplacedRowKeepsItsDataUnlessItHasOtherUsers(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	const (
		withheld = "deleted row"
		created  = "'2021-02-03 04:05:06'"
		onlyRow  = "DELETE FROM projects WHERE id = 7; INSERT INTO projects VALUES "
		replace  = deleteSeven + "; INSERT INTO projects VALUES "
		later    = "'2022-02-03 04:05:06'"
	)
	for name, c := range map[string]struct {
		visible      string
		isDated      bool
		transactions []string
		user, want   string
	}{
		"the same owner":            {inOrg, false, []string{replace + "(7, 'new', 'acme')"}, "ann/acme", "secret"},
		"and then a move":           {inOrg, false, []string{replace + "(7, 'new', 'acme')", moveSeven}, "eve/other", "secret"},
		"after a move":              {inOrg, false, []string{moveSeven, replace + "(7, 'new', 'other')"}, "eve/other", "secret"},
		"another owner, edited":     {inOrg, false, []string{replace + "(7, 'new', 'other');" + editSeven, editSeven}, "eve/other", withheld},
		"the same members":          {isMember, false, []string{replace + "(7, 'new', 'acme');" + addAnn}, "ann/acme", "secret"},
		"other members":             {isMember, false, []string{replace + "(7, 'seven', 'acme');" + addEve}, "eve/other", withheld},
		"later members":             {isMember, false, []string{replace + "(7, 'seven', 'acme')", addEve}, "eve/other", withheld},
		"the same time":             {inOrg, true, []string{replace + "(7, 'new', 'other', " + created + ")"}, "eve/other", "secret"},
		"a new time and owner":      {inOrg, true, []string{replace + "(7, 'new', 'other', " + later + ")"}, "eve/other", withheld},
		"a new time and members":    {isMember, true, []string{replace + "(7, 'new', 'acme', " + later + ");" + addEve}, "eve/other", withheld},
		"a new time, equal members": {isMember, true, []string{replace + "(7, 'new', 'acme', " + later + ");" + addAnn}, "ann/acme", "secret"},
		"a save that shares":        {isMember, false, []string{replace + "(7, 'new', 'acme');" + addAnn + ";" + addBob + ";" + addEve}, "eve/other", "secret"},
		"a save, and a share":       {isMember, false, []string{replace + "(7, 'new', 'acme');" + addAnn, addEve}, "eve/other", "secret"},
		"members before and after":  {isMember, false, []string{"DELETE FROM members", onlyRow + "(7, 'new', 'acme')", addEve}, "eve/other", withheld},
		"the same with a new time":  {isMember, true, []string{"DELETE FROM members", onlyRow + "(7, 'new', 'acme', " + later + ")", addEve}, "eve/other", withheld},
		"a member of another row":   {isMember, true, []string{onlyRow + "(7, 'new', 'acme', " + later + "); INSERT INTO members VALUES (8, 'cyd', '')"}, "ann/acme", "secret"},
		"an updated member":         {isMember, true, []string{onlyRow + "(7, 'new', 'acme', " + later + "); UPDATE members SET role = role"}, "ann/acme", "secret"},
		"only a new time":           {isMember, true, []string{onlyRow + "(7, 'new', 'acme', " + later + ")"}, "ann/acme", "secret"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := openPostgres(t)
			if c.isDated {
				addCreationTime(db, created)
			}
			n := startRetaining(t, db, c.visible, tidewire.Options{})
			n.keepSecrets()
			n.wantBoth("ann/acme", "secret")
			for _, statements := range c.transactions {
				db.Exec(statements)
			}
			n.wantBoth(c.user, c.want)
		})
	}
}

func TestEarlierTimeOfCreationHidesNoReplacementInALargeTransaction(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db := openPostgres(t)
	db.Exec("ALTER TABLE projects ADD created_at timestamptz DEFAULT now();" + insertProjects(500))
	db.Exec("UPDATE projects SET created_at = created_at - id * interval '1 day'")
	db.Exec("CREATE TABLE saved AS TABLE projects; UPDATE saved SET org = 'other'; UPDATE saved SET created_at = '2020-01-01 10:11:12' WHERE id = 101")
	n := startWithSmallTransactions(t, db, storeWithOldObjects(t, 2))
	n.wantRead("ann/acme", logOf(101), "entries")
	n.wantRead("ann/acme", logOf(102), "entries")
	db.Exec("DELETE FROM projects; INSERT INTO projects TABLE saved")
	n.awaitFeed()
	n.wantRead("eve/other", logOf(101), "deleted row")
	n.wantRead("eve/other", logOf(102), "entries")
}

func TestReplacedDocumentGetsAGenerationUnlessKeysAreNeverReused(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	for want, start := range map[string]func(*testing.T, *app.Database, tidewire.Options) *node{"presumed": startDocuments, "none": startNeverReusing} {
		db := openPostgres(t)
		addCascadingEdits(db)
		n := start(t, db, tidewire.Options{})
		n.wantGeneration("none")
		db.Exec(deleteSeven + ";" + foreignSeven)
		n.wantDocument("eve", http.StatusOK, "")
		db.Exec(addAnn)
		n.wantGeneration(want)
	}
}
