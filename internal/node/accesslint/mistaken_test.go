package accesslint_test

import (
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/node/accesslint"
	"github.com/tidewire/tidewire/internal/node/declared"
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
		found := accesslint.Mistaken(declared.All{
			Rules: []declared.Rule{
				{Name: "isOpen", Args: []string{"a"}, Where: "same($a, 'open')"},
				{Name: "same", Args: []string{"b", "a"}, Where: "$b = $a"},
				{Name: "endless", Args: []string{"a"}, Where: "endless($a)"},
			},
			Entities: []declared.Entity{{Name: "e", Visible: c.visible}},
			Mutations: []declared.Mutation{
				{Name: "sets", Entity: "e", Update: values},
				{Name: "hides", Entity: "e", Update: values, MayHide: []string{"x"}},
				{Name: "adds", Steps: []declared.Step{{Entity: "e", Increment: values}, {Entity: "e", Decrement: values}}},
			},
		})
		if len(found) > 1 || (len(found) == 1) != c.forbidden {
			t.Errorf("%s with %v: %v, want a warning: %t", c.visible, c.value, found, c.forbidden)
		}
	}
}

func TestExpressionThatIsStoredAsText(t *testing.T) {
	for value, fix := range map[string]string{
		"now()":             "write $now",
		"CURRENT_TIMESTAMP": "write $now",
		"datetime('now')":   "write $now",
		"gen_random_uuid()": "write $new.uuid",
		"actor.id":          "write $actor.id",
		"new.uuid":          "write $new.uuid",
		"random()":          "use sql",
		"$now":              "",
		"$actor.id":         "",
		"now":               "",
		"item(s)":           "",
		"new.txt":           "",
	} {
		values := map[string]any{"x": value}
		for _, m := range []declared.Mutation{
			{Entity: "e", Insert: values},
			{Entity: "e", Update: values},
			{Entity: "e", Upsert: values},
			{Steps: []declared.Step{{Entity: "e", Update: values}}},
		} {
			found := accesslint.Mistaken(declared.All{Mutations: []declared.Mutation{m}})
			switch {
			case fix == "" && len(found) > 0:
				t.Errorf("%s: got %v, want no finding", value, found)
			case fix != "" && (len(found) != 1 || !strings.Contains(found[0].Fix, fix)):
				t.Errorf("%s: got %v, want one finding with %q", value, found, fix)
			}
		}
	}
}
