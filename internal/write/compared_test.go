package write_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/tidewire/tidewire/internal/write"
	"github.com/tidewire/tidewire/wire"
)

func TestComparedListsOnlyInputs(t *testing.T) {
	d := write.Definition{Entity: "card", Update: map[string]any{
		"title": "$name", "at": "$now", "by": "$actor.id", "price": "$$5", "state": "open", "n": 1,
	}}
	if got := d.Compared(); got != nil {
		t.Errorf("without Conflict, Compared = %v, want nil", got)
	}
	d.Conflict = true
	want := &wire.ComparedWrite{Of: "card", Update: map[string]string{"title": "$name"}}
	if diff := cmp.Diff(want, d.Compared()); diff != "" {
		t.Errorf("Compared (-want +got):\n%s", diff)
	}
}
