package faults

import (
	"os"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/testenv"
)

// smallPlan has the limits of the smallest hosted databases, with two replication slots left.
var smallPlan = []string{"max_connections=60", "max_replication_slots=2"}

// Four nodes with every feature serve their users through rollouts, one of them while an open
// transaction keeps a new slot from being created. No node exceeds its budget, and the application
// gets every connection that it asks for.
func TestClusterFitsBesideTheApplication(t *testing.T) {
	t.Parallel()
	for _, name := range testenv.Size([]string{"direct"}, []string{"direct", "pgbouncer"}) {
		t.Run(name, func(t *testing.T) {
			w := newGuestWorld(t, smallPlan...)
			w.budget = 7
			if name == "pgbouncer" {
				w.pooled = testenv.PgBouncer(t, w.urlOf("owner"), "transaction")
			}
			w.runApplication(20)
			peak := w.watchPeak()
			for range 4 {
				w.addNode("")
			}
			users := w.addUsers(testenv.Size(20, 500))
			users.work()
			if n := w.count("SELECT count(*) FROM pg_replication_slots"); n != 1 {
				t.Errorf("the cluster has %d of the two slots, want 1", n)
			}
			if testenv.Long() {
				w.rollOut(users.work)
			}

			open := w.connect("app")
			_, err := open.Exec(t.Context(), "BEGIN; INSERT INTO orders VALUES (0)")
			users.must(err)
			w.rollOut(testenv.Size(func() {}, users.work))
			users.work()
			_, err = open.Exec(t.Context(), "COMMIT")
			users.must(err)
			users.work()
			testenv.Eventually(t, "the queries are live again", users.all[0].comments.Live)
			testenv.Eventually(t, "webhooks arrive", func() bool { return w.webhooks.Load() > 0 })
			t.Logf("a node had at most %d connections", peak.Load())
			if peak.Load() > 7 {
				t.Errorf("a node had %d connections, want at most 7", peak.Load())
			}
		})
	}
}

// Released nodes take a slot each, so the first new node gets none. TIDEWIRE_TEST_RELEASED is the
// path of a released binary.
func TestRollingUpgradeFromNodesThatHaveAllSlots(t *testing.T) {
	released := os.Getenv("TIDEWIRE_TEST_RELEASED")
	if released == "" {
		t.Skip("needs TIDEWIRE_TEST_RELEASED")
	}
	w := newGuestWorld(t, "max_connections=150", "max_replication_slots=3")
	for range 3 {
		w.addNode(released)
	}
	users := w.addUsers(100)
	users.work()
	w.rollOut(users.work)
	testenv.Eventually(t, "the queries are live again", users.all[0].comments.Live)
}

// This measures what nodes with the default budget cost under load, and a minute later. With
// TIDEWIRE_TEST_RELEASED, it measures that binary.
func TestCostOfNodesAtRest(t *testing.T) {
	testenv.SpeedOnly(t)
	for name, c := range map[string]struct{ nodes, users int }{"1 used": {1, 200}, "3 used": {3, 200}, "8 unused": {8, 0}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newGuestWorld(t, "max_connections=300", "autovacuum=off")
			for range c.nodes {
				w.addNode(os.Getenv("TIDEWIRE_TEST_RELEASED"))
			}
			if c.users > 0 {
				t.Run("load", func(t *testing.T) { measurePeak(t, w, c.users) })
			}
			// Statistics reach the view up to ten seconds late, at both ends of the measurement.
			const commits = "SELECT xact_commit FROM pg_stat_database WHERE datname = 'postgres'"
			const period = time.Minute
			time.Sleep(period)
			most := w.count(mostOfANodeSQL)
			all := w.count("SELECT count(*) FROM pg_stat_activity WHERE usename LIKE 'node%'")
			before := w.count(commits)
			time.Sleep(period)
			rate := float64(w.count(commits)-before) / period.Seconds()
			t.Logf("at rest: %d connections, at most %d a node; %.1f commits a second", all, most, rate)
			if most > 4 || rate > float64(2*c.nodes) {
				t.Error("want at most 4 connections and 2 commits a second for each node")
			}
		})
	}
}

// measurePeak runs a load, and ends its users and its sampling with t.
func measurePeak(t *testing.T, w *guestWorld, users int) {
	outer := w.t
	w.t = t
	t.Cleanup(func() { w.t = outer })
	peak := w.watchPeak()
	load := w.addUsers(users)
	for range 5 {
		load.work()
	}
	t.Logf("under load: at most %d connections a node", peak.Load())
	if peak.Load() > 12 {
		t.Error("want at most 12")
	}
}
