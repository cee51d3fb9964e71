package rowguards_test

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/storage/sqlite"
)

const (
	uniqueNames = "CREATE UNIQUE INDEX names ON projects (name)"
	newTrigger  = "CREATE TRIGGER audit AFTER DELETE ON projects BEGIN SELECT 1; END"
)

// repairTriggers opens the file, which repairs them without making records.
func repairTriggers(db *app.Database) { db.Open(app.OpenOptions{}) }

func TestMigrationHidesNoReuseInTheChangeLog(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	run := func(sql string) func(*app.Database) { return func(db *app.Database) { db.Exec(sql) } }
	const renumber = "UPDATE projects SET id = 9 WHERE id = 7"
	for name, steps := range map[string][]func(*app.Database){
		"a trigger":        {run(newTrigger)},
		"a unique index":   {run(uniqueNames)},
		"renamed columns":  {run(`ALTER TABLE projects RENAME name TO "a ""title"""`)},
		"two migrations":   {run(migrate), repairTriggers, run("ALTER TABLE projects DROP name")},
		"a dropped column": {run("ALTER TABLE projects DROP name")},
	} {
		for change, c := range map[string]struct{ statements, user, want string }{
			"reuse":     {deleteSeven + ";" + foreignSeven, "eve/other", "deleted row"},
			"new key":   {"DELETE FROM members;" + renumber + ";" + foreignSeven, "eve/other", "deleted row"},
			"taken key": {deleteSeven + "; UPDATE projects SET id = 7, org = 'other' WHERE id = 8", "eve/other", "deleted row"},
			"undo":      {deleteSeven + ";" + equalSeven, "ann/acme", "entries"},
			"move":      {moveSeven, "eve/other", "entries"},
		} {
			t.Run(name+"/"+change, func(t *testing.T) {
				t.Parallel()
				db := openSQLite(t)
				opts := leaveSecrets(t, db, inOrg)
				db.Exec(c.statements)
				for _, step := range steps {
					step(db)
				}
				startRetaining(t, db, inOrg, opts).wantRead(c.user, objectPath, c.want)
			})
		}
	}
}

func TestMigrationThatAddsAColumnToTheRule(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	t.Run("invents no reuse", func(t *testing.T) {
		db := openSQLite(t)
		opts := leaveSecrets(t, db, inOrg)
		db.Exec(deleteSeven + ";" + equalSeven + "; ALTER TABLE projects ADD tenant text DEFAULT 'acme'")
		startRetaining(t, db, "tenant = $actor.org", opts).wantRead("ann/acme", objectPath, "entries")
	})
	t.Run("hides no reuse", func(t *testing.T) {
		db := openSQLite(t)
		opts := leaveSecrets(t, db, inOrg)
		db.Exec(deleteSeven + ";" + foreignSeven + ";" + migrate)
		startRetaining(t, db, inOrg+" AND color IS NULL", opts).wantBoth("eve/other", "deleted row")
	})
}

func TestMigrationKeepsTheAgeOfEditsAndMembers(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	const (
		migrateAll = migrate + "; ALTER TABLE edits ADD note text; ALTER TABLE members ADD note text"
		ownEdits   = "DELETE FROM _tidewire_leftovers; DELETE FROM edits;" + foreignSeven + ";" + freshEdit
	)
	for name, c := range map[string]struct {
		statements, user string
		status           int
		want             string
	}{
		"old edits":            {foreignSeven, "eve", http.StatusForbidden, "deleted row"},
		"own edits":            {ownEdits, "eve", http.StatusOK, "fresh"},
		"own edits, and saves": {ownEdits + ";" + editSeven + "; REPLACE INTO projects VALUES (7, 'saved', 'other')", "eve", http.StatusOK, "fresh"},
		"other members":        {equalSeven + ";" + addEve, "eve", http.StatusForbidden, "deleted row"},
		"an undo":              {equalSeven + ";" + addAnn, "ann", http.StatusOK, "secret"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := openWithRecordedDocument(t)
			must(db.SQL.Exec("PRAGMA foreign_keys = OFF;" + deleteSeven + ";" + c.statements + ";" + migrateAll))
			startDocuments(t, db, tidewire.Options{}).wantDocument(c.user, c.status, c.want)
		})
	}
}

func TestKeyThatWasFreedBeforeAMigrationGetsItsOwnEdits(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	// The replay stores nothing that a test could wait for. Any order must give the same result.
	const replay = 300 * time.Millisecond
	t.Run("without a record", func(t *testing.T) {
		db := openWithRecordedDocument(t)
		db.Exec("DELETE FROM _tidewire_leftovers; DELETE FROM edits;" + deleteSeven + ";" + migrate)
		n := startDocuments(t, db, tidewire.Options{})
		time.Sleep(replay)
		db.Exec(foreignSeven + ";" + freshEdit)
		n.wantDocument("eve", http.StatusOK, "fresh")
	})
	t.Run("with a record", func(t *testing.T) {
		db := openWithRecordedDocument(t)
		n := startDocuments(t, db, tidewire.Options{})
		db.Exec("DELETE FROM edits;" + deleteSeven)
		awaitRecord(t, db, "_tidewire_leftovers", "deletedAt")
		n.stop()
		db.Exec(migrate + ";" + foreignSeven + ";" + freshEdit)
		n = startDocuments(t, db, tidewire.Options{})
		time.Sleep(replay)
		n.wantDocument("eve", http.StatusOK, "fresh")
	})
}

func TestRecordDecidesAcrossAMigrationThatCopiesRows(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	reload := func(table, columns string) string {
		return fmt.Sprintf("CREATE TABLE saved AS SELECT %s FROM %s; DELETE FROM %[2]s; INSERT INTO %[2]s SELECT * FROM saved", columns, table)
	}
	t.Run("converted rows", func(t *testing.T) {
		db := openWithRecordedDocument(t)
		must(db.SQL.Exec("PRAGMA foreign_keys = OFF;" + reload("projects", "id, upper(name), org") + ";" + migrate))
		startDocuments(t, db, tidewire.Options{}).wantDocument("ann", http.StatusOK, "secret")
	})
	t.Run("the edits of a deleted row", func(t *testing.T) {
		db := openWithRecordedDocument(t)
		must(db.SQL.Exec(reuseSeven + ";" + migrate + ";" + reload("edits", "*")))
		startDocuments(t, db, tidewire.Options{}).wantDocument("eve", http.StatusForbidden, "deleted row")
	})
}

func openWithRecordedDocument(t *testing.T) *app.Database {
	db := openSQLite(t)
	db.Exec(editsTable + ";" + secretEdit)
	n := startDocuments(t, db, tidewire.Options{})
	n.wantDocument("ann", http.StatusOK, "secret")
	awaitRecord(t, db, "_tidewire_leftovers", "members")
	n.stop()
	return db
}

func TestUndoOfARowThatNobodyHasOpenedSinceAMigration(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	const restore = "INSERT INTO projects (id, name, org) VALUES (7, 'seven', 'acme')"
	for name, c := range map[string]struct {
		isDated                     bool
		visible, member, user, want string
	}{
		"an undo":                  {false, isMember, addAnn, "ann", "secret"},
		"another member":           {false, isMember, addEve, "eve", "deleted row"},
		"a new rule":               {true, "color IS NULL", addAnn, "ann", "secret"},
		"a new rule, and no proof": {false, "color IS NULL", addEve, "eve", "deleted row"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db, insert := openPostgres(t), restore
			if c.isDated {
				addCreationTime(db, importTime)
				insert = "INSERT INTO projects VALUES (7, 'seven', 'acme', " + importTime + ")"
			}
			opts := leaveSecrets(t, db, isMember)
			db.Exec(migrate)
			n := startRetaining(t, db, c.visible, opts)
			n.commitEach(db, []string{deleteSeven, insert, c.member})
			n.wantBoth(c.user, c.want)
		})
	}
}

func TestNewCreatedAtProtectsRowsThatNobodyOpens(t *testing.T) {
	t.Parallel()
	db, store := openPostgres(t), openFile(t, sqlite.StreamOptions{})
	opts := tidewire.Options{Streams: store}
	n := startRetaining(t, db, inOrg, opts)
	n.keepSecrets()
	n.wantBoth("ann/acme", "secret")
	n.stop()
	db.Exec("ALTER TABLE projects ADD created_at timestamptz NOT NULL DEFAULT now()")
	n = startRetaining(t, db, inOrg, opts)
	for _, scope := range []string{"object project.{}", "stream reply.{}.{}"} {
		testenv.Eventually(t, "a dated record", func() bool { return recordOfSeven(t, store, scope).Created != nil })
	}
	n.stop()
	db.Exec(deleteSeven + ";" + foreignSeven)
	startRetaining(t, db, inOrg, opts).wantBoth("eve/other", "deleted row")
}
