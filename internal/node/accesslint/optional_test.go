package accesslint_test

import (
	"fmt"
	"testing"

	"github.com/tidewire/tidewire/internal/node/accesslint"
)

func TestOptionalInputThatEmptiesTheResult(t *testing.T) {
	const query = `queries: [{name: q, AUTH, entity: card, where: "%s",
  input: [{name: p, optional: true}]}]`
	for where, want := range map[string]bool{
		"parent_id = $p":                                true,
		"shown AND $p = parent_id":                      true,
		"parent_id IS NOT DISTINCT FROM $p":             false,
		"$p IS NULL OR parent_id = $p":                  false,
		"parent_id = $p OR pinned":                      false,
		"parent_id = coalesce($p, 0)":                   false,
		"parent_id = $required AND contains(title, $p)": false,
	} {
		cfg := commentsWith(t, "", fmt.Sprintf(query, where))
		if got := accesslint.OptionalEquals(cfg); (got != nil) != want {
			t.Errorf("%s: got %v, want a finding: %t", where, got, want)
		}
	}
}
