package admin

import (
	"errors"
	"slices"
	"testing"

	"github.com/tidewire/tidewire/internal/base/rejection"
	"github.com/tidewire/tidewire/internal/node/access"
)

func TestOnlyBlamedClaimsThatAreNotOptionalAreMissing(t *testing.T) {
	t.Parallel()
	denied := errors.New("denied")
	operands := []rejection.Operand{
		{Name: "actor.claims.link", Missing: true},
		{Name: "actor.claims.org", Value: "null"},
		{Name: "actor.claims.plan", Value: `"free"`},
		{Name: "input.id", Missing: true},
	}
	for _, c := range []struct {
		name           string
		err            error
		optional, want []string
	}{
		{"a guard", &access.Decision{Err: denied, Operands: operands}, nil, []string{"link", "org"}},
		{"an optional claim", &access.Decision{Err: denied, Operands: operands}, []string{"link"}, []string{"org"}},
		{"a write", &rejection.Write{Err: denied, Operands: operands, Blamed: []string{"org", "plan"}}, nil, []string{"org"}},
		{"a write rule without claims", &rejection.Write{Err: denied, Operands: operands}, nil, nil},
	} {
		e := Event{}.failed(c.err)
		if got := e.missingClaims(c.optional); !slices.Equal(got, c.want) {
			t.Errorf("%s: missing = %v, want %v", c.name, got, c.want)
		}
	}
}
