package accesslint_test

import (
	"slices"
	"testing"

	"github.com/tidewire/tidewire/internal/node/accesslint"
	"github.com/tidewire/tidewire/internal/node/declared"
)

func TestSubqueryThatSkipsTheRuleOfAnEntity(t *testing.T) {
	const skips, hint = accesslint.CodeUnfiltered, accesslint.CodeIgnoresActor
	for rule, want := range map[string]string{
		"card_id IN (SELECT id FROM cards)":                                   skips,
		"card_id IN (SELECT id FROM cards WHERE deleted_at IS NULL)":          skips,
		"EXISTS (SELECT 1 FROM Cards c WHERE c.id = card_id)":                 skips,
		"shown AND (author = $actor.id OR card_id IN (SELECT id FROM cards))": skips,
		"hasCard(card_id)":                                                     skips,
		"post_id IN (SELECT id FROM posts)":                                    skips,
		"card_id IN VISIBLE card":                                              "",
		"card_id IN (SELECT id FROM VISIBLE card)":                             "",
		"card_id IN (SELECT id FROM cards WHERE owner = $actor.id)":            "",
		"author = $actor.id AND card_id IN (SELECT id FROM cards WHERE ready)": "",
		"post_id IN (SELECT id FROM posts WHERE published)":                    hint,
		"card_id NOT IN (SELECT id FROM cards WHERE archived)":                 hint,
		"NOT hasCard(card_id)":                                                 hint,
		"topic_id IN (SELECT id FROM topics)":                                  hint + " " + skips,
		"topic_id IN (SELECT id FROM VISIBLE topic)":                           hint,
		"author = $actor.id AND language IN (SELECT code FROM languages)":      "",
		"language IN (SELECT code FROM languages WHERE active)":                hint,
	} {
		cfg := commentsWith(t, `visible: "`+rule+`"`, "queries: [{name: q, AUTH, entity: comment}]")
		cfg.Rules = append(cfg.Rules, declared.Rule{Name: "hasCard", Args: []string{"c"}, Where: "$c IN (SELECT id FROM cards)"})
		cfg.Entities = append(cfg.Entities, declared.Entity{Name: "post", From: "posts", Visible: "published OR author = $actor.id"})
		if got := slices.Concat(accesslint.IgnoresActor(cfg), accesslint.Unfiltered(cfg)); codesOf(got) != want {
			t.Errorf("%s: got %v, want %q", rule, got, want)
		}
	}
}
