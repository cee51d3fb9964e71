package rowguards_test

import (
	"fmt"
	"net/http"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/object"
	"github.com/tidewire/tidewire/stream"
)

func newStoreThatIsDown() *remoteStore {
	store := newRemoteStore()
	store.down.Store(true)
	return store
}

// declareTeams declares 50 patterns, so that each change of a team takes 50 places in the queue.
func declareTeams(t *testing.T, n *tidewire.Node, declare func(string, *tidewire.RowGuard) error) {
	check(t, n.Entity(tidewire.Entity{Name: "team", From: "teams", Visible: "project_id > 0"}))
	for i := range 50 {
		check(t, declare(fmt.Sprintf("team%d.{id}", i), &tidewire.RowGuard{Entity: "team"}))
	}
}

// fillQueue leaves no room for any change, if the store of the teams is down. One large transaction
// could put the feed so far behind that the guards decide without it.
func (n *node) fillQueue(db *app.Database) {
	const hundredTeams = "WITH RECURSIVE n(i) AS (SELECT 1 UNION SELECT i + 1 FROM n WHERE i < 100) INSERT INTO teams (id) SELECT %d + i FROM n"
	for part := range 31 {
		db.Exec(fmt.Sprintf(hundredTeams, 100*part))
		n.catchUp()
	}
	n.awaitFeed()
}

func TestFullQueueMissesNoReuseOfAnObject(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db, store := openPostgres(t), stream.NewMemory(stream.MemoryOptions{})
	db.Exec(insertProjects(6))
	const reused, undone, moved, reusedWithoutRecord, movedWithoutRecord, unopened = 101, 102, 103, 104, 105, 106
	for id := reused; id <= unopened; id++ {
		must(store.Append(t.Context(), object.LogName(fmt.Sprint("project.", id)), []byte("secret"), stream.AppendOptions{}))
	}
	opts := tidewire.Options{Streams: store, DurableStreams: newStoreThatIsDown(), CommandTimeout: testenv.Patience}
	n := startWith(t, db.Open(app.OpenOptions{}), opts, func(n *tidewire.Node) {
		declareProjects(t, n, inOrg)
		declareTeams(t, n, func(pattern string, row *tidewire.RowGuard) error {
			return n.DurableStream(pattern, tidewire.DurableStreamOptions{Guard: tidewire.Authenticated, Row: row})
		})
	})
	for _, id := range []int{reused, undone, moved} {
		n.wantRead("ann/acme", logOf(id), "entries")
	}
	n.fillQueue(db)
	db.Exec("DELETE FROM projects WHERE id IN (101, 102, 104, 106); UPDATE projects SET org = 'other'")
	db.Exec("INSERT INTO projects (id, org) VALUES (101, 'other'), (102, 'acme'), (104, 'other'), (106, 'other')")
	// The full queue slows the node down. While its feed is behind, a reused key gets GUARD_FAILED.
	n.catchUp()
	n.awaitFeed()
	n.wantRead("eve/other", logOf(reused), "deleted row")
	n.wantRead("eve/other", logOf(reusedWithoutRecord), "deleted row")
	n.wantRead("ann/acme", logOf(undone), "entries")
	n.wantRead("eve/other", logOf(moved), "entries")
	n.wantRead("eve/other", logOf(movedWithoutRecord), "entries")

	testenv.Eventually(t, "the record of the unopened object", func() bool { return countRecords(t, store) == 6 })
	n.stop()
	startRetaining(t, db, inOrg, tidewire.Options{Streams: store}).wantRead("eve/other", logOf(unopened), "deleted row")
}

func TestFullQueueMissesNoReuseOfADocument(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db := openSQLite(t)
	db.Exec(editsTable + ";" + secretEdit)
	opts := tidewire.Options{Streams: newStoreThatIsDown(), DurableStreams: stream.NewMemory(stream.MemoryOptions{})}
	n := startWith(t, db.Open(app.OpenOptions{}), opts, func(n *tidewire.Node) {
		declareEverything(t)(n)
		declareTeams(t, n, func(pattern string, row *tidewire.RowGuard) error {
			return n.Object(pattern, tidewire.ObjectOptions{Guard: tidewire.Authenticated, Row: row})
		})
	})
	n.catchUp()
	n.fillQueue(db)
	must(db.SQL.Exec(reuseSeven))
	awaitRowIn(t, db, "_tidewire_leftovers")
	n.wantDocument("eve", http.StatusForbidden, "deleted row")
}

// awaitRowIn waits until the database has a table with a row.
func awaitRowIn(t *testing.T, db *app.Database, table string) {
	t.Helper()
	testenv.Eventually(t, "a row in "+table, func() bool { return db.SQL.QueryRow("SELECT 1 FROM "+table).Scan(new(int)) == nil })
}

func TestNewNodeWaitsForADeletionThatAFullStoreHasRefused(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db, store := openPostgres(t), newRecordStore()
	opts := tidewire.Options{Streams: store}
	// The journal takes nothing either, as with a role that may not write.
	db.Exec("CREATE SCHEMA tidewire_meta; CREATE TABLE tidewire_meta.tidewire_deletions (id text, scope text, page text, CHECK (false))")
	witness := startRetaining(t, db, inOrg, opts)
	witness.keepSecrets()
	witness.wantBoth("ann/acme", "secret")
	store.full.Store(true)
	db.Exec(deleteSeven)
	db.Exec(foreignSeven)
	restarted := startRetaining(t, db, inOrg, opts)
	restarted.wantBoth("eve/other", "record of the row")
	store.full.Store(false)
	witness.wantBoth("eve/other", "deleted row")
	restarted.wantBoth("eve/other", "deleted row")
}
