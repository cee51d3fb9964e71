package live

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/window"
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
func (w *entryWindow) choose(touches []window.Touch) (s selection) {
	for i, t := range touches {
		if !w.enters(t) {
			continue
		}
		held := w.Get(t.Key)
		if held != nil && !w.Query.Filter.Differs(held.Row, t.Image.Row) && !w.tree.ProofChanged(held.Row) {
			continue
		}
		verdict, overflow := w.tree.Match(w.sets, t.Image.Row)
		if verdict == query.False {
			touches[i].Image = nil
			s.revokes = s.revokes || held != nil
			continue
		}
		s.undecided = s.undecided || verdict == query.Unknown
		s.overflow = s.overflow || overflow
	}
	return s
}

// enters reports whether a touch puts a row into the known part of the result.
func (w *entryWindow) enters(t window.Touch) bool { return t.Image != nil && w.Knows(t.Image.Row) }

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
func (w *entryWindow) floorAfter(j job, touches []window.Touch) (floor row.Row, ok bool) {
	for _, h := range append([]hit{j.hit}, j.more...) {
		switch {
		case h.kind != hitCut || !w.Knows(h.refill.after):
		case w.Limit == 0 || w.Query.Order == nil:
			return nil, false
		case floor == nil || w.Query.Order.Compare(h.refill.after, floor) < 0:
			floor = h.refill.after
		}
	}
	if floor == nil {
		return nil, true
	}
	stays := func(img *window.Image) bool {
		return img != nil && w.Query.Order.Compare(img.Row, floor) <= 0
	}
	left, found := w.Search(floor)
	if found {
		left++
	}
	for _, t := range touches {
		if stays(w.Get(t.Key)) {
			left--
		}
		if stays(t.Image) {
			left++
		}
	}
	return floor, left >= w.Limit
}

// endAt makes a row the window's boundary, and appends the removals of the rows behind it.
func (w *entryWindow) endAt(floor row.Row, touches []window.Touch) []window.Touch {
	w.Complete = false
	w.Boundary = floor
	own := touches
	for _, s := range w.Slots {
		if !w.Knows(s.Image.Row) && !slices.ContainsFunc(own, func(t window.Touch) bool { return t.Key == s.Image.Key }) {
			touches = append(touches, window.Touch{Key: s.Image.Key})
		}
	}
	return touches
}
