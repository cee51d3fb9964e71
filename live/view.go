package live

import (
	"bytes"
	"slices"
	"sync/atomic"

	"github.com/tidewire/tidewire/live/internal/gate"
	"github.com/tidewire/tidewire/live/internal/nest"
	"github.com/tidewire/tidewire/live/query"
	"github.com/tidewire/tidewire/live/row"
)

// A shared entry reads some includes without their access rules. Its versions then carry the groups
// of each row, and each viewer filters them by its actor's checks. Usually nothing is hidden, and
// the viewer shows the shared window and relays its frames. Otherwise it shows a copy in which the
// rows with hidden parts are rendered again, and makes its own frames.

// checkedRows are the shown rows of a version, with the groups that checks decide about. They are
// immutable.
type checkedRows struct {
	q    *query.Query // whose includes the groups are of
	rows []*checkedRow
	// fresh are the rows that the previous version did not have, in this state.
	fresh []*checkedRow
}

type checkedRow struct {
	img     *image
	related nest.Related
	// reduced is the row as the last viewer saw it that may not see all of it. Others mostly lack
	// the same, and then share this image.
	reduced atomic.Pointer[image]
}

// checkedRowsOf returns the rows of a window that owns its tree. It reuses those of the previous
// version that are unchanged. previous may be nil.
func checkedRowsOf(w *window, previous *checkedRows) *checkedRows {
	known := map[row.Value]*checkedRow{}
	if previous != nil {
		known = make(map[row.Value]*checkedRow, len(previous.rows))
		for _, r := range previous.rows {
			known[r.img.key] = r
		}
	}
	next := &checkedRows{q: w.q, rows: make([]*checkedRow, w.shown())}
	for i, s := range w.slots[:w.shown()] {
		r := known[s.img.key]
		if r == nil || r.img != s.img || !w.tree.Has(r.img.row, r.related) {
			r = &checkedRow{img: s.img, related: w.tree.Related(s.img.row)}
			next.fresh = append(next.fresh, r)
		}
		next.rows[i] = r
	}
	return next
}

// view is one version of a shared result as an actor may see it.
type view struct {
	of     *sharedVersion
	checks gate.Checks
	win    *window
	// reduced has the rows of which the checks hide something. Without any, win is the version's.
	reduced map[*checkedRow]*image
	// lacking means that memory could not decide all rows, so the window may show too little.
	lacking bool
}

// newView applies checks to a version.
func newView(version *sharedVersion, checks gate.Checks) view {
	v := view{of: version, checks: checks, win: version.win}
	if checks.Any() {
		v.decide(version.checked.rows)
		v.compose()
	}
	return v
}

// next applies the view's checks to a later version. If that follows directly, it decides only the
// rows that have changed.
func (v view) next(version *sharedVersion) view {
	if !v.checks.Any() || !version.follows(v.of) {
		return newView(version, v.checks)
	}
	next := view{of: version, checks: v.checks, win: version.win}
	if len(v.reduced) > 0 {
		for _, r := range version.checked.rows {
			if img := v.reduced[r]; img != nil {
				next.reduce(r, img)
			}
		}
	}
	next.decide(version.checked.fresh)
	next.compose()
	return next
}

// whole reports whether the view shows all that its version has.
func (v *view) whole() bool { return len(v.reduced) == 0 }

func (v *view) decide(rows []*checkedRow) {
	q := v.of.checked.q
	for _, r := range rows {
		related, filtered := r.related.Filter(q, v.checks)
		if filtered == nest.Whole {
			continue
		}
		v.lacking = v.lacking || filtered == nest.Lacking
		json := related.Render(q, r.img.row, v.of.maxBytes)
		img := r.reduced.Load()
		if img == nil || !bytes.Equal(img.json, json) {
			img = imageOf(r.img.row, r.img.key, nil)
			img.json = json
			r.reduced.Store(img)
		}
		// Spare rows may be larger than those that they replace, and the JSON is cut at the limit.
		v.lacking = v.lacking || len(json) > v.of.maxBytes
		v.reduce(r, img)
	}
}

func (v *view) reduce(r *checkedRow, img *image) {
	if v.reduced == nil {
		v.reduced = map[*checkedRow]*image{}
	}
	v.reduced[r] = img
}

// compose makes the view's window from the version's and the reduced rows.
func (v *view) compose() {
	if v.whole() {
		return
	}
	w := *v.of.win
	w.slots = slices.Clone(w.slots)
	for i, r := range v.of.checked.rows {
		if img := v.reduced[r]; img != nil {
			w.sum += img.checksum() - r.img.checksum()
			w.slots[i].img = img
		}
	}
	v.win = &w
}
