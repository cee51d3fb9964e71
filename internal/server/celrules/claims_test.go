package celrules_test

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/tidewire/tidewire/internal/base/claims"
	"github.com/tidewire/tidewire/internal/server/celrules"
)

func TestClaimsRead(t *testing.T) {
	t.Parallel()
	for text, want := range map[string][]string{
		`row.public`: {},
		`has(actor.claims.a) && actor.claims["b/c"].d == actor.claims.?e.value()`: {"a", "b/c", "e"},
		`actor.claims[row.name]`:        nil,
		`"a" in actor.claims`:           nil,
		`[actor].all(a, a.claims.x)`:    nil,
		`actor.claims.exists(k, k > 1)`: nil,
	} {
		if d := cmp.Diff(want, celrules.ClaimsRead(text)); d != "" {
			t.Errorf("%s: %s", text, d)
		}
	}
}

func TestGuardClaims(t *testing.T) {
	env, err := celrules.GuardEnv()
	if err != nil {
		t.Fatal(err)
	}
	orgID := claims.Key([]string{"o", "id"})
	for guard, want := range map[string][]string{
		`authenticated`: {},
		`actor.id != "actor" // actor.claims.role`:      {},
		`actor.claims.role == "admin"`:                  {"role"},
		`actor.claims["a.b"] == 1`:                      {"a.b"},
		`actor.claims.?o.id.orValue("") != ""`:          {orgID},
		`has(actor.claims.o) && has(actor.claims.o.id)`: {"o", orgID},
		`actor.claims.o[actor.claims.key].id == 1`:      {"o", "key"},
		`actor.claims.orgs[0].id == 1`:                  {"orgs"},
		`actor.claims.orgs.exists(o, o.id == 1)`:        {"orgs"},
		`actor.claims.exists(name, name == "x")`:        {claims.All},
		`[actor].exists(a, a.claims.role == "admin")`:   {claims.All},
	} {
		if got := celrules.GuardClaims(env, guard); got == nil || !slices.Equal(got, want) {
			t.Errorf("GuardClaims(%q) = %q, want %q", guard, got, want)
		}
	}
}
