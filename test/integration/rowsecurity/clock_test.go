package rowsecurity_test

import (
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/query"
)

func TestIntervalsUnderPoliciesWithTheClockOrAnUnfollowedTable(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, teams+`CREATE TABLE keyless (team int); ALTER TABLE docs ADD COLUMN ends timestamptz;`)
	decl := docs(over("docs", query.Definition{Name: "past", Where: "ends < $now"}))
	decl.entities[0].Every = 30 * time.Second
	s := d.serve(decl)
	wantEvery := func(name string, want time.Duration) {
		t.Helper()
		if q := must(s.CompiledQuery(t.Context(), name)); q.Definition.Every != want {
			t.Errorf("%s: every = %v, want %v", name, q.Definition.Every, want)
		}
	}

	d.exec(policy("docs", "ends > now()"))
	if p := s.plan("docs"); p.Plan != "translated" || len(p.Findings) > 0 {
		t.Errorf("%+v, want a translation without findings", p)
	}
	wantEvery("docs", 0)
	wantEvery("past", time.Minute) // Its $now has always been the clock under such a policy.

	for _, evaluated := range []string{"opaque(team) AND ends > now()", "team % 9 IN (SELECT team FROM keyless)"} {
		d.exec(policy("docs", evaluated))
		s.plan("docs")
		wantEvery("docs", 30*time.Second)
	}
}
