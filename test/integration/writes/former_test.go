package writes_test

import (
	"context"
	"testing"

	"github.com/tidewire/tidewire/internal/db/lanes"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
)

func TestListReadsItsOldRowsInFewRoundTrips(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{onPostgres, onPolicies} {
		for _, way := range []string{"direct", "pooled"} {
			t.Run(kind+"/"+way, func(t *testing.T) {
				t.Parallel()
				var meter *testenv.Meter
				w := newWorld(t, kind, func(url string) string {
					if way == "pooled" {
						url = testenv.PgBouncer(t, url, "transaction", "default_pool_size = 1")
					}
					meter = testenv.NewMeter(t, url)
					return meter.URL
				})
				w.createStaff()
				w.exec("INSERT INTO people (id) SELECT generate_series(2, 102)")
				w.serveStaff(ownPayroll)
				give := w.declare(steps(tidewire.Step{Entity: "person", Each: "$ids", Key: object{"id": "$item"}, Update: object{"owner": "bob"}}))
				w.wantVerdict("ann", give, object{"ids": numbers(1, 2)}, "ok") // This reads the catalog.
				meter.RoundTrips.Store(0)
				r := w.wantVerdict("ann", give, object{"ids": numbers(3, 100)}, "ok")
				trips := meter.RoundTrips.Load()
				t.Logf("%d round trips", trips)
				if trips > 30 || r.Records[99].Row["salary"] == nil {
					t.Errorf("the last record is %v, want its salary within 30 round trips", r.Records[99])
				}
			})
		}
	}
}

func TestOpenWriteNeverWaitsForASecondConnection(t *testing.T) {
	t.Parallel()
	w := newWorld(t, onPostgres, nil)
	w.createStaff()
	w.serveStaff(ownPayroll)
	w.post("ann", "update", "", `{"input": {"id": 1, "name": "x"}}`)
	other := must(w.sql.SQL.Begin())
	must(other.Exec("SELECT FROM people FOR UPDATE"))
	response := make(chan string, 1)
	go func() { response <- w.post("ann", "update", "", `{"input": {"id": 1, "owner": "bob"}}`) }()
	w.waitsForLock()

	// With a context that has ended, the gate gives only places that are free.
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	gate := sqlinfo.GateOf(w.db)
	var taken []lanes.Place
	for {
		place, err := gate.Enter(ended, lanes.Read, lanes.Work{Access: true})
		if err != nil {
			break
		}
		taken = append(taken, place)
	}
	check(other.Rollback())
	var stats []lanes.Stats
	testenv.Eventually(t, "the read of the old row waits", func() bool {
		stats = gate.Stats()
		return stats[lanes.Access].Waiting > 0
	})
	if stats[lanes.Write].InUse > 0 {
		t.Error("the write holds a connection while it waits for another")
	}
	for _, place := range taken {
		place.Leave()
	}
	w.wantSalary("giving the row away", <-response, true)
}
