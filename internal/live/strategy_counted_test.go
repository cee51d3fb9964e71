package live

import (
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/choice"
)

func TestOnlyAMovedRowOfATotalCanHaveAWitness(t *testing.T) {
	now := choice.Version{Row: row.Row{row.IntValue(1)}}
	edited := &choice.Delta{New: now, SameProofs: true}
	moved := &choice.Delta{New: now, SameProofs: true, MayRevoke: true}
	uncountable := &choice.Delta{SameProofs: true, MayRevoke: true}
	proofChanged := &choice.Delta{New: now, MayRevoke: true}
	for name, c := range map[string]struct {
		deltas []*choice.Delta
		scope  riskScope
		moved  int
	}{
		"an edit":                    {deltas: []*choice.Delta{edited}},
		"two moves":                  {deltas: []*choice.Delta{moved, edited, moved}, moved: 2},
		"a row that no total counts": {deltas: []*choice.Delta{moved, uncountable}, scope: anyRow},
		"a changed proof":            {deltas: []*choice.Delta{moved, proofChanged}, scope: anyRow},
	} {
		j := job{hit: hit{kind: hitCounted, rareHit: &rareHit{answer: &choice.Answer{Deltas: c.deltas}}}}
		if got := j.riskOfAnswers(&row.Table{}); got.scope != c.scope || len(got.moved) != c.moved {
			t.Errorf("%s: scope %d with %d moves, want %d with %d", name, got.scope, len(got.moved), c.scope, c.moved)
		}
	}
}
