package live

import (
	"bytes"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/base/timing"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/layout"
	"github.com/tidewire/tidewire/internal/live/window"
)

// risk is the access that a frame or a transaction may take away. Nobody may wait with such a
// frame. The zero value is none.
type risk struct {
	scope riskScope
	// moved are updates of columns that the rules read of the row itself. They revoke nothing from
	// a subscriber that has a [witness] for them.
	moved []feed.Change
	// rewritten are new versions of rows under a [Policy]. They revoke nothing if it allows them.
	rewritten []PolicyRow
}

// riskScope says which rows may be revoked. Each value includes those before it.
type riskScope uint8

const (
	movedRows riskScope = iota
	includedRows
	anyRow
)

func (r *risk) exists() bool { return r.scope > movedRows || len(r.moved)+len(r.rewritten) > 0 }

func (r *risk) add(other risk) {
	r.scope = max(r.scope, other.scope)
	r.moved = append(r.moved, other.moved...)
	r.rewritten = append(r.rewritten, other.rewritten...)
	if r.scope == anyRow || max(len(r.moved), len(r.rewritten)) > maxExamined {
		*r = risk{scope: anyRow}
	}
}

// backlog is what an entry knows of the transactions that only a read will show. It lasts until the
// entry has caught up, and the entry's mu guards it.
type backlog struct {
	risk risk
	// rows has the last version of each changed row of the entry's table, or nil after a delete.
	rows map[row.Value]row.Row
}

// add notes the transaction of a job, and returns its own risk.
func (b *backlog) add(en *Entry, j job) risk {
	tx := j.tx
	if len(b.rows)+len(tx.Changes) > maxExamined {
		b.risk = risk{scope: anyRow}
		return b.risk
	}
	known := evidenceLocked(en, j)
	known.had = func(key row.Value) row.Row {
		if latest := b.rows[key]; latest != nil {
			return latest
		}
		return en.heldRow(key)
	}
	added := en.plan.rules.riskOf(tx.Changes, known)
	b.risk.add(added)
	own := en.plan.q.Table
	for _, ch := range tx.Changes {
		if ch.Table.Identity() == own.Identity() && !en.plan.q.Definition.Derived() {
			b.noteRow(own, ch)
		}
	}
	return added
}

func (b *backlog) noteRow(own *row.Table, ch feed.Change) {
	if b.rows == nil {
		b.rows = map[row.Value]row.Row{}
	}
	switch order, fits := layout.Of(own, ch.Table); {
	case fits && ch.New != nil:
		now := order.Apply(ch.New)
		b.rows[own.KeyOf(now)] = now
	case fits && ch.Old != nil:
		b.rows[own.KeyOf(order.Apply(ch.Old))] = nil
	}
}

// explains reports whether a change of the row itself accounts for its state in the next window.
func (b *backlog) explains(old *window.Image, next *entryWindow) bool {
	_, hasChanged := b.rows[old.Key]
	kept := next.Get(old.Key)
	if !hasChanged || kept == nil {
		return hasChanged
	}
	includesOf := func(img *window.Image) []byte {
		columns := window.NewImage(next.Query, img.Row).Object()
		return bytes.TrimPrefix(img.Object(), columns[:len(columns)-1])
	}
	return bytes.Equal(includesOf(old), includesOf(kept))
}

func (en *Entry) heldRow(key row.Value) row.Row {
	if img := en.held(key); img != nil {
		return img.Row
	}
	return nil
}

// assessesRisks does not depend on the present subscribers, because one may return: see [harmless].
func assessesRisks(en *Entry) bool {
	return en.e.opts.Commits != nil && !en.ident.t.verdictOnly
}

// hasCheckedViewers reports whether viewers may lose rows that the entry's own window keeps.
func hasCheckedViewers(en *Entry) bool {
	shared, isShared := en.outlet.(*sharedResult)
	return isShared && shared.checked
}

// riskOfJob is called by the entry's worker before a job changes the window.
func riskOfJob(en *Entry, j job, touches []window.Touch) risk {
	isHeld := func(t window.Touch) bool { return en.win.Get(t.Key) != nil }
	if !assessesRisks(en) || !slices.ContainsFunc(touches, isHeld) && !hasCheckedViewers(en) {
		return risk{}
	}
	en.mu.Lock()
	defer en.mu.Unlock()
	switch {
	case expiresWhileHeld(en):
	case j.hit.kind == hitCounted:
		return j.riskOfAnswers(en.plan.rules.subject())
	case j.tx != nil && !j.merged:
		return riskOfCommitLocked(en, j, touches)
	case en.late.missed != nil:
		return en.late.missed.risk
	}
	return en.plan.rules.anyRisk()
}

// expiresWhileHeld reports whether time may end the access to something that the entry shows,
// before a client would stop waiting with its next frame.
func expiresWhileHeld(en *Entry) bool {
	until := en.expiry.until.Load()
	return until != 0 && until <= time.Now().Add(timing.MaxLate.Duration()).UnixMicro()
}

// riskOfCommitLocked is [riskOfJob] for the job of a single transaction.
func riskOfCommitLocked(en *Entry, j job, touches []window.Touch) risk {
	known := evidenceLocked(en, j)
	changes := j.tx.Changes
	if len(changes) > maxExamined {
		if !known.sameInnerRows || !known.sameIncludes || en.plan.q.Definition.Derived() {
			return en.plan.rules.anyRisk()
		}
		changes = j.ownChanges(en.win.Query.Table)
	}
	r := en.plan.rules.riskOf(changes, known)
	// The policy has just allowed the rows that stay.
	r.rewritten = slices.DeleteFunc(r.rewritten, func(p PolicyRow) bool {
		key := p.Table.KeyOf(p.Row)
		return slices.ContainsFunc(touches, func(t window.Touch) bool { return t.Key == key && t.Image != nil })
	})
	return r
}

// ownChanges returns the rows that a job writes, so that an entry need not search a large
// transaction for them.
func (j *job) ownChanges(t *row.Table) (changes []feed.Change) {
	for _, h := range append([]hit{j.hit}, j.more...) {
		if h.img != nil && h.img.Row != nil {
			changes = append(changes, feed.Change{Table: t, Op: feed.Update, New: h.img.Row})
		}
	}
	return changes
}

// evidenceLocked returns what the routing of a job proves. A change of another table that concerns
// an entry has either outdated it, or is among the hits. Other users' memberships do neither.
func evidenceLocked(en *Entry, j job) evidence {
	routed := en.read.intake != dropping
	known := evidence{table: en.plan.rules.q.Table, had: en.heldRow, sameInnerRows: routed, sameIncludes: routed}
	for _, h := range append([]hit{j.hit}, j.more...) {
		switch h.kind {
		case hitPut, hitGone, hitPartial, hitAdded, hitRemoved, hitUnrouted, hitCounted:
		case hitIncludes, hitRelated:
			known.sameIncludes = false
		default:
			known.sameIncludes = false
			known.sameInnerRows = false
		}
	}
	return known
}

// riskOfRead is the risk of the frame that leads from one window to that of a read.
func riskOfRead(en *Entry, p *plan, old, next *entryWindow) risk {
	if !assessesRisks(en) || !p.rules.apply() {
		return risk{}
	}
	var changed []*window.Image
	for _, s := range old.Slots[:old.Shown()] {
		kept := next.Get(s.Image.Key)
		if kept != s.Image && (kept == nil || !bytes.Equal(kept.Object(), s.Image.Object())) {
			changed = append(changed, s.Image)
		}
	}
	if len(changed) == 0 && !hasCheckedViewers(en) {
		return risk{}
	}
	en.mu.Lock()
	defer en.mu.Unlock()
	missed := en.late.missed
	// A viewer does not get the changes of the rows, and an interval or an outage means that not
	// all changes arrive.
	if missed == nil || old.borrowed || next.borrowed || p.periodic() || en.e.outage.active.Load() {
		return p.rules.anyRisk()
	}
	// Unless a read waits for the feed, it may have found a revocation that has yet to arrive. A
	// policy may have changed its mind without any commit.
	unexplained := func(img *window.Image) bool { return !missed.explains(img, next) }
	if (!p.kind.hasInnerRows() || p.rules.policed) && slices.ContainsFunc(changed, unexplained) {
		return p.rules.anyRisk()
	}
	return missed.risk
}
