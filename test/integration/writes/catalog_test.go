package writes_test

import (
	"sync"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
)

// Sixteen clients call two mutations that nobody has called yet. Later mutations over the same
// tables need no description at all.
//
// It runs alone, because a role that another test creates changes the schema's version too.
func TestFirstCallsShareOneDescription(t *testing.T) {
	var meter *testenv.Meter
	w := newWorld(t, onPostgres, func(url string) string {
		meter = testenv.NewMeter(t, url)
		return meter.URL
	})
	// The first write of all creates the table of idempotency keys, which is a migration too.
	w.wantVerdict("ann", w.declare(tidewire.Write{Entity: "tag", Insert: object{"name": "a"}}), object{}, "ok")
	// Each of four tables is described before and after it is published.
	for _, most := range []int64{8, 0} {
		open, mark := w.declare(openTicket), w.declare(markRead)
		meter.Tables.Store(0)
		var all sync.WaitGroup
		for i := range 8 {
			all.Go(func() { w.wantVerdict("ann", open, object{"org": 1, "title": "a", "items": texts("a")}, "ok") })
			all.Go(func() { w.wantVerdict("ann", mark, object{"ticket": 10 + i, "user": "ann", "seen": 1}, "ok") })
		}
		all.Wait()
		if got := meter.Tables.Load(); got > most {
			t.Errorf("the calls described %d tables, want at most %d", got, most)
		}
	}
}

// One mutation has had the tables described. Another that is first called right after a migration
// must be compiled for the new schema.
func TestFirstCallAfterAMigrationSeesIt(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{onSQLite, onPostgres} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, kind, nil)
			rename := tidewire.Write{Entity: "ticket", Update: object{"title": "new"}}
			w.wantVerdict("ann", w.declare(rename), object{"id": 1}, "ok")

			w.exec("ALTER TABLE members ADD COLUMN banned integer; UPDATE members SET banned = 1 WHERE user_id = 'bob'")
			check(w.node.Entity(tidewire.Entity{
				Name: "guarded", From: "tickets",
				Write: "org_id IN (SELECT org_id FROM members WHERE user_id = $actor.id AND banned IS NULL)",
			}))
			rename.Entity = "guarded"
			guarded := w.declare(rename)
			w.wantVerdict("ann", guarded, object{"id": 1}, "ok")
			w.wantVerdict("bob", guarded, object{"id": 1}, "WRITE_FORBIDDEN")
		})
	}
}
