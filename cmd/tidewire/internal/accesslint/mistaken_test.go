package accesslint_test

import (
	"testing"

	"github.com/tidewire/tidewire/cmd/tidewire/internal/accesslint"
	"github.com/tidewire/tidewire/cmd/tidewire/internal/config"
)

func TestWriteThatItsOwnRuleAlwaysForbids(t *testing.T) {
	for _, c := range []struct {
		visible   string
		value     any
		forbidden bool
	}{
		{"a = $actor.id AND x IS NULL", "$now", true},
		{"a = $actor.id OR x IS NULL", "$now", false},
		{"x IS NULL", "$input", false},
		{"x IS NULL", nil, false},
		{"x = $actor.id", nil, true},
		{"NOT x", true, true},
		{"NOT (x OR y)", 0, false},
		{"x IS NOT TRUE", nil, false},
		{"x IS NOT TRUE", true, true},
		{"x <> 'gone'", "gone", true},
		{"x IN ('open', 'done')", "gone", true},
		{"x IN ('open', y)", "gone", false},
		{"x = 'Open'", "open", false},
		{"x > 5", 1, true},
		{"isOpen(x)", "gone", true},
		{"isOpen(x)", "open", false},
		{"NOT isOpen(x)", "open", true},
		{"isOpen(y)", "gone", false},
		{"endless(x)", 1, false},
		{"x <= $now", "$now", false},
	} {
		values := map[string]any{"x": c.value}
		found := accesslint.Mistaken(config.Config{
			Rules: []config.Rule{
				{Name: "isOpen", Args: []string{"a"}, Where: "same($a, 'open')"},
				{Name: "same", Args: []string{"b", "a"}, Where: "$b = $a"},
				{Name: "endless", Args: []string{"a"}, Where: "endless($a)"},
			},
			Entities: []config.Entity{{Name: "e", Visible: c.visible}},
			Mutations: []config.Mutation{
				{Name: "sets", Entity: "e", Update: values},
				{Name: "hides", Entity: "e", Update: values, MayHide: []string{"x"}},
				{Name: "adds", Steps: []config.Step{{Entity: "e", Increment: values}, {Entity: "e", Decrement: values}}},
			},
		})
		if len(found) > 1 || (len(found) == 1) != c.forbidden {
			t.Errorf("%s with %v: %v, want a warning: %t", c.visible, c.value, found, c.forbidden)
		}
	}
}

func TestRuleThatReadsItsOwnTableNeedsStrict(t *testing.T) {
	role := map[string]any{"role": "$role"}
	for _, c := range []struct {
		rule  string
		write config.Mutation
		races bool
	}{
		{"owns(org)", config.Mutation{Delete: true}, true},
		{"owns(org)", config.Mutation{Update: role}, true},
		{"owns(org)", config.Mutation{Update: map[string]any{"nick": "$nick"}}, false},
		{"owns(org)", config.Mutation{Insert: role}, false},
		{"NOT owns(org)", config.Mutation{Insert: role}, true},
		{"(SELECT count(*) FROM members m WHERE m.org = members.org) < 3", config.Mutation{Insert: role}, true},
		{"org IN (SELECT id FROM orgs)", config.Mutation{Delete: true}, false},
	} {
		c.write.Entity = "member"
		for _, strict := range []bool{false, true} {
			found := accesslint.Racing(config.Config{
				Rules:     []config.Rule{{Name: "owns", Args: []string{"o"}, Where: "$o IN (SELECT org FROM members WHERE role = 'owner')"}},
				Entities:  []config.Entity{{Name: "member", From: "members", Write: c.rule, Strict: strict}},
				Mutations: []config.Mutation{c.write},
			})
			if (len(found) == 1) != (c.races && !strict) {
				t.Errorf("%+v with strict %t: %v", c, strict, found)
			}
		}
	}
}
