package rowguards_test

import (
	"testing"
	"time"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/object"
	"github.com/tidewire/tidewire/storage/sqlite"
	"github.com/tidewire/tidewire/stream"
)

// An earlier release leaves data without records.

// storeOfAnEarlierRelease has the object of project 7, which was written an hour ago.
func storeOfAnEarlierRelease(t *testing.T) tidewire.Options {
	age := time.Hour
	store := stream.NewMemory(stream.MemoryOptions{Now: func() time.Time { return time.Now().Add(-age) }})
	must(store.Append(t.Context(), object.LogName("project.7"), []byte("secret"), stream.AppendOptions{}))
	age = 0
	return tidewire.Options{Streams: &remoteStore{Store: store}}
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

func TestRowGuardFromAReloadRecordsTheRowsOfOlderData(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db, store := openPostgres(t), openFile(t, sqlite.StreamOptions{})
	declare := func(n *tidewire.Node, guard *tidewire.RowGuard) {
		declareProjects(t, n, inOrg)
		check(t, n.DurableStream("reply.{id}", tidewire.DurableStreamOptions{Guard: tidewire.Authenticated, Row: guard}))
	}
	n := startWith(t, db.Open(app.OpenOptions{}), tidewire.Options{Streams: store}, func(n *tidewire.Node) { declare(n, nil) })
	n.catchUp()
	n.mustRequest("PUT", streamPath, `"secret"`)
	next := must(tidewire.New(tidewire.Options{Database: n.feed, Streams: store, Logger: quiet, Judged: true}))
	declare(next, &tidewire.RowGuard{Entity: "project"})
	check(t, n.Redeclare(t.Context(), next, nil))
	testenv.Eventually(t, "the backfill", func() bool { return countRecords(t, store) == 1 })
	db.Exec(deleteSeven + ";" + foreignSeven)
	n.wantRead("eve/other", streamPath, "deleted row")
}
