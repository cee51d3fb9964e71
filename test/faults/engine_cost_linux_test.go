package faults

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/tidewire/tidewire/client"
	"github.com/tidewire/tidewire/internal/testenv"
)

const (
	// costWindow is a multiple of the periods of all periodic work.
	costWindow = 30 * time.Second
	// costWarmUp lets the statistics of the start arrive: PostgreSQL reports them up to 10 s late.
	costWarmUp = 15 * time.Second
)

// costMeter counts the work of one database. It is connected to another, so it does not count
// itself.
type costMeter struct {
	t    *testing.T
	conn *pgx.Conn
}

// startMeteredNodes starts nodes with webhooks, whose engine is a database that nobody else uses.
func startMeteredNodes(t *testing.T, count int) (costMeter, []*server) {
	pg := testenv.NewServer(t, "shared_preload_libraries=pg_stat_statements", "autovacuum=off")
	conn, err := pgx.Connect(t.Context(), pg.URL)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close(t.Context()) })
	for _, statement := range []string{"CREATE EXTENSION pg_stat_statements", "CREATE DATABASE engine"} {
		if _, err := conn.Exec(t.Context(), statement); err != nil {
			t.Fatal(err)
		}
	}
	backend := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(backend.Close)
	c := conn.Config()
	return costMeter{t, conn}, startNodes(t, count, fmt.Sprintf(`auth: {anonymous: true}
cluster: {engine: 'postgres://%s@%s:%d/engine?sslmode=disable'}
app: {url: %q, secret: app-secret-0123456789, webhooks: [connected, disconnected]}
channels: [{pattern: "room.*", guard: public, write: true, presence: true, webhooks: [joined, left]}]
`, c.User, c.Host, c.Port, backend.URL))
}

// measure returns the commits and the statements of a second, and logs the statements.
func (m costMeter) measure() (commits, statements float64) {
	const commitsSQL = "SELECT xact_commit::float8 FROM pg_stat_database WHERE datname = 'engine'"
	check := func(err error) {
		if err != nil {
			m.t.Fatal(err)
		}
	}
	ctx := m.t.Context()
	time.Sleep(costWarmUp)
	var before, after float64
	check(m.conn.QueryRow(ctx, commitsSQL+" AND pg_stat_statements_reset() IS NOT NULL").Scan(&before))
	time.Sleep(costWindow)
	check(m.conn.QueryRow(ctx, commitsSQL).Scan(&after))
	rows, err := m.conn.Query(ctx, `SELECT calls::float8, left(regexp_replace(query, '\s+', ' ', 'g'), 70) FROM pg_stat_statements
		WHERE dbid = (SELECT oid FROM pg_database WHERE datname = 'engine') ORDER BY calls DESC`)
	check(err)
	var calls float64
	var text string
	_, err = pgx.ForEachRow(rows, []any{&calls, &text}, func() error {
		statements += calls / costWindow.Seconds()
		m.t.Logf("%7.2f  %s", calls/costWindow.Seconds(), text)
		return nil
	})
	check(err)
	return (after - before) / costWindow.Seconds(), statements
}

// Shows C22.
func TestCostOfThePostgreSQLEngine(t *testing.T) {
	testenv.SpeedOnly(t)
	for _, count := range []int{1, 3, 8} {
		t.Run(fmt.Sprint(count, " idle nodes"), func(t *testing.T) {
			t.Parallel()
			meter, _ := startMeteredNodes(t, count)
			commits, statements := meter.measure()
			t.Logf("%.1f commits and %.1f statements a second", commits, statements)
			if commits > 2*float64(count) {
				t.Error("want at most 2 commits a second for each node")
			}
		})
	}
	t.Run("twelve cursors on three nodes", func(t *testing.T) {
		t.Parallel()
		meter, nodes := startMeteredNodes(t, 3)
		var first *pointer
		for i := 11; i >= 0; i-- {
			first = newPointer(t, client.Options{URL: "ws://" + nodes[i%3].addr}, "room.1", i)
			first.parts.Store(true)
		}
		commits, statements := meter.measure()
		t.Logf("%.1f commits and %.1f statements a second", commits, statements)
		if !first.movedAfter(time.Now().Add(-costWindow / 2)) {
			t.Error("the cursors have stopped")
		}
		if statements > 90 {
			t.Error("want at most 90 statements a second")
		}
	})
}
