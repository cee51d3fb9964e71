package live

import (
	"bytes"
	"slices"

	"github.com/tidewire/tidewire/internal/db/livehooks"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/internal/layout"
	"github.com/tidewire/tidewire/live/row"
)

// risk is the access that a frame or a transaction may take away. Nobody may wait with such a
// frame. The zero value is none.
type risk struct {
	scope riskScope
	// moved are updates of columns that the rules read of the row itself. They revoke nothing from
	// a subscriber that has a [witness] for them.
	moved []feed.Change
}

// riskScope says which rows may be revoked. Each value includes those before it.
type riskScope uint8

const (
	movedRows riskScope = iota
	includedRows
	anyRow
)

func (r *risk) exists() bool { return r.scope > movedRows || len(r.moved) > 0 }

func (r *risk) add(other risk) {
	r.scope = max(r.scope, other.scope)
	r.moved = append(r.moved, other.moved...)
	if r.scope == anyRow || len(r.moved) > maxExamined {
		*r = risk{scope: anyRow}
	}
}

// backlog is what an entry knows of the transactions that only a read will show. It lasts until the
// entry has caught up, and the entry's mu guards it.
type backlog struct {
	risk  risk
	alarm *alarm // nil unless the entry's worker has one to raise
	// rows has the last version of each changed row of the entry's table, or nil after a delete.
	rows map[row.Value]row.Row
}

// add notes a transaction, and returns its own risk.
func (b *backlog) add(en *Entry, tx *feed.Tx) risk {
	if len(b.rows)+len(tx.Changes) > maxExamined {
		b.risk = risk{scope: anyRow}
		return b.risk
	}
	added := en.plan.rules.riskOf(tx, func(key row.Value) row.Row {
		if latest := b.rows[key]; latest != nil {
			return latest
		}
		return en.heldRow(key)
	})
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
func (b *backlog) explains(old *image, next *window) bool {
	_, hasChanged := b.rows[old.key]
	kept := next.get(old.key)
	if !hasChanged || kept == nil {
		return hasChanged
	}
	includesOf := func(img *image) []byte {
		columns := newImage(next.q, img.row).object()
		return bytes.TrimPrefix(img.object(), columns[:len(columns)-1])
	}
	return bytes.Equal(includesOf(old), includesOf(kept))
}

func (en *Entry) heldRow(key row.Value) row.Row {
	if img := en.held(key); img != nil {
		return img.row
	}
	return nil
}

// assessesRisks does not depend on the present subscribers, because one may return: see [harmless].
func assessesRisks(en *Entry) bool {
	return livehooks.Of(&en.e.opts).Commits != nil && !en.ident.t.verdictOnly
}

// hasCheckedViewers reports whether viewers may lose rows that the entry's own window keeps.
func hasCheckedViewers(en *Entry) bool {
	shared, isShared := en.outlet.(*sharedResult)
	return isShared && shared.checked
}

// riskOfJob is called by the entry's worker before a job changes the window.
func riskOfJob(en *Entry, j job, touches []touch) risk {
	isHeld := func(t touch) bool { return en.win.get(t.key) != nil }
	if !assessesRisks(en) || !slices.ContainsFunc(touches, isHeld) && !hasCheckedViewers(en) {
		return risk{}
	}
	en.mu.Lock()
	defer en.mu.Unlock()
	switch {
	case j.tx != nil && !j.merged:
		return en.plan.rules.riskOf(j.tx, en.heldRow)
	case en.late.missed != nil:
		return en.late.missed.risk
	}
	return en.plan.rules.anyRisk()
}

// riskOfRead is the risk of the frame that leads from one window to that of a read.
func riskOfRead(en *Entry, p *plan, old, next *window) risk {
	if !assessesRisks(en) || !p.rules.apply() {
		return risk{}
	}
	var changed []*image
	for _, s := range old.slots[:old.shown()] {
		kept := next.get(s.img.key)
		if kept != s.img && (kept == nil || !bytes.Equal(kept.object(), s.img.object())) {
			changed = append(changed, s.img)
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
	// Unless a read waits for the feed, it may have found a revocation that has yet to arrive.
	unexplained := func(img *image) bool { return !missed.explains(img, next) }
	if !p.kind.hasInnerRows() && slices.ContainsFunc(changed, unexplained) {
		return p.rules.anyRisk()
	}
	return missed.risk
}
