package rowguards_test

import (
	"fmt"
	"testing"

	"github.com/tidewire/tidewire"
	"github.com/tidewire/tidewire/internal/node/rowguard"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// loseFeed stalls the feed, and returns when the node decides by reads.
func (n *node) loseFeed(db *app.Database) (resume func()) {
	testenv.Slow(n.t)
	resume = n.feed.stall()
	db.Exec("UPDATE projects SET name = 'stalls the feed' WHERE id = 8")
	testenv.Eventually(n.t, "the outage", rowguard.LinkOf(n.Node).Guards.WithoutFeed)
	return resume
}

func (n *node) awaitFeed() {
	testenv.Eventually(n.t, "the feed", func() bool { return !rowguard.LinkOf(n.Node).Guards.WithoutFeed() })
}

func TestReusedKeyOpensNothingWhileTheFeedIsDown(t *testing.T) {
	testenv.Rare(t)
	const reused, kept, reusedWithoutRecord, keptWithoutRecord, recent = 101, 102, 103, 104, 105
	for name, creation := range map[string]string{"created_at": "CURRENT_TIMESTAMP", "due": "NULL"} {
		t.Run(name, func(t *testing.T) {
			onBoth(t, func(t *testing.T, db *app.Database) {
				db.Exec("ALTER TABLE projects ADD " + name + " timestamptz DEFAULT '2020-01-01 00:00:00'")
				db.Exec(insertProjects(4) + "; INSERT INTO members SELECT id, 'ann', 'viewer' FROM projects WHERE id > 100")
				db.Exec("UPDATE projects SET " + name + " = '2020-01-01 10:11:12' WHERE id > 100")
				store := storeWithOldObjects(t, 4)
				n := startRetaining(t, db, isMember, tidewire.Options{Streams: store})
				n.wantRead("ann", logOf(reused), "entries")
				n.wantRead("ann", logOf(kept), "entries")
				resume := n.loseFeed(db)
				defer resume()

				db.Exec("INSERT INTO projects (id) VALUES (105); INSERT INTO members VALUES (105, 'ann', 'viewer')")
				n.mustRequest("POST", logOf(recent), `{"text":"secret"}`)
				n.wantRead("ann", logOf(recent), "secret")
				all := []int{reused, reusedWithoutRecord, recent}
				for _, id := range all {
					db.Exec(fmt.Sprintf("DELETE FROM members WHERE project_id = %d; DELETE FROM projects WHERE id = %[1]d", id))
					db.Exec(fmt.Sprintf("INSERT INTO projects VALUES (%d, 'mine', 'other', %s); INSERT INTO members VALUES (%[1]d, 'eve', 'viewer')", id, creation))
					n.wantRead("eve", logOf(id), "GUARD_FAILED")
				}
				n.wantRead("ann", logOf(kept), "entries")
				if name == "created_at" || db.Kind == app.SQLite {
					db.Exec("UPDATE projects SET name = 'renamed'")
					n.wantRead("ann", logOf(kept), "entries")
					n.wantRead("ann", logOf(keptWithoutRecord), "entries")
				}

				resume()
				n.awaitFeed()
				for _, id := range all {
					n.wantRead("eve", logOf(id), "deleted row")
				}
				n.wantRead("ann", logOf(keptWithoutRecord), "entries")
			})
		})
	}
}

func TestDeletionOutlastsAFullStoreAndAllNodes(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	const undo = "INSERT INTO projects VALUES (7, 'again', 'acme')"
	for name, c := range map[string]struct{ deletion, insert, user, want string }{
		"reused":    {deleteSeven, foreignSeven, "eve/other", "deleted row"},
		"undone":    {deleteSeven, undo, "ann/acme", "secret"},
		"truncated": {truncate, foreignSeven, "eve/other", "deleted row"},
	} {
		for _, seesInsert := range []bool{true, false} {
			t.Run(fmt.Sprint(name, " ", seesInsert), func(t *testing.T) {
				t.Parallel()
				db, store := openPostgres(t), newRecordStore()
				opts := tidewire.Options{Streams: store}
				witness := startRetaining(t, db, inOrg, opts)
				witness.keepSecrets()
				witness.wantBoth("ann/acme", "secret")
				store.full.Store(true)
				db.Exec(c.deletion)
				if seesInsert {
					db.Exec(c.insert)
				}
				witness.catchUp()
				witness.stop()
				if !seesInsert {
					db.Exec(c.insert)
				}
				store.full.Store(false)
				startRetaining(t, db, inOrg, opts).wantBoth(c.user, c.want)
			})
		}
	}
}

// A node may crash, so it must not wait for its shutdown.
func TestDatabaseHasDeletionsOnlyWhileTheStoreRefusesThem(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	const journal = "tidewire_meta.tidewire_deletions"
	db, store := openPostgres(t), newRecordStore()
	n := startRetaining(t, db, inOrg, tidewire.Options{Streams: store})
	n.keepSecrets()
	store.full.Store(true)
	db.Exec(deleteSeven)
	awaitRowIn(t, db, journal)
	store.full.Store(false)
	testenv.Eventually(t, "an empty journal", func() bool { return len(db.Rows("SELECT 1 FROM "+journal)) == 0 })
}
