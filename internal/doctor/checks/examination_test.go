package checks

import (
	"context"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/node/verdict"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/server"
	"github.com/tidewire/tidewire/internal/server/config"
)

func wantUnchecked(t *testing.T, f finding.Finding, part string) {
	t.Helper()
	if f.Code != CodeIncomplete || f.Severity != finding.Unknown || !strings.Contains(f.Message, part) || verdict.Refuses(f.Code) {
		t.Errorf("got %+v, want an unfinished check that names %q and refuses nothing", f, part)
	}
}

// This test replaces the list of checks, so it cannot run in parallel.
func TestCheckThatPanicsIsReportedAndTheOthersRun(t *testing.T) {
	all := list
	t.Cleanup(func() { list = all })
	list = []check{
		{run: func(*examination, context.Context) { panic("a defect") }, needs: file},
		{run: func(x *examination, _ context.Context) { x.warn("LATER", "a", "message", "fix") }, needs: file},
	}
	found := OfFile(t.Context(), nil, config.Config{})
	if len(found) != 2 || found[1].Code != "LATER" {
		t.Fatalf("found %+v, want the panic and the later finding", found)
	}
	wantUnchecked(t, found[0], "a defect")
}

// Queries that were never compiled make their checks panic.
func TestEachQueryWhoseCheckPanicsIsNamed(t *testing.T) {
	t.Parallel()
	var found collector
	plans := []*query.Query{{Definition: query.Definition{Name: "first"}}, {Definition: query.Definition{Name: "second"}}}
	x := &examination{report: &found, declared: server.Declared{Queries: plans}}
	x.queries(t.Context())
	if len(found) != 2 {
		t.Fatalf("found %+v, want a finding for each query", found)
	}
	wantUnchecked(t, found[0], `query "first"`)
	wantUnchecked(t, found[1], `query "second"`)
}
