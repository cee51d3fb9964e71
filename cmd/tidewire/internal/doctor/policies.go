package doctor

import (
	"context"
	"slices"

	"github.com/tidewire/tidewire/cmd/tidewire/internal/config"
	"github.com/tidewire/tidewire/internal/rls"
	"github.com/tidewire/tidewire/internal/survey"
	"github.com/tidewire/tidewire/live/row"
)

// policies reports row-level security that has changed since `tidewire init` imported it.
func (d *doctor) policies(ctx context.Context, db survey.Surveyor, cfg config.Config) {
	if !slices.ContainsFunc(cfg.Entities, func(e config.Entity) bool { return e.ImportedPolicies != "" }) {
		return
	}
	found, err := db.Survey(ctx, survey.DefaultRole, func(int, int) {})
	if err != nil {
		d.failDatabase(err)
		return
	}
	unchanged := true
	for _, e := range cfg.Entities {
		t := found.Find(row.ParseName(found.Engine, e.From))
		if t == nil || !t.RowSecurity && e.ImportedPolicies == "" {
			continue
		}
		if now := rls.Fingerprint(found, t); now != e.ImportedPolicies {
			unchanged = false
			d.say("warn", "entity %q: the row-level security of %q has changed since the import", e.Name, e.From)
			d.say("", "fix: compare its rules with those of `tidewire init --print`, then set imported_policies: %q", now)
		}
	}
	if unchanged {
		d.say("ok", "row-level security: unchanged since the import")
	}
}
