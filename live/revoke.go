package live

import (
	"bytes"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/timing"
	"github.com/tidewire/tidewire/live/internal/gate"
	"github.com/tidewire/tidewire/live/internal/nest"
	"github.com/tidewire/tidewire/live/query"
	"github.com/tidewire/tidewire/live/row"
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
	checks     gate.Checks // of an open gate
}

// accessLocked returns the present state of the entry's inner rows. The caller also holds the lock
// of the dependents.
func (d *dependent) accessLocked() *access {
	if d.gate != nil {
		return &access{closesGate: d.gate.Revoked(), checks: d.gate.Checks()}
	}
	a := &access{sets: d.tracker.Sets()}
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

// revokeInLocked has the worker remove what is revoked, unless a read arrives within the delay.
func (d *dependent) revokeInLocked(delay time.Duration) {
	en := d.en
	if d.timer != nil {
		d.timer.Reset(delay)
		return
	}
	tracker := d.tracker
	d.timer = time.AfterFunc(delay, func() {
		en.e.dependents.mu.Lock()
		defer en.e.dependents.mu.Unlock()
		en.mu.Lock()
		defer en.mu.Unlock()
		if d.tracker != tracker || tracker == nil { // a read has arrived
			return
		}
		d.timer = nil
		d.wakeAtNextBoundaryLocked(time.Now())
		d.revoke = d.accessLocked()
		d.revoked = true
		en.e.workers.scheduleLocked(en)
	})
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
func (d *dependent) allowed(w *window, now *access) (images []*image) {
	revocation := now.sets.RevokedSince(w.sets)
	for _, s := range w.slots {
		img := s.img
		if w.q.Definition.Derived() {
			switch instead, revoked := revocation.Result(img.row); {
			case !revoked:
				images = append(images, img)
			case instead != nil:
				images = append(images, newImage(w.q, instead))
			}
			continue
		}
		latest, changed := d.missed[nest.RowID{Key: img.key}]
		if !nest.Denied(revocation, now.sets, img.row, nest.Latest(w.q, img.row, latest, changed)) {
			images = append(images, img)
		}
	}
	if w.tree == nil || now.includes == nil {
		return images
	}
	var present, deleted []row.Row
	for _, img := range images {
		if slices.Contains(now.deleted, img.key) {
			deleted = append(deleted, img.row)
		} else {
			present = append(present, img.row)
		}
	}
	w.tree.Revoke(present, now.includes, d.missed)
	if deleted != nil {
		w.tree.Revoke(deleted, now.ofDeleted, d.missed)
	}
	defer w.tree.Settle()
	for i, img := range images {
		if w.tree.Changed(img.row) {
			images[i] = nestedImage(w.tree, img)
		}
	}
	return images
}

// withoutRevokedLocked returns a window without what the entry's pending access no longer allows,
// or w if there is no difference. Only the entry's worker calls it.
func (d *dependent) withoutRevokedLocked(w *window) *window {
	en := d.en
	now := d.revoke
	d.revoke = nil
	if w == nil || now == nil || now.sets == nil || w.q != now.sets.Query() || w.q != en.plan.q {
		return w
	}
	en.e.expiries.wakeBy(en, w.tree.BoundaryAfter(time.Now()).At)
	images := d.allowed(w, now)
	if slices.EqualFunc(images, w.slots, func(img *image, s slot) bool { return img == s.img }) {
		return w
	}
	next := newOwnedWindow(en, w.q, images, w.complete, w.boundary)
	next.sets, next.tree = w.sets, w.tree
	return next
}

// showRevoked shows a window without revoked rows, ahead of the read that the entry waits for.
func (d *dependent) showRevoked(en *Entry, next *window) {
	en.mu.Lock()
	certain := en.expired() && !d.changed
	en.mu.Unlock()
	en.logMu.Lock()
	old := en.replaceWindowLocked(next)
	if old.shown() > next.shown() && !certain {
		en.setUndecidedLocked(true)
	}
	ops := old.succeed(next)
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
func (w *window) mayLoseData(next *window) bool {
	composite := w.q.Definition.Derived() || len(w.q.Nested) > 0
	return slices.ContainsFunc(w.slots[:w.shown()], func(s slot) bool {
		kept := next.get(s.img.key)
		return kept == nil || composite && !bytes.Equal(kept.object(), s.img.object())
	})
}
