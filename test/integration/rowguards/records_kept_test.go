package rowguards_test

import (
	"fmt"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/base/logs"
	"github.com/tidewire/tidewire/internal/db/row"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/node/keyreuse"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/object"
	"github.com/tidewire/tidewire/storage/sqlite"
	"github.com/tidewire/tidewire/stream"
)

func openFile(t testing.TB, opts sqlite.StreamOptions) *sqlite.Stream {
	opts.Logger = quiet
	store := must(sqlite.OpenStream(filepath.Join(t.TempDir(), "logs.db"), opts))
	t.Cleanup(func() { _ = store.Close() })
	return store
}

// settleDeleted brings the records of a deleted row up to date, by an adoption that is refused.
func (n *node) settleDeleted(kind, name string) {
	testenv.Eventually(n.t, "the deletion", func() bool {
		_, text := n.request("POST", "/v1/row-guards/"+kind+"/"+name+"/adopt", backendKey, "")
		return strings.Contains(text, "RECORD_GONE")
	})
}

func TestRecordLastsAsLongAsAnObjectOfAnEarlierVersion(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	var ahead atomic.Int64
	db := openPostgres(t)
	store := openFile(t, sqlite.StreamOptions{Now: func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }})
	must(store.Append(t.Context(), object.LogName("notes.7.a"), []byte("secret"), stream.AppendOptions{}))
	n := startNotes(t, db, store, "notes.{id}.{part}")
	db.Exec(deleteSeven)
	n.settleDeleted("object", "notes.7.a")
	ahead.Store(int64(400 * day))
	n.sweep(400 * day)
	db.Exec(foreignSeven)
	n.wantRead("eve/other", "/v1/objects/notes.7.a/log", "deleted row")
}

func TestStreamFromBeforeTheRowGuardIsProtected(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db, opts := openSQLite(t), tidewire.Options{Streams: stream.NewMemory(stream.MemoryOptions{})}
	startWith(t, db.Open(app.OpenOptions{}), opts, func(n *tidewire.Node) {
		check(t, n.DurableStream("reply.{id}.{run}", tidewire.DurableStreamOptions{Guard: tidewire.Authenticated}))
	}).keepSecrets()
	n := startRetaining(t, db, inOrg, opts)
	db.Exec(deleteSeven)
	n.catchUp()
	n.stop()
	db.Exec(foreignSeven)
	startRetaining(t, db, inOrg, opts).wantBoth("eve/other", "deleted row")
}

func TestRecordsDoNotEvictEachOtherFromMemory(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db, store := openSQLite(t), stream.NewMemory(stream.MemoryOptions{})
	n := startRetaining(t, db, inOrg, tidewire.Options{Streams: store})
	n.keepSecrets()
	db.Exec(deleteSeven + ";" + foreignSeven)
	n.wantBoth("eve/other", "deleted row")
	records, shared := recordsBeside(store), make([]byte, stream.MaxEntryBytes)
	const count = 300 // These exceed the default size of a store.
	for i := range count {
		must(records.Append(t.Context(), fmt.Sprint(logs.RecordPrefix, i), shared, stream.AppendOptions{}))
	}
	for i := range count {
		if must(records.Head(t.Context(), fmt.Sprint(logs.RecordPrefix, i))).First != 1 {
			t.Fatalf("record %d was evicted", i)
		}
	}
	n.wantBoth("eve/other", "deleted row")
}

// recordsBeside returns the store with the records of the objects in a store.
func recordsBeside(store stream.Store) stream.Store {
	if memory, ok := store.(*stream.Memory); ok {
		return memory.Annex("object", stream.MemoryOptions{})
	}
	return store
}

func TestFullFileKeepsRecordsAndLosesNoDataToThem(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	store := openFile(t, sqlite.StreamOptions{MaxBytes: 100_000})
	put := func(name string, size int) {
		must(store.Append(t.Context(), name, make([]byte, size), stream.AppendOptions{}))
	}
	isWhole := func(name string) bool {
		head := must(store.Head(t.Context(), name))
		return head.First == 1 && head.Offset == 1
	}
	put("data", 20_000)
	for i := range 60 {
		put(fmt.Sprint(logs.RecordPrefix, i), 300+i*20)
	}
	if !isWhole("data") {
		t.Error("the records have pushed data out")
	}
	put("too large", 900_000)
	if isWhole("too large") {
		t.Error("the file has no bound")
	}
	for i := range 60 {
		if !isWhole(fmt.Sprint(logs.RecordPrefix, i)) {
			t.Fatalf("record %d was evicted", i)
		}
	}
}

// Each node here has a new store, as after a restart in memory or a year without use.
func TestRecordOfADocumentLastsAsLongAsItsEdits(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	const reuse = "PRAGMA foreign_keys = OFF;" + deleteSeven + "; INSERT INTO projects VALUES (7, 'mine', 'other', CURRENT_TIMESTAMP)"
	for change, status := range map[string]int{reuse: http.StatusForbidden, "UPDATE projects SET org = 'other'": http.StatusOK} {
		db := openSQLite(t)
		db.Exec("ALTER TABLE projects ADD created_at timestamptz DEFAULT '2020-01-01 00:00:00'" + datedSeven + editsTable + ";" + secretEdit)
		n := startDocuments(t, db, tidewire.Options{})
		n.wantDocument("ann", http.StatusOK, "secret")
		n.sweep(400 * day)
		n.stop()
		must(db.SQL.Exec(change + "; INSERT INTO members VALUES (7, 'eve', 'editor')"))
		db.Exec("ALTER TABLE projects ADD color text") // A migration cuts SQLite's log.
		startDocuments(t, db, tidewire.Options{}).wantDocument("eve", status, "")
	}
}

func TestDocumentOpensWhileTheDatabaseTakesNoRecord(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db := openSQLite(t)
	db.Exec(editsTable + ";" + secretEdit)
	n := startDocuments(t, db, tidewire.Options{})
	n.request("GET", `/v1/documents/page.8?actor={"id":"ann"}`, backendKey, "")
	locking := must(db.SQL.Begin())
	defer func() { _ = locking.Rollback() }()
	must(locking.Exec("UPDATE projects SET name = 'locked'"))
	n.wantDocument("ann", http.StatusOK, "secret")
}

func TestGenerationLastsAsLongAsItsRow(t *testing.T) {
	testenv.Rare(t)
	onBoth(t, func(t *testing.T, db *app.Database) {
		edits, table := editsTable, "_tidewire_leftovers"
		if db.Open(app.OpenOptions{}).Engine() != row.SQLite {
			edits = "CREATE TABLE edits (id serial PRIMARY KEY, page integer NOT NULL REFERENCES projects, data bytea)"
			table = "tidewire_meta.tidewire_generations"
		}
		db.Exec(edits)
		generation := regexp.MustCompile(`"generation":\d+`)
		n := startDocuments(t, db, tidewire.Options{})
		n.openedNotice()
		db.Exec(deleteSeven)
		n.catchUp()
		db.Exec(foreignSeven + "; INSERT INTO members VALUES (7, 'ann', 'editor')")
		want := generation.FindString(n.openedNotice())
		n.sweep(400 * day)
		n.stop()

		down := newRemoteStore()
		down.down.Store(true)
		for _, opts := range []tidewire.Options{{}, {DurableStreams: down}} {
			n = startDocuments(t, db, opts)
			if got := generation.FindString(n.openedNotice()); got != want || want == "" {
				t.Fatalf("without its store, a node says %q instead of %q", got, want)
			}
			n.stop()
		}

		db.Exec(deleteSeven)
		db.Exec("ALTER TABLE projects ADD color text")
		startNeverReusing(t, db, tidewire.Options{}).sweep(0)
		if left := db.Rows("SELECT 1 FROM " + table); len(left) > 0 {
			t.Error("the record outlasts a deletion that no node has seen")
		}
	})
}

// sweep removes the records that a sweep would remove after some time.
func (n *node) sweep(after time.Duration) {
	n.t.Helper()
	check(n.t, n.RowGuards().Follower.(*keyreuse.Ledger).Sweep(n.t.Context(), time.Now().Add(after)))
}
