package celrules_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/tidewire/tidewire/cmd/tidewire/internal/celrules"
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
