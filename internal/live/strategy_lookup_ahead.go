package live

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/live/window"
)

// A [lookup] combines rows of its snapshot with a window that follows the feed. That is one state
// of the database only if the snapshot has no further transaction that affects the rows which were
// read. For example, a task is inserted, and then the actor joins its project. A lookup that sees
// both finds the new task, but not the project's other tasks.
//
// So its result waits until the feed has passed the snapshot ([lead]). The further transactions are
// then in the entry's queue, and if one has overtaken the lookup, the whole result is read instead.

// noteSnapshot makes the result wait for the feed to pass the snapshot of the lookup.
func (l *lookup) noteSnapshot(fence feed.Fence) {
	l.rd.res.lead = lead{snapshot: fence, lookup: l}
}

// isOvertaken reports whether the result must not be shown. The entry's worker calls it.
func (l *lookup) isOvertaken() bool {
	en, res, w := l.rd.en, l.rd.res, l.rd.evaluation.win
	en.mu.Lock()
	// In these states the queue has been emptied, and no result is needed before a whole read.
	if en.read.intake == dropping || en.read.phase == readVoid || en.dead.Load() {
		en.mu.Unlock()
		return true
	}
	later := slices.Clone(en.jobs[len(l.rd.evaluation.jobs):])
	en.mu.Unlock()

	// Most actors cannot see a given row, and must not read all of theirs whenever it changes twice
	// in quick succession. If nothing shows before the next lookup, that one finds the right state.
	shows := !slices.EqualFunc(w.Slots, res.images, func(s window.Slot, img *window.Image) bool { return s.Image == img })
	affected := false
	for _, j := range later {
		if !j.coveredBy(res.lead.snapshot) {
			continue
		}
		for _, h := range append([]hit{j.hit}, j.more...) {
			affected = affected || l.mayBeAffected(h, j.tx)
			shows = shows || h.img != nil && w.Get(h.img.Key) != nil
		}
	}
	return affected && shows
}

// mayBeAffected reports whether the lookup might have found other rows before a transaction.
func (l *lookup) mayBeAffected(h hit, tx *feed.Tx) bool {
	switch {
	case h.kind == hitRelated:
		tree := l.rd.res.tree
		return h.tied.Concern(tree) || tree.Concerns(tx)
	case l.tied != nil: // No hit tells of a tied row that was deleted before the search.
		return true
	case h.mayAdd(), h.kind == hitGone:
		_, changedBefore := l.changed[h.img.Key]
		return changedBefore
	}
	return true
}
