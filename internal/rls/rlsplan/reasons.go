package rlsplan

import (
	"regexp"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/db/survey"
)

// innerName matches a name of [Set.Inner] as the compiler mentions it, with a position in its rule.
var innerName = regexp.MustCompile(`(?:(?:entity|query) )?"?(` + Prefix + `\w+)"?(?: at \d+)?`)

// readable words a problem of the translator for people, who never see the translation. It replaces
// the names that were made up for it by those of their tables.
func (tr *translation) readable(problem string) string {
	return innerName.ReplaceAllStringFunc(problem, func(mention string) string {
		name := innerName.FindStringSubmatch(mention)[1]
		for table, inner := range tr.names {
			if inner == name {
				return "the policies of " + table.String()
			}
		}
		return mention
	})
}

// UnmappedSettings returns the custom settings that the policies of some tables read, and that a
// config does not map to claims. It leaves out those of Supabase's own functions.
func UnmappedSettings(db *survey.Database, tables []*survey.Table, config sqlrole.Config) (names []string) {
	r := newReach(db)
	for _, t := range tables {
		for _, p := range t.Policies {
			r.follow(p.Using, scope{})
			r.follow(p.Check, scope{})
		}
	}
	config = config.WithDefaults()
	for _, s := range r.settings {
		ofSupabase := s.schema == "auth" && isSingleClaim(s.name)
		if strings.Contains(s.name, ".") && !ofSupabase && config.Source(s.name) == nil && !r.sets(s.name) {
			names = append(names, s.name)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

// sets reports whether a function gives a setting its value, as one does that caches a tenant. A
// claim must not be mapped to such a setting, because it would replace what the function looks up.
func (r *reach) sets(setting string) bool {
	for _, s := range r.texts {
		for i := range s.text {
			if nameAt(s.text, i) == "set_config" && settingName(s.text, i+2) == setting {
				return true
			}
		}
	}
	return false
}
