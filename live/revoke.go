package live

import (
	"time"

	"github.com/tidewire/tidewire/live/internal/depend"
	"github.com/tidewire/tidewire/live/internal/nest"
	"github.com/tidewire/tidewire/live/query"
	"github.com/tidewire/tidewire/live/row"
)

// revokeAfter is how long revoked rows wait for the read that would remove them.
const revokeAfter = 150 * time.Millisecond

func (en *Entry) revokeSoonLocked() {
	d := en.inner
	if d.timer != nil {
		return
	}
	tracker := d.tracker
	d.timer = time.AfterFunc(revokeAfter, func() {
		en.e.dependents.mu.Lock()
		defer en.e.dependents.mu.Unlock()
		en.mu.Lock()
		defer en.mu.Unlock()
		if d.tracker == tracker && tracker != nil { // otherwise a read has arrived
			d.timer, d.revoke, d.revoked = nil, tracker.AllSets(), true
			en.e.workers.scheduleLocked(en)
		}
	})
}

// revoker returns a function that gives what is left of a row after the revocations that are known
// without a read. That is nil if the row has left.
func (d *innerState) revoker(w *window, sets []*query.Sets) func(*image) *image {
	if w.q.Definition.Derived() {
		revocation := sets[0].RevokedSince(w.sets)
		return func(img *image) *image {
			switch instead, revoked := revocation.Result(img.row); {
			case !revoked:
				return img
			case instead != nil:
				return newImage(w.q, instead)
			}
			return nil
		}
	}
	revocation := sets[0].RevokedSince(w.sets)
	latest := func(level int, key row.Value, r row.Row) row.Row {
		q := sets[level].Query()
		now, changed := d.missed[rowID{uint8(level), key}]
		now = depend.Filled(q, now, r)
		if changed && now.Complete(q.Filter) {
			return now
		}
		return r
	}
	if w.tree != nil {
		w.tree.Revoke(sets[1:], func(index int, key row.Value, r row.Row) row.Row { return latest(index+1, key, r) })
	}
	return func(img *image) *image {
		if nest.Denied(revocation, sets[0], img.row, latest(0, img.key, img.row)) {
			return nil
		}
		if w.tree != nil && w.tree.Changed(img.row) {
			img, _ = nestedImage(w.tree, img)
		}
		return img
	}
}

// withoutRevokedLocked returns a window without what the entry's pending sets no longer allow, or w
// if there is no difference. Only the entry's worker calls it.
func (en *Entry) withoutRevokedLocked(w *window) *window {
	d := en.inner
	sets := d.revoke
	if d.revoke = nil; w == nil || sets == nil || w.q != sets[0].Query() || w.q != en.plan.q {
		return w
	}
	allowed, changed := d.revoker(w, sets), false
	if w.tree != nil {
		defer w.tree.Settle()
	}
	images := make([]*image, 0, len(w.slots))
	for _, s := range w.slots {
		img := allowed(s.img)
		if changed = changed || img != s.img; img != nil {
			images = append(images, img)
		}
	}
	if !changed {
		return w
	}
	next := newOwnedWindow(en, w.q, images, w.complete, w.boundary)
	next.sets, next.tree = w.sets, w.tree
	return next
}

// publishRevoked shows a window without revoked rows, ahead of the read that the entry waits for.
func (en *Entry) publishRevoked(next *window) {
	en.logMu.Lock()
	f, ok := en.patchLocked(en.replaceWindowLocked(next).succeed(next))
	en.logMu.Unlock()
	if ok {
		en.publish(f)
	}
	en.hurry() // the window may show too little until the read
}
