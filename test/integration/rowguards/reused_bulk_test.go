package rowguards_test

import (
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/object"
	"github.com/tidewire/tidewire/storage/postgres"
	"github.com/tidewire/tidewire/storage/sqlite"
	"github.com/tidewire/tidewire/stream"
)

const truncate = "TRUNCATE projects CASCADE"

func logOf(id int) string { return fmt.Sprintf("/v1/objects/project.%d/log", id) }

// storeWithOldObjects has an object for each row of [insertProjects], as an earlier version left
// them: without records.
func storeWithOldObjects(t *testing.T, count int) stream.Store {
	var behind atomic.Int64
	store := stream.NewMemory(stream.MemoryOptions{Now: func() time.Time { return time.Now().Add(-time.Duration(behind.Load())) }})
	behind.Store(int64(time.Hour))
	for i := range count {
		must(store.Append(t.Context(), object.LogName(fmt.Sprint("project.", 101+i)), []byte("secret"), stream.AppendOptions{}))
	}
	behind.Store(0)
	return store
}

// startWithSmallTransactions starts a node whose feed takes only a few dozen changes at once.
func startWithSmallTransactions(t *testing.T, db *app.Database, store stream.Store) *node {
	limited := app.OpenPostgres(t, postgres.Options{URL: db.Source, MaxTransaction: 4096})
	return startWith(t, limited, tidewire.Options{Streams: store}, func(n *tidewire.Node) { declareProjects(t, n, inOrg) })
}

func TestDeletionsWithoutRowsInTheFeedAreFound(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	const (
		refused = "deleted row"
		wipe    = "DELETE FROM projects"
		few     = "INSERT INTO projects (id, org) SELECT generate_series(101, 102), 'other'"
		many    = "INSERT INTO projects (id, org) SELECT generate_series(101, 600), 'other'"
		move    = "UPDATE projects SET org = 'other'"
	)
	for name, c := range map[string]struct {
		transactions []string
		want         string
	}{
		"truncated":                 {[]string{truncate, few}, refused},
		"truncated, then loaded":    {[]string{truncate, many}, refused},
		"truncated and filled":      {[]string{truncate + ";" + few}, refused},
		"truncated and loaded":      {[]string{truncate + ";" + many}, refused},
		"truncated after the limit": {[]string{move + ";" + truncate + ";" + few}, refused},
		"deleted":                   {[]string{wipe, few}, refused},
		"deleted, then loaded":      {[]string{wipe, many}, refused},
		"deleted after the limit":   {[]string{move + ";" + wipe, many}, refused},
		"deleted twice":             {[]string{wipe + ";" + many + ";" + wipe, many}, refused},
		"renumbered":                {[]string{move + "; UPDATE projects SET id = -id WHERE id > 100", many}, refused},
		"moved":                     {[]string{wipe + " WHERE id > 102;" + move}, "entries"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const recorded, unrecorded = 101, 102
			db := openPostgres(t)
			db.Exec(insertProjects(500))
			n := startWithSmallTransactions(t, db, storeWithOldObjects(t, 2))
			n.wantRead("ann/acme", logOf(recorded), "entries")
			resume := n.feed.stall()
			for _, statements := range c.transactions {
				db.Exec(statements)
			}
			resume()
			n.awaitFeed()
			n.wantRead("eve/other", logOf(recorded), c.want)
			n.wantRead("eve/other", logOf(unrecorded), c.want)
		})
	}
}

func TestLargeDeletionIsFoundAfterARedeclaration(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db := openPostgres(t)
	db.Exec(insertProjects(500))
	n := startWithSmallTransactions(t, db, storeWithOldObjects(t, 1))
	n.wantRead("ann/acme", logOf(101), "entries")
	next := must(tidewire.New(tidewire.Options{Database: n.feed, Logger: quiet, Judged: true}))
	declareProjects(t, next, inOrg)
	check(t, n.Redeclare(t.Context(), next, nil))
	db.Exec("DELETE FROM projects")
	db.Exec("INSERT INTO projects (id, org) SELECT generate_series(101, 600), 'other'")
	n.wantRead("eve/other", logOf(101), "deleted row")
}

func TestBulkChangesLockNoNewKeyOut(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db := openPostgres(t)
	n := startWithSmallTransactions(t, db, storeWithOldObjects(t, 1))
	n.catchUp()
	db.Exec("INSERT INTO projects (id) SELECT generate_series(200, 700)")
	db.Exec(insertProjects(1))
	n.wantRead("ann/acme", logOf(101), "entries")

	resume := n.feed.stall()
	db.Exec(truncate)
	db.Exec("INSERT INTO projects (id, org) VALUES (9000, 'acme')")
	n.mustRequest("POST", logOf(9000), `{"text":"ahead of the feed"}`)
	resume()
	n.wantRead("ann/acme", logOf(9000), "ahead of the feed")
}

func TestDataOfAnEarlierVersionSurvivesAReload(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db, store := openPostgres(t), openFile(t, sqlite.StreamOptions{})
	db.Exec(insertProjects(2))
	for _, name := range []string{"project.101", "project.102"} {
		must(store.Append(t.Context(), object.LogName(name), []byte("secret"), stream.AppendOptions{}))
	}
	n := startRetaining(t, db, inOrg, tidewire.Options{Streams: store})
	testenv.Eventually(t, "the backfill", func() bool { return countRecords(t, store) == 2 })
	db.Exec(truncate)
	n.catchUp()
	n.stop()
	db.Exec("INSERT INTO projects (id, org) VALUES (101, 'acme'), (102, 'other')")
	n = startRetaining(t, db, inOrg, tidewire.Options{Streams: store})
	n.wantRead("ann/acme", logOf(101), "entries")
	n.wantRead("eve/other", logOf(102), "deleted row")
}

func TestChangeLogShowsAReuseBehindManyDeletions(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	const reused, undone, reusedWithoutRecord, movedWithoutRecord = 101, 102, 103, 104
	db, opts := openSQLite(t), tidewire.Options{Streams: storeWithOldObjects(t, 4)}
	db.Exec(insertProjects(10_100))
	n := startRetaining(t, db, inOrg, opts)
	n.wantRead("ann/acme", logOf(reused), "entries")
	n.wantRead("ann/acme", logOf(undone), "entries")
	n.stop()
	db.Exec(`DELETE FROM projects WHERE id > 100 AND id <> 104; UPDATE projects SET org = 'other';
		INSERT INTO projects (id, org) VALUES (101, 'other'), (102, 'acme')`)
	n = startRetaining(t, db, inOrg, opts)
	db.Exec("INSERT INTO projects (id, org) VALUES (103, 'other')")
	testenv.Eventually(t, "the replay", func() bool {
		status, _ := n.request("GET", logOf(undone), "ann/acme", "")
		return status != http.StatusServiceUnavailable
	})
	n.wantRead("eve/other", logOf(reused), "deleted row")
	n.wantRead("eve/other", logOf(reusedWithoutRecord), "deleted row")
	n.wantRead("ann/acme", logOf(undone), "entries")
	n.wantRead("eve/other", logOf(movedWithoutRecord), "entries")
}

// A node starts behind many deletions, and opens the first object. Run with -benchtime=1x.
func BenchmarkStartBehindDeletions(b *testing.B) {
	for _, rows := range []int{10_000, 500_000} {
		b.Run(fmt.Sprint(rows), func(b *testing.B) {
			db := openSQLite(b)
			db.Exec(insertProjects(rows))
			first := start(b, db, tidewire.Options{})
			first.catchUp()
			first.stop()
			db.Exec("DELETE FROM projects WHERE id > 100")
			b.ResetTimer()
			start(b, db, tidewire.Options{}).wantRead("ann", objectPath, "entries")
		})
	}
}
