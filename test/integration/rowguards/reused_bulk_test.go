package rowguards_test

import (
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidewire/tidewire"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/object"
	"github.com/tidewire/tidewire/storage/postgres"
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

func TestDeletionsWithoutRowsInTheFeedAreFound(t *testing.T) {
	t.Parallel()
	const reused, reloaded, reusedWithoutRecord, reusedLater, kept, awaited = 101, 102, 103, 104, 105, 9000
	for name, c := range map[string]struct {
		deletion  string
		keepsRows bool
	}{
		"truncated":              {truncate, false},
		"truncated and reloaded": {truncate + "; INSERT INTO projects (id, org) VALUES (105, 'other')", true},
		"too large":              {"DELETE FROM projects WHERE id <> 105; UPDATE projects SET org = 'other'", true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db, store := openPostgres(t), storeWithOldObjects(t, 5)
			db.Exec(insertProjects(2000))
			opts := tidewire.Options{Streams: store}
			limited := app.OpenPostgres(t, postgres.Options{URL: db.Source, MaxTransaction: 4096})
			n := startWith(t, limited, opts, func(n *tidewire.Node) { declareProjects(t, n, inOrg) })
			n.wantRead("ann/acme", logOf(reused), "entries")
			n.wantRead("ann/acme", logOf(reloaded), "entries")
			n.mustRequest("POST", logOf(awaited), `{"text":"early"}`)
			db.Exec(c.deletion)
			db.Exec("INSERT INTO projects (id, org) VALUES (101, 'other'), (102, 'acme'), (103, 'other'), (9000, 'acme'), (9001, 'acme')")
			n.wantRead("eve/other", logOf(reused), "deleted row")
			n.wantRead("eve/other", logOf(reusedWithoutRecord), "deleted row")
			n.wantRead("ann/acme", logOf(reloaded), "entries")
			n.mustRequest("POST", logOf(9001), `{"text":"fresh"}`)
			n.wantRead("ann/acme", logOf(9001), "fresh")
			if c.keepsRows {
				n.wantRead("eve/other", logOf(kept), "entries")
				n.wantRead("ann/acme", logOf(awaited), "early")
			}
			if t.Failed() {
				return
			}

			testenv.Eventually(t, "a record for each object", func() bool { return countRecords(t, store) >= 7 })
			n.stop()
			db.Exec("INSERT INTO projects (id, org) VALUES (104, 'other')")
			startRetaining(t, db, inOrg, opts).wantRead("eve/other", logOf(reusedLater), "deleted row")
		})
	}
}

func TestChangeLogShowsAReuseBehindManyDeletions(t *testing.T) {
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
