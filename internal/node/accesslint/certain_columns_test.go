package accesslint_test

import (
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/node/accesslint"
	"github.com/tidewire/tidewire/internal/node/declared"
)

func TestAColumnIsCertainOnlyIfSomeInputSelectsEachRow(t *testing.T) {
	table := &row.Table{Key: []int{0}, Columns: []row.Column{
		{Name: "id"}, {Name: "board", NotNull: true}, {Name: "lane"}, {Name: "tags", NotNull: true}, {Name: "token", NotNull: true},
	}}
	for where, want := range map[string]bool{
		"id = $id": true,
		"board IN $boards AND id BETWEEN $a AND $b": true,
		"board = $b AND ($l IS NULL OR lane = $l)":  true,
		"search('english', lane, token, $text)":     true,
		"lower(board) = lower($b)":                  true,
		"board = lower($b)":                         false,
		"lane = $lane":                              false,
		"token = $token":                            false,
		"$tag = ANY (tags)":                         false,
		"board <= $most AND $most < 3":              false,
		"board BETWEEN $least AND 3":                false,
		"$a BETWEEN id AND board":                   false,
	} {
		cfg := declared.All{
			Entities: []declared.Entity{{Name: "card", From: "cards", Hide: []string{"token"}}},
			Queries:  []declared.Query{{Name: "cards", Entity: "card", Guard: "public", Where: where}},
		}
		if got := accesslint.AlwaysReturned(cfg, declared.Mutation{}, "card", "tags", table); got != want {
			t.Errorf("%s: got %v, want %v", where, got, want)
		}
	}
}

func TestOpenRuleLeavesAColumnCertain(t *testing.T) {
	for rule, want := range map[string]bool{"TRUE": true, "owner = $actor.id": false} {
		cfg := declared.All{
			Entities: []declared.Entity{{Name: "card", From: "cards", Visible: rule}},
			Queries:  []declared.Query{{Name: "cards", Entity: "card", Guard: "public"}},
		}
		var m declared.Mutation
		if got := accesslint.AlwaysReturnedBySQL(cfg, m, "cards", "tags", nil); got != want {
			t.Errorf("%s on the entity: got %v, want %v", rule, got, want)
		}
		cfg.Entities[0].Visible, cfg.Queries[0].Visible = "", rule
		if got := accesslint.AlwaysReturned(cfg, m, "card", "tags", nil); got != want {
			t.Errorf("%s on the query: got %v, want %v", rule, got, want)
		}
	}
}
