package postgres_test

import (
	"context"
	"strings"
	"sync"
	"testing"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/storage/postgres"
)

// Reads and writes hold all that they can get, and each then needs the catalog. The feed must still
// be probed, and all must finish.
func TestBudgetLeavesAConnectionToTheFeed(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ connections, reads, writes, wantHeld int }{
		"the least":      {4, 0, 0, 2},
		"sizes raise it": {4, 2, 3, 5},
	} {
		t.Run(name, func(t *testing.T) {
			e := start(t, `CREATE TABLE items (id int PRIMARY KEY)`, func(o *postgres.Options) {
				o.Connections, o.Reads, o.Writes = c.connections, c.reads, c.writes
			})
			store, err := e.db.Writes(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			const callers = 8
			held := make(chan struct{}, 2*callers)
			released, release := context.WithCancel(t.Context())
			hold := func() error {
				held <- struct{}{}
				<-released.Done()
				_, err := e.db.SchemaVersion(t.Context())
				return err
			}
			var all sync.WaitGroup
			defer all.Wait()
			defer release()
			check := func(err error) {
				if err != nil {
					t.Error(err)
				}
			}
			for range callers {
				all.Go(func() { check(e.db.Read(t.Context(), func(feed.Snapshot) error { return hold() })) })
				all.Go(func() { check(store.Write(t.Context(), func(mutation.Tx) error { return hold() })) })
			}
			testenv.Eventually(t, "the connections are held", func() bool { return len(held) >= c.wantHeld })
			e.exec(`INSERT INTO items VALUES (1)`)
			ctx, cancel := context.WithTimeout(t.Context(), testenv.Patience)
			defer cancel()
			check(e.db.Probe(ctx))
			if len(held) != c.wantHeld {
				t.Errorf("%d reads and writes run at once, want %d", len(held), c.wantHeld)
			}
		})
	}
}

func TestCheckConnectionsCountsThoseOfOtherPrograms(t *testing.T) {
	t.Parallel()
	e := prepare(t, `DO $$ BEGIN EXECUTE format('ALTER DATABASE %I CONNECTION LIMIT 30', current_database()); END $$`)
	connect(t, e.url) // With that of the test, other programs have two.
	if found := e.db.CheckConnections(t.Context(), 4, 7); len(found) > 0 {
		t.Errorf("28 connections do not fit: %v", found)
	}
	connect(t, e.url)
	f := find(t, e.db.CheckConnections(t.Context(), 4, 7), postgres.CodeConnections)
	if !strings.Contains(f.Cause, "4 × 7 = 28 connections, but only 27 are left") || !strings.Contains(f.Fix, "room for 6 a node") {
		t.Errorf("the finding is %v", f)
	}
}
