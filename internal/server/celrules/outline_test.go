package celrules

import (
	"strings"
	"testing"
)

func TestOutline(t *testing.T) {
	for policy, want := range map[string]string{
		`row.owner == actor.id || false`:         `( ? ? owner row $actor.id OR false )`,
		`!(row["a"] && actor.claims.?role == 1)`: `? ( ? row "a" AND ? $actor.claims.role 1 )`,
		`'it\'s || actor.id'`:                    `"it's || actor.id"`,
		``:                                       ``,
	} {
		if got := strings.Join(Outline(policy), " "); got != want {
			t.Errorf("Outline(%q) = %s, want %s", policy, got, want)
		}
	}
}
