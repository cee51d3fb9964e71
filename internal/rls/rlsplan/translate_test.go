package rlsplan

import (
	"testing"

	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

func TestTestsForNullAreFoundInAnySpelling(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		condition string
		want      bool
	}{
		{"$actor.org IS NULL", true},
		{"($actor.org) IS NULL", true},
		{"$actor.org::text IS NULL", true},
		{"NOT ($actor.org IS NOT NULL)", true},
		{"a <> ALL (SELECT a FROM t WHERE $actor.org IS NOT NULL)", true},
		{"org IS DISTINCT FROM ($actor.org)", true},
		{"$actor.banned IS NOT TRUE", true},
		{"coalesce(a, $actor.org, 'b') = org", true},
		{"coalesce(a, $actor.org) = org", false},
		{"a IS NOT NULL AND $actor.org IS NOT NULL", false},
		{"org IS NULL OR org = $actor.org", false},
	} {
		tree, err := syntax.ParseCondition(c.condition)
		if got := allowsForNull(tree); err != nil || got != c.want {
			t.Errorf("allowsForNull(%s) = %v, %v, want %v", c.condition, got, err, c.want)
		}
	}
}

func TestOnlyCallsOfRulesGetThePrefix(t *testing.T) {
	t.Parallel()
	got := prefixCalls("p_", "f(f) IS TRUE OR EXISTS (SELECT FROM f WHERE f(lower('f(')))", []query.Rule{{Name: "f"}})
	if want := "p_f(f) IS TRUE OR EXISTS (SELECT FROM f WHERE p_f(lower('f(')))"; got != want {
		t.Errorf("prefixCalls = %s, want %s", got, want)
	}
}
