package accesslint_test

import (
	"testing"

	"github.com/tidewire/tidewire/cmd/tidewire/internal/accesslint"
	"github.com/tidewire/tidewire/cmd/tidewire/internal/config"
	"github.com/tidewire/tidewire/live/row"
)

func TestDenyListsOverText(t *testing.T) {
	cfg, schema := schemaOf(map[string]string{"bans": "id email kind room", "rooms": "id"})
	schema.Table("bans").Columns[1].Type.Kind = row.Text
	schema.Table("bans").Columns[2].Type.Kind = row.Text
	cfg.Rules = []config.Rule{{Name: "listed", Where: "EXISTS (SELECT 1 FROM bans WHERE email = $actor.email)"}}
	for rule, want := range map[string]int{
		"$actor.email NOT IN (SELECT email FROM bans)":                                1,
		"NOT EXISTS (SELECT 1 FROM bans WHERE $actor.email = email)":                  1,
		"id NOT IN (SELECT room FROM bans WHERE email = $actor.email AND kind = 'a')": 1,
		"NOT listed() AND $actor.email NOT IN (SELECT email FROM bans)":               1,
		"NOT listed()": 1,
		"listed()":     0,
		"$actor.email IN (SELECT email FROM bans)":                                 0,
		"$actor.id NOT IN (SELECT id FROM bans)":                                   0,
		"lower($actor.email) NOT IN (SELECT lower(email) FROM bans)":               0,
		"NOT EXISTS (SELECT 1 FROM bans WHERE lower(email) = lower($actor.email))": 0,
	} {
		cfg.Queries = []config.Query{{Name: "rooms", Entity: "rooms", Visible: rule}}
		if got := accesslint.TextDenyLists(cfg, schema.Table); len(got) != want {
			t.Errorf("%s: got %v, want %d warnings", rule, got, want)
		}
		cfg.Queries = []config.Query{{Name: "rooms", Entity: "rooms", Where: rule}}
		if got := accesslint.TextDenyLists(cfg, schema.Table); got != nil {
			t.Errorf("%s is no access rule, and got %v", rule, got)
		}
	}
}
