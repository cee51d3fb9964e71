package live

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

// This file has what a worker does for a list whose own rule has proofs. Its [chooser] only says
// which rows may concern it, so the list decides each by the proofs of the job's version.

// selection is what the proofs say about the touches of a job.
type selection struct {
	revokes   bool // a held row leaves because of its proofs
	undecided bool // only the database can decide a row
	overflow  bool // a proof has more rows than are kept
}

// choose turns the touches of hidden rows into removals. The job's groups are staged.
func (w *window) choose(touches []touch) (s selection) {
	for i, t := range touches {
		if !w.enters(t) {
			continue
		}
		held := w.get(t.key)
		if held != nil && !w.q.Filter.Differs(held.row, t.img.row) && !w.tree.ProofChanged(held.row) {
			continue
		}
		verdict, overflow := w.tree.Match(w.sets, t.img.row)
		if verdict == query.False {
			touches[i].img = nil
			s.revokes = s.revokes || held != nil
			continue
		}
		s.undecided = s.undecided || verdict == query.Unknown
		s.overflow = s.overflow || overflow
	}
	return s
}

// enters reports whether a touch puts a row into the known part of the result.
func (w *window) enters(t touch) bool { return t.img != nil && w.knows(t.img.row) }

// awaitsRouting reports whether the job must wait for rows of earlier commits.
func (j *job) awaitsRouting() bool {
	unrouted := func(h hit) bool { return h.kind == hitUnrouted }
	return unrouted(j.hit) || slices.ContainsFunc(j.more, unrouted)
}

// noteRouted is called when the jobs behind this one have all the rows that it waits for.
func (j *job) noteRouted() {
	if j.hit.kind == hitUnrouted {
		j.hit = hit{kind: hitRouted}
	}
	j.more = slices.DeleteFunc(j.more, func(h hit) bool { return h.kind == hitUnrouted })
}

// floorAfter returns the row at which a window has to end after a job, because a probe has stopped
// there. It is nil if the window stays as long as it is. ok is false if too few rows would be left.
func (w *window) floorAfter(j job, touches []touch) (floor row.Row, ok bool) {
	for _, h := range append([]hit{j.hit}, j.more...) {
		switch {
		case h.kind != hitCut || !w.knows(h.refill.after):
		case w.limit == 0 || w.q.Order == nil:
			return nil, false
		case floor == nil || w.q.Order.Compare(h.refill.after, floor) < 0:
			floor = h.refill.after
		}
	}
	if floor == nil {
		return nil, true
	}
	stays := func(img *image) bool { return img != nil && w.q.Order.Compare(img.row, floor) <= 0 }
	left, found := w.search(floor)
	if found {
		left++
	}
	for _, t := range touches {
		if stays(w.get(t.key)) {
			left--
		}
		if stays(t.img) {
			left++
		}
	}
	return floor, left >= w.limit
}

// endAt makes a row the window's boundary, and appends the removals of the rows behind it.
func (w *window) endAt(floor row.Row, touches []touch) []touch {
	w.complete = false
	w.boundary = floor
	own := touches
	for _, s := range w.slots {
		if !w.knows(s.img.row) && !slices.ContainsFunc(own, func(t touch) bool { return t.key == s.img.key }) {
			touches = append(touches, touch{key: s.img.key})
		}
	}
	return touches
}
