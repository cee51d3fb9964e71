package rowguards_test

import (
	"testing"
	"time"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/stream"
)

// onSkewedStores runs a test with a store whose clock is ahead, and with one whose clock is behind.
func onSkewedStores(t *testing.T, test func(*testing.T, tidewire.Options)) {
	t.Parallel()
	for _, lead := range []time.Duration{5 * time.Minute, -5 * time.Minute} {
		t.Run(lead.String(), func(t *testing.T) {
			store := stream.NewMemory(stream.MemoryOptions{Now: func() time.Time { return time.Now().Add(lead) }})
			t.Run("memory", func(t *testing.T) { test(t, tidewire.Options{Streams: store}) })
			remote := stream.NewMemory(stream.MemoryOptions{Now: func() time.Time { return time.Now().Add(lead) }})
			t.Run("remote", func(t *testing.T) { test(t, tidewire.Options{Streams: &remoteStore{Store: remote}}) })
		})
	}
}

func TestClockOfTheStoreDoesNotDecideWhatIsWithheld(t *testing.T) {
	testenv.Rare(t)
	onSkewedStores(t, func(t *testing.T, opts tidewire.Options) {
		db := openSQLite(t)
		n := startRetaining(t, db, inOrg, opts)
		n.keepSecrets()
		db.Exec(deleteSeven + ";" + foreignSeven)
		n.wantBoth("eve/other", "deleted row")

		n.mustRequest("DELETE", objectPath+"?keep=0", "")
		n.mustRequest("DELETE", runPath, "")
		n.mustRequest("POST", objectPath, `{"text":"fresh"}`)
		n.mustRequest("PUT", runPath, `"fresh"`)
		n.wantBoth("eve/other", "fresh")
	})
}

func TestClockOfTheStoreDoesNotHideAReuseWhileNoNodeRan(t *testing.T) {
	testenv.Rare(t)
	onSkewedStores(t, func(t *testing.T, opts tidewire.Options) {
		db := openSQLite(t)
		db.Exec("ALTER TABLE projects ADD created_at timestamptz DEFAULT '2020-01-01 00:00:00'")
		n := startRetaining(t, db, inOrg, opts)
		n.keepSecrets()
		n.wantBoth("ann/acme", "secret")
		n.stop()
		db.Exec(deleteSeven + "; INSERT INTO projects VALUES (7, 'mine', 'other', CURRENT_TIMESTAMP)")
		db.Exec("ALTER TABLE projects ADD color text") // A migration cuts SQLite's log.
		startRetaining(t, db, inOrg, opts).wantBoth("eve/other", "deleted row")
	})
}
