package rowguards_test

import (
	"net/http"
	"strings"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// A generation in the notice of an opening is what keeps old copies out of a document. Unless a
// test says otherwise, each node has a new store in memory, as in a new container.

const (
	sharedSeven  = foreignSeven + ";" + addAnn
	refuseSchema = `CREATE FUNCTION refuse() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN RAISE insufficient_privilege; END';
		CREATE EVENT TRIGGER refuse ON ddl_command_start WHEN TAG IN ('CREATE SCHEMA') EXECUTE FUNCTION refuse()`
)

// addCascadingEdits gives page 7 an edit, and returns the table with the records of documents.
func addCascadingEdits(db *app.Database) (records string) {
	if db.Kind == app.SQLite {
		db.Exec(editsTable + ";" + editsTrigger + ";" + secretEdit)
		return "_tidewire_leftovers"
	}
	db.Exec(`CREATE TABLE edits (id serial PRIMARY KEY, page integer NOT NULL REFERENCES projects ON DELETE CASCADE, data bytea);
		INSERT INTO edits (page, data) VALUES (7, '\x01010100040101740673656372657400')`)
	return "tidewire_meta.tidewire_generations"
}

func awaitRecord(t *testing.T, db *app.Database, table, part string) {
	t.Helper()
	query := "SELECT 1 FROM " + table + " WHERE record LIKE '%" + part + "%'"
	testenv.Eventually(t, "a record with "+part, func() bool { return db.Try(query) == nil && len(db.Rows(query)) > 0 })
}

func (n *node) wantGeneration(want string) {
	n.t.Helper()
	notice, got := n.openedNotice(), "none"
	if strings.Contains(notice, `"presumed":true`) {
		got = "presumed"
	} else if strings.Contains(notice, `"generation"`) {
		got = "certain"
	}
	if got != want {
		n.t.Errorf("the generation is %s, want %s: %q", got, want, notice)
	}
}

func TestDocumentThatIsReplacedInAnOutageGetsAGeneration(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	const (
		insert   = "INSERT INTO projects (id, name, org, created_at) VALUES (7, 'seven', 'acme', "
		recreate = insert + "CURRENT_TIMESTAMP);" + addAnn
		restore  = insert + importTime + ");" + addAnn
	)
	for name, c := range map[string]struct {
		stopped, later []string
		want           string
	}{
		"a reuse":           {[]string{deleteSeven, recreate, migrate}, nil, "certain"},
		"and then an edit":  {[]string{deleteSeven, recreate, migrate}, []string{editSeven}, "certain"},
		"a later insert":    {[]string{deleteSeven, migrate}, []string{recreate}, "certain"},
		"an undo":           {[]string{deleteSeven, restore, migrate}, nil, "none"},
		"an edit, a member": {[]string{editSeven, addEve, migrate}, nil, "none"},
	} {
		t.Run(name, func(t *testing.T) {
			onBoth(t, func(t *testing.T, db *app.Database) {
				addCreationTime(db, importTime)
				records := addCascadingEdits(db)
				n := startDocuments(t, db, tidewire.Options{})
				n.wantGeneration("none")
				awaitRecord(t, db, records, "members")
				n.stop()
				for _, statements := range c.stopped {
					db.Exec(statements)
				}
				n = startDocuments(t, db, tidewire.Options{})
				n.commitEach(db, c.later)
				n.wantGeneration(c.want)
				n.stop()
				startDocuments(t, db, tidewire.Options{}).wantGeneration(c.want)
			})
		})
	}
}

func TestKeyOfADocumentIsRememberedForGood(t *testing.T) {
	testenv.Rare(t)
	onBoth(t, func(t *testing.T, db *app.Database) {
		records := addCascadingEdits(db)
		n := startDocuments(t, db, tidewire.Options{})
		n.wantGeneration("none")
		db.Exec(deleteSeven)
		awaitRecord(t, db, records, "deletedAt")
		n.sweep(29 * day)
		awaitRecord(t, db, records, "columns")
		n.sweep(31 * day)
		n.sweep(4000 * day)
		if kept := db.Column("SELECT record FROM " + records); len(kept) != 1 || strings.Contains(kept[0], "columns") {
			t.Errorf("got the records %q, want one without hashes", kept)
		}
		n.stop()
		db.Exec(sharedSeven + ";" + migrate)
		startDocuments(t, db, tidewire.Options{}).wantGeneration("presumed")
	})
}

func TestStoreHasTheRecordsOfDocumentsIfTheDatabaseRefusesThem(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db, opts := openPostgres(t), tidewire.Options{Streams: newRemoteStore()}
	addCascadingEdits(db)
	db.Exec(refuseSchema)
	n := startDocuments(t, db, opts)
	n.wantGeneration("none")
	n.stop()
	db.Exec(deleteSeven)
	n = startDocuments(t, db, opts)
	db.Exec(sharedSeven)
	n.wantGeneration("presumed")
	n.mustRequest("POST", "/v1/row-guards/document/page.7/adopt", "")
	n.wantGeneration("none")
}

func TestEditOfARowWritesNoRecordAndSpoilsNoUndo(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db := openPostgres(t)
	records := addCascadingEdits(db)
	n := startDocuments(t, db, tidewire.Options{})
	n.wantGeneration("none")
	awaitRecord(t, db, records, "columns")
	n.mustRequest("POST", "/v1/row-guards/document/page.7/adopt", "") // Only the first is a change.
	before := db.Column("SELECT version FROM " + records)[0]
	db.Exec(editSeven + "; CREATE TABLE trash AS TABLE projects")
	n.mustRequest("POST", "/v1/row-guards/document/page.7/adopt", "") // This applies the edit.
	if after := db.Column("SELECT version FROM " + records)[0]; after != before {
		t.Errorf("the record has gone from version %s to %s", before, after)
	}
	n.commitEach(db, []string{deleteSeven, "INSERT INTO projects SELECT * FROM trash WHERE id = 7;" + addAnn})
	n.wantGeneration("none")
}

func TestTableOfRecordsIsUsedIfNoOtherCanBeCreated(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db := openPostgres(t)
	records := addCascadingEdits(db)
	db.Exec("DELETE FROM edits; CREATE SCHEMA tidewire_meta")
	db.Exec("CREATE TABLE " + records + " (document text PRIMARY KEY, version bigint, at bigint, record text)")
	db.Exec(strings.Replace(refuseSchema, "CREATE SCHEMA", "CREATE TABLE", 1))
	n := startDocuments(t, db, tidewire.Options{Streams: newRemoteStore()})
	n.wantGeneration("none")
	awaitRecord(t, db, records, "columns")
}

func TestUndoUnderTwoRulesIsNoReuse(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db := openPostgres(t)
	records := addCascadingEdits(db)
	db.Exec("DELETE FROM edits; ALTER TABLE projects ADD created_at timestamptz DEFAULT now(); CREATE TABLE trash AS TABLE projects")
	n := startWith(t, db.Open(app.OpenOptions{}), tidewire.Options{}, func(n *tidewire.Node) {
		declareProjects(t, n, inOrg)
		check(t, n.Entity(tidewire.Entity{Name: "named", From: "projects", Visible: "name = 'seven'"}))
		for pattern, entity := range map[string]string{"page.{id}": "project", "named.{id}": "named"} {
			guard := &tidewire.RowGuard{Entity: entity, Write: "TRUE"}
			check(t, n.Document(pattern, tidewire.DocumentOptions{Guard: tidewire.Authenticated, Row: guard, Updates: "edits"}))
		}
	})
	n.catchUp()
	n.wantGeneration("none")
	awaitRecord(t, db, records, `"name":`) // Only the other rule reads it.
	n.commitEach(db, []string{deleteSeven, "INSERT INTO projects SELECT * FROM trash WHERE id = 7"})
	n.wantGeneration("none")
}

func TestSecondRowOfAKeyGetsItsEditsBackInAnUndo(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db := openSQLite(t)
	db.Exec(editsTable)
	n := startDocuments(t, db, tidewire.Options{})
	n.wantGeneration("none")
	n.commitEach(db, []string{deleteSeven, sharedSeven})
	n.wantGeneration("certain")
	awaitRecord(t, db, "_tidewire_leftovers", "foreignUntil%hashes")
	db.Exec(freshEdit)
	must(db.SQL.Exec("PRAGMA foreign_keys = OFF;" + deleteSeven))
	awaitRecord(t, db, "_tidewire_leftovers", `"leftover"`)
	db.Exec(sharedSeven)
	n.wantDocument("eve", http.StatusOK, "fresh")
}
