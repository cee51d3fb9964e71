package live

import (
	"bytes"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/base/timing"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/nest"
	"github.com/tidewire/tidewire/internal/live/window"
	"github.com/tidewire/tidewire/internal/query"
)

// access is what memory knows of an actor's permissions at one moment, ahead of a read.
type access struct {
	sets     *query.Sets  // nil for a gate
	includes *nest.Access // nil if the entry has none that follow the feed
	// ofDeleted takes the place of includes for the result's rows that were deleted. These wait for
	// the read, and their own deletion must not count as a revocation of their related rows.
	ofDeleted *nest.Access
	deleted   []row.Value
	// closesGate means that the entry's gate is known to be closed.
	closesGate bool
	checks     []*query.Sets // of an open gate, or of a proved result
	proofs     nest.Present
	lostProofs bool // see [joined]
}

// accessLocked returns the present state of the entry's inner rows. The caller also holds the lock
// of the dependents.
func (d *dependent) accessLocked() *access {
	if d.gate != nil {
		return &access{closesGate: d.gate.Revoked(), checks: d.checks.Sets()}
	}
	a := &access{sets: d.tracker.Sets(), checks: d.checks.Sets(), lostProofs: d.lostProofs}
	if d.lease == nil {
		return a
	}
	a.includes = d.lease.Access(nil)
	for id, latest := range d.missed {
		if id.Include == nil && latest == nil {
			a.deleted = append(a.deleted, id.Key)
		}
	}
	if a.deleted != nil {
		a.ofDeleted = d.lease.Access(a.deleted)
	}
	return a
}

func (d *dependent) revokeSoonLocked() {
	if d.timer == nil {
		d.revokeInLocked(timing.RevokeAfter.Duration())
	}
}

// revokeNow is [dependent.revokeInLocked] without a delay.
func (d *dependent) revokeNow() {
	d.en.mu.Lock()
	defer d.en.mu.Unlock()
	d.revokeInLocked(0)
}

// revokeInLocked has the worker remove what is revoked, unless a read arrives within the delay.
func (d *dependent) revokeInLocked(delay time.Duration) {
	en := d.en
	if d.timer != nil {
		d.timer.Reset(delay)
		return
	}
	var timer *time.Timer
	tracker := d.tracker
	timer = time.AfterFunc(delay, func() {
		en.e.dependents.mu.Lock()
		defer en.e.dependents.mu.Unlock()
		en.mu.Lock()
		defer en.mu.Unlock()
		if d.timer != timer || d.tracker != tracker || tracker == nil { // a read has arrived
			return
		}
		d.timer = nil
		if d.hasProofs && !en.read.blocked() { // It has only waited, and no longer does.
			return
		}
		d.wakeAtNextBoundaryLocked(time.Now())
		d.revoke = d.accessLocked()
		d.revoked = true
		en.e.workers.scheduleLocked(en)
	})
	d.timer = timer
}

// cancelRevocationLocked is called when the entry shows a read, and has no revocation to make.
func (d *dependent) cancelRevocationLocked() {
	if d.timer != nil {
		d.timer.Stop()
	}
	d.timer = nil
	d.revoke = nil
	d.revoked = false
}

// allowed returns what is left of a window's rows after the revocations that are known without a
// read.
func (d *dependent) allowed(w *entryWindow, now *access) (images []*window.Image) {
	if w.Query.Definition.Derived() {
		return w.allowedTotals(now.sets.RevokedSince(w.sets), now.lostProofs)
	}
	if w.tree != nil {
		w.tree.Rules.Present = now.proofs
		w.tree.Rules.Later = now.checks
	}
	denied := w.tree.Denial(w.sets, now.sets)
	for _, s := range w.Slots {
		if !denied(s.Image.Row, d.latestOf(w, s.Image)) {
			images = append(images, s.Image)
		}
	}
	if w.tree == nil {
		return images
	}
	if now.includes != nil {
		d.revokeIncludes(w, images, now)
	}
	defer w.tree.Settle()
	for i, img := range images {
		changed := w.tree.Changed(img.Row)
		if !changed && !w.tree.Rules.Any() {
			continue
		}
		left, _ := nestedImage(w.tree, img)
		if changed || !bytes.Equal(left.Object(), img.Object()) {
			images[i] = left
		}
	}
	return images
}

// allowedTotals returns what is left of the rows of a derived result. all means that each of them
// may be computed from a revoked row.
func (w *entryWindow) allowedTotals(
	revocation *query.Revocation, all bool,
) (images []*window.Image) {
	for _, s := range w.Slots {
		switch instead, revoked := revocation.Result(s.Image.Row); {
		case !revoked && !all:
			images = append(images, s.Image)
		case instead != nil:
			images = append(images, window.NewImage(w.Query, instead))
		}
	}
	return images
}

// latestOf returns the version of a held row by which its access is decided, or nil after a delete.
func (d *dependent) latestOf(w *entryWindow, held *window.Image) row.Row {
	latest, changed := d.missed[nest.RowID{Key: held.Key}]
	return nest.Latest(w.Query, held.Row, latest, changed)
}

// revokeIncludes stages the groups of some rows without what the rules in their statements deny.
func (d *dependent) revokeIncludes(w *entryWindow, images []*window.Image, now *access) {
	var present, deleted []row.Row
	for _, img := range images {
		if slices.Contains(now.deleted, img.Key) {
			deleted = append(deleted, img.Row)
		} else {
			present = append(present, img.Row)
		}
	}
	w.tree.Revoke(present, now.includes, d.missed)
	if deleted != nil {
		w.tree.Revoke(deleted, now.ofDeleted, d.missed)
	}
}

// withoutRevokedLocked returns a window without what the entry's pending access no longer allows,
// or w if there is no difference. Only the entry's worker calls it.
func (d *dependent) withoutRevokedLocked(w *entryWindow) *entryWindow {
	en := d.en
	now := d.revoke
	d.revoke = nil
	if w == nil || now == nil || now.sets == nil || w.sets == nil || w.sets.Query() != now.sets.Query() || w.Query != en.plan.q {
		return w
	}
	en.e.expiries.wakeBy(en, w.tree.BoundaryAfter(time.Now()).At)
	images := d.allowed(w, now)
	isIn := func(img *window.Image, s window.Slot) bool { return img == s.Image }
	if slices.EqualFunc(images, w.Slots, isIn) {
		return w
	}
	next := newOwnedWindow(en, w.Query, images, w.Complete, w.Boundary)
	next.sets, next.tree = w.sets, w.tree
	return next
}

// showRevoked shows a window without revoked rows, ahead of the read that the entry waits for.
func (d *dependent) showRevoked(en *Entry, next *entryWindow) {
	if next == en.win && next.tree.HasProofs() {
		next = d.withoutDisproved(next)
		if next == en.win {
			en.outlet.keep(en, nil) // The viewers of a shared entry apply the present proofs.
			return
		}
	}
	en.mu.Lock()
	certain := en.expired() && !d.changed
	en.mu.Unlock()
	en.logMu.Lock()
	old := en.replaceWindowLocked(next)
	if old.Shown() > next.Shown() && !certain {
		en.setUndecidedLocked(true)
	}
	ops := old.Succeed(&next.Window)
	if len(ops) > 0 {
		en.forgetLocked() // The earlier patches may have the revoked rows.
	}
	f, ok := en.patchLocked(ops)
	// A client that resumes must not be sent rows that have expired, or that a gate now hides.
	if en.expired() || next.borrowed && ok {
		en.forgetLocked()
	}
	en.logMu.Unlock()
	if ok {
		f.risk = &risk{scope: anyRow}
		en.publish(f, nil)
	} else {
		en.outlet.keep(en, nil)
	}
	en.hurry() // the window may show too little until the read
}

// isRevocable reports whether a read may find that the actor has lost access to some of a result.
func (p *plan) isRevocable() bool {
	if p.restricted || p.delegation != nil || p.t.policy != nil {
		return true
	}
	return p.q.Definition.Derived() && len(p.q.ActorParams()) > 0
}

// mayLoseData reports whether the next window may lack something that w shows. A row that was only
// pushed behind the limit is not lost. Any change of a total or of includes may be a loss.
func (w *entryWindow) mayLoseData(next *entryWindow) bool {
	composite := w.Query.Definition.Derived() || len(w.Query.Nested) > 0
	return slices.ContainsFunc(w.Slots[:w.Shown()], func(s window.Slot) bool {
		kept := next.Get(s.Image.Key)
		return kept == nil || composite && !bytes.Equal(kept.Object(), s.Image.Object())
	})
}
