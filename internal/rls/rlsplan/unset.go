package rlsplan

import (
	"maps"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/db/survey"
)

// tryUnsetSettings finds the settings that are declared unset, and that have a value in Tidewire's
// sessions all the same, as after ALTER DATABASE … SET. A setting that a session has once set and
// reset is empty, which counts as unset.
func (pl *planner) tryUnsetSettings() error {
	settings := pl.set.Config.Settings
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		if settings[name] != sqlrole.Unset || pl.set.Assumable&survey.SignedIn == 0 {
			continue
		}
		// The name of a custom setting has no quote.
		sql := "SELECT 1 / (coalesce(current_setting('" + name + "', true), '') = '')::int"
		failure, err := pl.Catalog.Try(pl.ctx, pl.trialIdentity(supabaseActor), sql)
		if err != nil {
			return err
		}
		if failure != nil {
			pl.notUnset = append(pl.notUnset, strings.ToLower(name))
		}
	}
	return nil
}

// wronglyUnset returns such a setting that a reach reads, or "".
func (pl *planner) wronglyUnset(r *reach) string {
	for _, s := range r.settings {
		if slices.Contains(pl.notUnset, s.name) {
			return s.name
		}
	}
	return ""
}
