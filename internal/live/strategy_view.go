package live

import (
	"bytes"
	"sync/atomic"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/nest"
	"github.com/tidewire/tidewire/internal/live/window"
	"github.com/tidewire/tidewire/internal/query"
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
	// present has the proofs that have changed while the entry waits for a read.
	present nest.Present
}

type checkedRow struct {
	img     *window.Image
	related nest.Related
	// reduced is the row as the last viewer saw it that may not see all of it. Others mostly lack
	// the same, and then share this image.
	reduced atomic.Pointer[window.Image]
}

// checkedRowsOf returns the rows of a window that owns its tree. It reuses those of the previous
// version that are unchanged. previous may be nil.
func checkedRowsOf(w *entryWindow, previous *checkedRows) *checkedRows {
	known := map[row.Value]*checkedRow{}
	if previous != nil {
		known = make(map[row.Value]*checkedRow, len(previous.rows))
		for _, r := range previous.rows {
			known[r.img.Key] = r
		}
	}
	next := &checkedRows{q: w.Query, rows: make([]*checkedRow, w.Shown()), present: w.tree.Rules.Present}
	for i, s := range w.Slots[:w.Shown()] {
		r := known[s.Image.Key]
		if r == nil || r.img != s.Image || !w.tree.Has(r.img.Row, r.related) {
			r = &checkedRow{img: s.Image, related: w.tree.Related(s.Image.Row)}
			next.fresh = append(next.fresh, r)
		}
		next.rows[i] = r
	}
	return next
}

// view is one version of a shared result as an actor may see it.
type view struct {
	of    *sharedVersion
	rules nest.Rules
	win   *entryWindow
	// reduced has the rows of which the checks hide something. Without any, win is the version's.
	reduced  map[*checkedRow]*window.Image
	filtered nest.Filtered
}

// lacking reports whether memory could not decide all rows, so the window may show too little. That
// is expected of a revocation ahead of a read.
func (v *view) lacking() bool { return v.filtered >= nest.Lacking && len(v.rules.Present) == 0 }

// newView applies rules to a version. Unless they have present proofs, they get the version's.
func newView(version *sharedVersion, rules nest.Rules) view {
	v := view{of: version, rules: rules, win: version.win}
	if rules.Any() {
		if rules.Present == nil {
			v.rules.Present = version.checked.present
		}
		v.decide(version.checked.rows)
		v.compose()
	}
	return v
}

// next applies the view's checks to a later version. If that follows directly, it decides only the
// rows that have changed.
func (v view) next(version *sharedVersion) view {
	if !v.rules.Any() || !version.follows(v.of) || len(v.rules.Present)+len(version.checked.present) > 0 {
		return newView(version, nest.Rules{Exact: v.rules.Exact})
	}
	next := view{of: version, rules: v.rules, win: version.win}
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

// hidesFrom reports whether the view may hide a part of a row that an earlier window showed.
func (v *view) hidesFrom(earlier *entryWindow) bool {
	for _, img := range v.reduced {
		if earlier.holdsOtherThan(img) {
			return true
		}
	}
	return false
}

func (v *view) decide(rows []*checkedRow) {
	q := v.of.checked.q
	for _, r := range rows {
		related, filtered := r.related.Filter(q, r.img.Row, &v.rules)
		if filtered == nest.Whole {
			continue
		}
		v.filtered = max(v.filtered, filtered)
		rendered := related.Render(q, r.img.Row, v.of.maxBytes)
		img := r.reduced.Load()
		if img == nil || !bytes.Equal(img.Object(), rendered.JSON) {
			img = r.img.WithIncludes(rendered)
			r.reduced.Store(img)
		}
		// Spare rows may be larger than those that they replace, and the JSON is cut at the limit.
		if len(rendered.JSON) > v.of.maxBytes {
			v.filtered = max(v.filtered, nest.Lacking)
		}
		v.reduce(r, img)
	}
}

func (v *view) reduce(r *checkedRow, img *window.Image) {
	if v.reduced == nil {
		v.reduced = map[*checkedRow]*window.Image{}
	}
	v.reduced[r] = img
}

// compose makes the view's window from the version's and the reduced rows.
func (v *view) compose() {
	if v.whole() {
		return
	}
	w := *v.of.win
	w.Window = w.Clone()
	for i, r := range v.of.checked.rows {
		if img := v.reduced[r]; img != nil {
			w.Substitute(i, img)
		}
	}
	v.win = &w
}
