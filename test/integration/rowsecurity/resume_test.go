package rowsecurity_test

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/storage/postgres"
)

func TestRemovedUserResumesWithoutTheRowsWrittenMeanwhile(t *testing.T) {
	t.Parallel()
	definitions := []query.Definition{
		{Name: "list", Entity: "doc"},
		{Name: "newest", Entity: "doc", Order: "id DESC", Limit: 1},
		{Name: "total", Entity: "doc", Values: map[string]string{"last": "max(title)"}},
		{Name: "included", Entity: "team", Include: map[string]query.Include{"docs": {Many: "doc", By: "team"}}},
	}
	for _, helper := range []string{"translatable", "opaque"} {
		t.Run(helper, func(t *testing.T) {
			t.Parallel()
			d := newDatabase(t, teams+policy("docs", helper+"(team)")+"CREATE TABLE teams (id int PRIMARY KEY); INSERT INTO teams VALUES (1)")
			quiet := slog.New(slog.DiscardHandler)
			e := live.New(live.Options{Database: app.OpenPostgres(t, postgres.Options{URL: d.url, Logger: quiet}), Logger: quiet})
			check(e.DeclareEntity(live.Entity{Name: "doc", From: "docs", RowSecurity: true}))
			check(e.DeclareEntity(live.Entity{Name: "team", From: "teams"}))
			for _, def := range definitions {
				check(e.DeclareOver(def.Entity, def, nil))
			}
			stopped := make(chan error)
			go func() { stopped <- e.Run(t.Context()) }()
			t.Cleanup(func() { <-stopped })

			entries, leftAt := map[string]*live.Entry{}, map[string]uint64{}
			for _, def := range definitions {
				en := must(e.Acquire(t.Context(), def.Name, json.RawMessage(`{}`), fmt.Appendf(nil, `{"id":%q}`, uuid(1))))
				entries[def.Name] = en
				leftAt[def.Name] = en.Version()
			}
			write := func(sql, title string, shown bool) {
				d.exec(sql)
				for name, en := range entries {
					testenv.Eventually(t, name+" follows "+sql, func() bool { return strings.Contains(string(en.Snapshot().Payload), title) == shown })
				}
			}
			write("INSERT INTO docs VALUES (3, 1, 'secret a')", "secret a", true)
			write("INSERT INTO docs VALUES (4, 1, 'secret b')", "secret b", true)
			for _, name := range []string{"list", "newest"} {
				if frames, _ := entries[name].Since(leftAt[name], 0); len(frames) != 2 {
					t.Errorf("%s: a member resumes with %d patches, want 2", name, len(frames))
				}
			}
			write("UPDATE docs SET team = 2 WHERE id = 4", "secret b", false)
			for name, en := range entries {
				frames, _ := en.Since(leftAt[name], 0)
				if slices.ContainsFunc(frames, func(f live.Frame) bool { return strings.Contains(string(f.Payload), "secret b") }) {
					t.Errorf("%s: a member resumes with a row that has moved to another team", name)
				}
				leftAt[name] = en.Version()
			}
			write("INSERT INTO docs VALUES (5, 1, 'secret c')", "secret c", true)
			write("DELETE FROM members", "secret", false)
			for name, en := range entries {
				if frames, resumes := en.Since(leftAt[name], 0); resumes {
					t.Errorf("%s: a removed user resumes with %s", name, frames[0].Payload)
				}
			}
		})
	}
}
