package rowguards_test

import (
	"fmt"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// loseFeed stalls the feed, and returns when the node decides by reads.
func (n *node) loseFeed(db *app.Database) (resume func()) {
	testenv.Slow(n.t)
	resume = n.feed.stall()
	db.Exec("UPDATE projects SET name = 'stalls the feed' WHERE id = 8")
	testenv.Eventually(n.t, "the outage", n.RowGuards().WithoutFeed)
	return resume
}

func (n *node) awaitFeed() {
	testenv.Eventually(n.t, "the feed", func() bool { return !n.RowGuards().WithoutFeed() })
}

func TestOnlyASignOfAReuseKeepsDataWaitingWhileTheFeedIsDown(t *testing.T) {
	testenv.Rare(t)
	const reused, moved, movedWithoutRecord = 101, 102, 103
	onBoth(t, func(t *testing.T, db *app.Database) {
		db.Exec(insertProjects(3))
		if db.Kind == app.Postgres { // SQLite has its log instead.
			db.Exec("ALTER TABLE projects ADD created_at timestamptz DEFAULT now()")
		}
		n := startRetaining(t, db, inOrg, tidewire.Options{Streams: storeWithOldObjects(t, 3)})
		n.wantRead("ann/acme", logOf(reused), "entries")
		n.wantRead("ann/acme", logOf(moved), "entries")
		resume := n.loseFeed(db)
		defer resume()

		db.Exec("DELETE FROM projects WHERE id = 101; UPDATE projects SET org = 'other'")
		db.Exec("INSERT INTO projects VALUES (101, 'mine', 'other')")
		n.wantRead("eve/other", logOf(reused), "GUARD_FAILED")
		n.wantRead("eve/other", logOf(moved), "entries")
		n.wantRead("eve/other", logOf(movedWithoutRecord), "entries")

		resume()
		n.awaitFeed()
		n.wantRead("eve/other", logOf(reused), "deleted row")
	})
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
