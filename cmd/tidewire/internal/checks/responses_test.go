package checks

import (
	"strings"
	"testing"

	"github.com/tidewire/tidewire/cmd/tidewire/internal/config"
	"github.com/tidewire/tidewire/cmd/tidewire/internal/server"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/live"
	"github.com/tidewire/tidewire/live/write"
)

func TestAFailedAnalysisOfAResponseIsReportedOnce(t *testing.T) {
	t.Parallel()
	db := app.NewDatabase(t, app.SQLite).Open(app.OpenOptions{})
	w, err := write.New("purge", write.Definition{SQL: []string{"DELETE FROM missing RETURNING id"}}, live.Entity{}, db)
	if err != nil {
		t.Fatal(err)
	}
	var found collector
	x := &examination{report: &found, db: db, failing: []string{"reported"}}
	for _, name := range []string{"purge", "reported"} {
		x.declared.Mutations = append(x.declared.Mutations, server.DeclaredMutation{Mutation: config.Mutation{Name: name}, Write: w})
	}
	x.responses(t.Context())
	if len(found) != 1 || found[0].Subject != "purge" || !strings.Contains(found[0].Message, "missing") {
		t.Errorf("got %v, want one finding about purge that names the cause", found)
	}
}
