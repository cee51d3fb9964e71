package accesslint_test

import (
	"fmt"
	"testing"

	"github.com/tidewire/tidewire/internal/node/accesslint"
)

func TestTablesThatNoConditionConnects(t *testing.T) {
	for subquery, want := range map[string]bool{
		"teams t, members m":                                                    true,
		"teams t, members m WHERE m.who = $actor.id":                            true,
		"teams t, members m WHERE who = $actor.id AND t.open":                   true,
		"teams t JOIN members m ON m.team = m.team":                             true,
		"teams t JOIN members m ON m.team = t.id, roles r WHERE r.name = 'x'":   true,
		"teams t WHERE t.owner = $actor.id":                                     false,
		"teams t, members m WHERE m.team = t.id":                                false,
		"teams t, members m WHERE team = t.id":                                  false,
		"teams t JOIN members m ON m.team = t.id JOIN roles r ON r.id = m.role": false,
		"teams t, members m WHERE t.owner = $actor.id AND m.who = $actor.id":    false,
		"teams t, members m WHERE t.id = comments.a AND m.id = comments.b":      false,
	} {
		keys := fmt.Sprintf(`visible: "team IN (SELECT t.id FROM %s)"`, subquery)
		if got := accesslint.Disconnected(commentsWith(t, keys, "")); (got != nil) != want {
			t.Errorf("%s: got %v, want a finding: %t", subquery, got, want)
		}
	}
}
