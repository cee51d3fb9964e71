package live

import (
	"sync/atomic"

	"github.com/tidewire/tidewire/internal/live/nest"
)

// A revocation can reach a result as a change of a proof, which waits in its queue like any other
// job. So whenever an entry with proofs begins to wait for the database, its timer for revocations
// starts. If it still waits when that ends, it pins the proofs of what it shows, and removes what
// their present versions deny. Each further change of a pinned proof starts the timer again.

// proofPin holds the proofs that an entry shows while it is behind the feed. The zero value holds
// none.
type proofPin struct {
	held atomic.Bool // It spares an entry that is not behind the lock.

	lease *nest.Lease // guarded by the lock of the dependents
}

// pinner is the owner of the lease of a pin.
type pinner struct{ *dependent }

// pinLocked holds the proofs below some groups, and returns those that have changed since. The
// caller holds the lock of the dependents.
func (d *dependent) pinLocked(rows []nest.Related) nest.Present {
	if d.pin.lease == nil {
		d.pin.lease = d.en.e.dependents.includes.NewPin(pinner{d})
		d.pin.held.Store(true)
	}
	return d.pin.lease.Pin(rows)
}

// unpin is called when the entry no longer shows the version that it has pinned.
func (d *dependent) unpin() {
	if d.pin.held.Load() {
		d.en.e.dependents.mu.Lock()
		defer d.en.e.dependents.mu.Unlock()
		d.pin.closeLocked()
	}
}

func (p *proofPin) closeLocked() {
	p.lease.Close()
	p.lease = nil
	p.held.Store(false)
}

// changed is called when a pinned proof has changed.
func (p pinner) changed() {
	p.en.mu.Lock()
	defer p.en.mu.Unlock()
	if p.en.read.blocked() { // Otherwise its next wait starts the timer.
		p.revokeSoonLocked()
	}
}

func (d *dependent) blockedLocked() {
	if d.hasProofs {
		d.revokeSoonLocked()
	}
}

// caughtUp is called when the entry applies the jobs that have waited for a fetch.
func (d *dependent) caughtUp() {
	d.unpin()
	d.en.mu.Lock()
	defer d.en.mu.Unlock()
	switch {
	case d.en.read.blocked():
		d.blockedLocked()
	case d.hasProofs:
		d.cancelRevocationLocked()
	}
}

// withoutDisproved is [dependent.withoutRevokedLocked] for a window with proofs. It needs the lock
// of the dependents, which comes before the entry's.
func (d *dependent) withoutDisproved(w *entryWindow) *entryWindow {
	en := d.en
	en.e.dependents.mu.Lock()
	en.mu.Lock()
	defer en.mu.Unlock()
	d.revoke = d.presentAccessLocked(w)
	en.e.dependents.mu.Unlock()
	return d.withoutRevokedLocked(w)
}

// presentAccessLocked returns the actor's own rows and the proofs of a window at one commit. It
// returns nil if there is nothing to revoke. The caller also holds the lock of the dependents.
func (d *dependent) presentAccessLocked(w *entryWindow) *access {
	en := d.en
	if d.revoke == nil || d.tracker == nil || !en.read.blocked() || w.Query != en.plan.q {
		return nil
	}
	rows := make([]nest.Related, len(w.Slots))
	for i, s := range w.Slots {
		rows[i] = w.tree.Related(s.Image.Row)
	}
	present := d.pinLocked(rows)
	if en.read.intake != dropping {
		if len(present) == 0 {
			return nil
		}
		en.late.missUnknownLocked(en)
		en.rereadLocked() // The waiting jobs would not fit a window from which rows were removed.
	}
	for _, s := range w.Slots {
		if latest := d.latestOf(w, s.Image); latest != nil {
			d.pin.lease.PinMoved(w.tree.Query(), s.Image.Row, latest, present)
		}
	}
	now := d.accessLocked()
	now.proofs = present
	return now
}
