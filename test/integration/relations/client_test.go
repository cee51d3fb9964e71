package relations_test

import (
	"fmt"
	"testing"

	"github.com/tidewire/tidewire/client"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

func serve(t *testing.T, db *database) *app.Server {
	return app.Start(t, tidewire.Options{Database: db.Database, Judged: true, Limits: tidewire.Limits{QueueMessages: 4096}})
}

// The Go client treats rows as opaque JSON, and verifies their checksum.
func TestIncludesNeedNoSupportInTheClient(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		createCounters(db)
		node := serve(t, db)
		check(t, node.Entity(tidewire.Entity{Name: "credit", From: "credits"}), node.Query(tidewire.Query{Guard: tidewire.Public, Definition: query.Definition{
			Name: "owner", From: "owners", Where: "id = 0", Include: map[string]query.Include{"credits": {Many: "credit", By: "id"}},
		}}))
		owner := must(app.Connect(t, client.Options{URL: node.URL}).Query("owner", nil, client.QueryOptions{}))
		for n := range 3 {
			want := fmt.Sprintf(`[{"id":0,"credits":[{"id":0,"n":%d}]}]`, n)
			testenv.Eventually(t, want, func() bool { return fmt.Sprintf("%s", owner.Rows()) == want })
			db.exec("UPDATE credits SET n = n + 1")
		}
		if n := owner.Drifts(); n > 0 {
			t.Errorf("%d checksums differed", n)
		}
	})
}

func TestSnapshotIsRetainedOnlyForASharedResult(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		createCounters(db)
		node := serve(t, db)
		check(t, node.Query(tidewire.Query{Definition: counters("debits"), Guard: tidewire.Public}))
		for _, shared := range []bool{false, true} {
			debits := must(app.Connect(t, client.Options{URL: node.URL}).Query("debits", nil, client.QueryOptions{}))
			testenv.Eventually(t, "the snapshot", func() bool { return len(debits.Rows()) == 4 })
			retained := 0.0
			for _, family := range must(node.Metrics().Gather()) {
				if family.GetName() == "tidewire_live_retained_bytes" {
					retained = family.GetMetric()[0].GetGauge().GetValue()
				}
			}
			if (retained > 0) != shared {
				t.Errorf("shared is %v, and %v bytes are retained", shared, retained)
			}
		}
	})
}
