package rowguards_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/tidewire/tidewire"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/object"
	"github.com/tidewire/tidewire/storage/sqlite"
	"github.com/tidewire/tidewire/stream"
)

// An earlier release leaves data without records. On SQLite, it also leaves the change log.

// beginChangeLog runs a node that stores nothing, so that SQLite logs all later changes.
func beginChangeLog(t *testing.T, db *app.Database) {
	startRetaining(t, db, inOrg, tidewire.Options{}).stop()
}

// storeOfAnEarlierRelease has the object of project 7, which was written an hour ago.
func storeOfAnEarlierRelease(t *testing.T) tidewire.Options {
	age := time.Hour
	store := stream.NewMemory(stream.MemoryOptions{Now: func() time.Time { return time.Now().Add(-age) }})
	must(store.Append(t.Context(), object.LogName("project.7"), []byte("secret"), stream.AppendOptions{}))
	age = 0
	return tidewire.Options{Streams: &remoteStore{Store: store}}
}

func TestChangeLogShowsAReuseFromBeforeTheUpgrade(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	const withheld, opened = "may belong to a deleted row", "entries"
	reuse := func(org, created string) string {
		return deleteSeven + "; INSERT INTO projects VALUES (7, 'mine', '" + org + "', " + created + ");"
	}
	mark := func(ago string) string {
		return "REPLACE INTO _tidewire_marks SELECT max(id), unixepoch('now', '-" + ago + "'), 0 FROM _tidewire_changes;"
	}
	const early, late = "datetime('now', '-2 hours')", "datetime('now', '-1 minute')"
	for name, c := range map[string]struct{ statements, user, want string }{
		"undated":                 {reuse("other", "NULL"), "eve/other", withheld},
		"created after the data":  {reuse("other", late), "eve/other", withheld},
		"created before the data": {reuse("other", early), "eve/other", opened},
		"marked after the data":   {reuse("other", "NULL") + mark("1 minute"), "eve/other", withheld},
		"marked before the data":  {reuse("other", "NULL") + mark("2 hours"), "eve/other", opened},
		"backdated":               {editSeven + ";" + mark("1 minute") + reuse("other", early), "eve/other", withheld},
		"and then restored":       {reuse("other", late) + reuse("other", late), "eve/other", withheld},
		"restored":                {reuse("acme", late), "ann/acme", opened},
		"moved":                   {moveSeven, "eve/other", opened},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db, opts := openSQLite(t), storeOfAnEarlierRelease(t)
			db.Exec("ALTER TABLE projects ADD created_at timestamp; UPDATE projects SET created_at = '2020-01-01 10:11:1' || id")
			beginChangeLog(t, db)
			db.Exec("DELETE FROM _tidewire_marks;" + c.statements)
			n := startRetaining(t, db, inOrg, opts)
			n.wantRead(c.user, objectPath, c.want)
			n.mustRequest("PUT", runPath, `"fresh"`)
			n.wantRead(c.user, runPath, "fresh")
			n.stop()

			n = startRetaining(t, db, inOrg, opts)
			n.wantRead(c.user, objectPath, c.want)
			n.wantRead(c.user, runPath, "fresh")
			n.mustRequest("POST", "/v1/row-guards/object/project.7/adopt", "")
			n.stop()
			startRetaining(t, db, inOrg, opts).wantRead(c.user, objectPath, opened)
		})
	}
}

func TestChangeLogKeepsCopiesFromBeforeTheUpgradeOut(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	const renumber = "INSERT INTO projects (id) VALUES (9); UPDATE projects SET id = 7 WHERE id = 9;" + addAnn
	for name, c := range map[string]struct{ statements, generation, text string }{
		"a reuse":                   {sharedSeven, "presumed", ""},
		"a row that is in use":      {sharedSeven + ";" + freshEdit, "none", "fresh"},
		"other members":             {equalSeven + ";" + addAnn + ";" + addEve, "presumed", ""},
		"a new key for another row": {renumber, "presumed", ""},
		"a new key, and edits":      {renumber + ";" + freshEdit, "presumed", "fresh"},
		"an undo":                   {equalSeven + ";" + addAnn, "none", ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := openSQLite(t)
			records := addCascadingEdits(db)
			n := startDocuments(t, db, tidewire.Options{})
			n.wantGeneration("none")
			awaitRecord(t, db, records, "columns")
			n.stop()
			db.Exec("DELETE FROM " + records + ";" + deleteSeven + ";" + c.statements)
			n = startDocuments(t, db, tidewire.Options{})
			n.wantGeneration(c.generation)
			n.wantDocument("ann", http.StatusOK, c.text)
		})
	}
}

func TestMembersShowAReuseFromBeforeTheUpgrade(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	for _, c := range []struct{ members, user, want string }{
		{addAnn, "ann", "entries"},
		{addAnn + ";" + addBob + ";" + addEve, "ann", "entries"},
		{addEve, "eve", "deleted row"},
	} {
		db, opts := openSQLite(t), storeOfAnEarlierRelease(t)
		startRetaining(t, db, isMember, tidewire.Options{}).stop()
		db.Exec(deleteSeven + ";" + equalSeven + ";" + c.members)
		startRetaining(t, db, isMember, opts).wantRead(c.user, objectPath, c.want)
	}
}

func TestEditOfAPatternDoesNotRepeatAReuse(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db, store := openSQLite(t), newRemoteStore()
	n := startOn(t, db, store, "reply.{id}.first")
	n.commitEach(db, []string{deleteSeven, foreignSeven})
	const path = "/v1/durable-streams/reply.7.first"
	n.mustRequest("PUT", path, `"fresh"`)
	n.wantRead("eve/other", path, "fresh")
	n.stop()
	startOn(t, db, store, "reply.{id}.{run}").wantRead("eve/other", path, "fresh")
}

// This leaves PostgreSQL and the store as a reuse does, and releases have always allowed it.
func TestDataThatPrecededItsRowOpensAfterTheUpgrade(t *testing.T) {
	testenv.Rare(t)
	onBoth(t, func(t *testing.T, db *app.Database) {
		opts := storeOfAnEarlierRelease(t)
		addCreationTime(db, "CURRENT_TIMESTAMP")
		startRetaining(t, db, inOrg, opts).wantRead("ann/acme", objectPath, "entries")
	})
}

func TestRowGuardFromAReloadWithholdsDataWithoutARow(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db, store := openPostgres(t), openFile(t, sqlite.StreamOptions{})
	declare := func(n *tidewire.Node, guard *tidewire.RowGuard) {
		declareProjects(t, n, inOrg)
		check(t, n.DurableStream("reply.{id}", tidewire.DurableStreamOptions{Guard: tidewire.Authenticated, Row: guard}))
	}
	db.Exec(deleteSeven)
	n := startWith(t, db.Open(app.OpenOptions{}), tidewire.Options{Streams: store}, func(n *tidewire.Node) { declare(n, nil) })
	n.catchUp()
	n.mustRequest("PUT", streamPath, `"secret"`)
	next := must(tidewire.New(tidewire.Options{Database: n.feed, Streams: store, Logger: quiet}))
	declare(next, &tidewire.RowGuard{Entity: "project"})
	check(t, n.Redeclare(t.Context(), next, nil))
	testenv.Eventually(t, "the backfill", func() bool { return countRecords(t, store) == 1 })
	db.Exec(foreignSeven)
	n.wantRead("eve/other", streamPath, "deleted row")
}
