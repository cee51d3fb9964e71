package depend

import (
	"maps"
	"slices"

	"github.com/tidewire/tidewire/internal/live/verify"
)

// Verify adds the tracker's rows to a batch, under its owner.
func (t *Tracker) Verify(b *verify.Batch) {
	for _, w := range t.watchers {
		stored := w.Query.Table.Schema != ""
		if w.rows == nil || !stored || w.offer.lossy {
			b.Suspects = append(b.Suspects, t.Owner)
			return
		}
		for _, r := range w.rows {
			b.Granting(t.Owner, w.Query, r)
		}
		if w.Query.Negated {
			b.Exhaustive(t.Owner, w.bound, slices.Collect(maps.Values(w.rows)))
		}
	}
}
