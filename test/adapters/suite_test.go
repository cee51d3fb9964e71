//go:build unix

package adapters_test

import (
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/testenv/app"
)

// check is one rule for adapters. The checks of a fixture share its process, and run in turn.
type check struct {
	name string
	run  func(*testing.T, *site)
}

// conform runs all checks on PostgreSQL, the cases also on SQLite, and one check on MySQL.
func conform(t *testing.T, f fixture) {
	f.command(t, "0") // A missing program skips the whole test.
	t.Parallel()
	app.OnKinds(t, func(t *testing.T, kind app.Kind) {
		if kind != app.Postgres && f.onlyPostgres {
			t.Skip("the driver has only PostgreSQL")
		}
		if kind == app.MySQL && f.lacksMariaDB && strings.HasSuffix(os.Getenv("TIDEWIRE_TEST_MYSQLD"), "mariadbd") {
			t.Skip("the driver cannot sign in to MariaDB")
		}
		checks := []check{{"integer", signalsByInteger}}
		// The outage comes last, because it ends Tidewire.
		cases, outage := []check{{"cases", passesTheCases}}, []check{{"outage", passesTheOutage}}
		switch kind {
		case app.Postgres:
			checks = slices.Concat(checks, cases, ticketChecks, pageChecks, f.own, failureChecks, offChecks, outage)
		case app.SQLite:
			checks = slices.Concat(checks, cases, outage)
		}
		s := start(t, f, kind)
		for _, c := range checks {
			t.Run(c.name, func(t *testing.T) { c.run(t, s) })
		}
	})
}

// measure reports the median time that an adapter adds to a request, which includes Tidewire's own.
// Requests alternate between a live route and its skipped twin, so both meet the same load.
func measure(b *testing.B, f fixture) {
	s := start(b, f, app.Postgres)
	s.gateway.become(direct)
	for _, statements := range []string{"1", "100"} {
		b.Run("statements="+statements, func(b *testing.B) {
			path := "/many?pad=1&v=" + statements
			s.get(b, path, live)
			var with, without []time.Duration
			for b.Loop() {
				began := time.Now()
				got := s.once(b, path, live)
				between := time.Now()
				equal(b, "status", s.once(b, "/skipped"+path, live).StatusCode, http.StatusOK)
				without = append(without, time.Since(between))
				with = append(with, between.Sub(began))
				if got.ticket() == "" || got.ticket() == "none" {
					b.Fatalf("ticket = %q: the machine may be too busy to measure", got.ticket())
				}
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(medianMs(without), "ms-without")
			b.ReportMetric(medianMs(with)-medianMs(without), "ms-added")
		})
	}
}

func medianMs(times []time.Duration) float64 {
	slices.Sort(times)
	return times[len(times)/2].Seconds() * 1000
}
