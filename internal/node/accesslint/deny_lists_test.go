package accesslint_test

import (
	"testing"

	"github.com/tidewire/tidewire/internal/node/accesslint"
	"github.com/tidewire/tidewire/internal/node/declared"
)

func configWithBans() declared.All {
	const banned = "SELECT room FROM bans WHERE who = $actor.id"
	return declared.All{
		Entities: []declared.Entity{
			{Name: "ban", From: "bans", Visible: "$actor.role = 'admin'"},
			{Name: "embargo", From: "app.embargoes", RowSecurity: true},
			{Name: "closure", From: "closures", Visible: "TRUE", Write: "FALSE"},
		},
		Sets: []declared.Set{
			{Name: "banned", SQL: banned},
			{Name: "whole", SQL: banned, Unfiltered: true},
			{Name: "chosen", SQL: banned, Entities: []string{"ban"}},
			{Name: "embargoed", SQL: "SELECT room FROM app.embargoes"},
			{Name: "closed", SQL: "SELECT room FROM closures JOIN reasons USING (reason)"},
			{Name: "admitted", SQL: "SELECT room FROM seats WHERE room NOT IN (" + banned + ")"},
		},
		Rules: []declared.Rule{
			{Name: "is_banned", Args: []string{"room"}, Where: "$room IN SET banned"},
			{Name: "is_welcome", Args: []string{"room"}, Where: "NOT is_banned($room)"},
			{Name: "endless", Args: []string{"room"}, Where: "endless($room) OR NOT endless($room)"},
		},
	}
}

func TestDenyListMustSayWhetherHiddenRowsCount(t *testing.T) {
	for rule, want := range map[string]int{
		"id NOT IN SET banned":                               1,
		"NOT (closed OR id IN SET banned)":                   1,
		"id NOT IN SET banned AND parent NOT IN SET banned":  1,
		"id NOT IN SET banned AND id NOT IN SET embargoed":   2,
		"NOT EXISTS (SELECT 1 FROM t WHERE a IN SET banned)": 1,
		"NOT is_banned(id)":                                  1,
		"is_welcome(id)":                                     1,
		"id IN SET admitted":                                 1,
		"id IN SET banned":                                   0,
		"is_banned(id)":                                      0,
		"NOT is_welcome(id)":                                 0,
		"id NOT IN SET admitted":                             0,
		"id NOT IN SET whole":                                0,
		"id NOT IN SET chosen":                               0,
		"id NOT IN SET closed":                               0,
		"id NOT IN SET undeclared OR endless(id)":            0,
	} {
		cfg := configWithBans()
		cfg.Entities = append(cfg.Entities, declared.Entity{Name: "room", From: "rooms", Visible: rule})
		if got := accesslint.FilteredDenyLists(cfg); len(got) != want {
			t.Errorf("%s: the warnings are %v, want %d", rule, got, want)
		}
	}
}

func TestDenyListsAreFoundInEveryAccessRule(t *testing.T) {
	const rule = "id NOT IN SET banned"
	for name, c := range map[string]struct {
		declared.All
		want int
	}{
		"write rule": {declared.All{Entities: []declared.Entity{{Delete: rule}}}, 1},
		"query":      {declared.All{Queries: []declared.Query{{Visible: rule}}}, 1},
		"require":    {declared.All{Mutations: []declared.Mutation{{Require: "$" + rule}}}, 1},
		"row guard":  {declared.All{RowGuards: []declared.GuardedPattern{{Row: declared.RowGuard{Entity: "room", Write: rule}}}}, 1},
		"filter":     {declared.All{Queries: []declared.Query{{Where: rule}}}, 0},
	} {
		base := configWithBans()
		c.Entities = append(c.Entities, base.Entities...)
		c.Sets = base.Sets
		if got := accesslint.FilteredDenyLists(c.All); len(got) != c.want {
			t.Errorf("%s: the warnings are %v, want %d", name, got, c.want)
		}
	}
}
