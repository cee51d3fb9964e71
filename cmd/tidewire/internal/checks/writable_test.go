package checks

import (
	"slices"
	"testing"

	"github.com/tidewire/tidewire/cmd/tidewire/internal/config"
)

func TestWritableEntitiesAreFoundInAnySpelling(t *testing.T) {
	t.Parallel()
	rules := []config.Rule{{Name: "edits", Where: "$id IN WRITABLE doc OR edits($id)"}}
	for _, condition := range []string{
		"id IN WRITABLE doc AND id IN VISIBLE note",
		`(id) in writable "doc"`,
		"edits(id)",
		"EDITS(id) IS TRUE",
		"EXISTS (SELECT FROM a JOIN b ON edits(b.id))",
	} {
		if got := writableEntities(rules, condition); !slices.Equal(got, []string{"doc"}) {
			t.Errorf("writableEntities(%s) = %q, want doc", condition, got)
		}
	}
}
