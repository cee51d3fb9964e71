package choice

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/depend"
	"github.com/tidewire/tidewire/internal/live/layout"
)

// Change is a change of one row, in the columns that the query was compiled for. An update without
// an old row announces a row that is not new to its table.
type Change struct {
	Op       feed.Op
	Key      row.Value
	Old, New row.Row
}

// loss says why the router cannot tell which lists a transaction concerns.
type loss uint8

const (
	nothingLost loss = iota
	oldRowsLost
	rowsLost
	tableAltered
)

// changesOf returns the changes of one table in a transaction.
func changesOf(tx *feed.Tx, table *row.Table) (changes []Change, lost loss) {
	name := table.Identity()
	for i := range tx.Changes {
		ch := &tx.Changes[i]
		if ch.Table.Identity() != name {
			continue
		}
		order, fits := layout.Of(table, ch.Table)
		if !fits {
			return nil, tableAltered
		}
		c := Change{Op: ch.Op, Old: order.Apply(ch.Old), New: order.Apply(ch.New)}
		switch {
		case c.New != nil:
			c.Key = table.KeyOf(c.New)
		case c.Old != nil:
			c.Key = table.KeyOf(c.Old)
		default:
			return nil, rowsLost
		}
		if c.Op == feed.Update && c.Old == nil {
			c.Old = slices.Repeat(row.Row{row.AbsentValue()}, len(c.New))
		}
		changes = append(changes, c)
	}
	return changes, nothingLost
}

// leaves reports whether the change is an update that is known to keep some columns.
func (c Change) leaves(columns row.Mask) bool {
	return c.Op == feed.Update && c.Old.Complete(columns) && !columns.Differs(c.Old, c.New)
}

// Commit routes a transaction, which the store has not received yet.
func (r *Router) Commit(tx *feed.Tx) {
	changes, lost := changesOf(tx, r.q.Table)
	proofsChanged := false
	for _, t := range r.tables {
		changed, lostOfTable := r.commitProofs(t, tx)
		proofsChanged = proofsChanged || changed
		lost = max(lost, lostOfTable)
	}
	// Even after a loss the lists get the rows, because they revoke by them ahead of their reads.
	for _, c := range changes {
		r.commitRow(c, proofsChanged)
	}
	if lost != nothingLost || r.next.overflows() {
		r.outdateAll(lost == tableAltered)
	}
}

// commitProofs asks for the probes that a transaction needs for one table of the rule.
func (r *Router) commitProofs(t *proofTable, tx *feed.Tx) (changed bool, lost loss) {
	q := t.proof.Query
	changes, lost := changesOf(tx, q.Table)
	for i, c := range changes {
		if c.Old != nil && !c.Old.Complete(q.Reads) {
			if known := r.store.HeldRow(t.proof, c.Key); known != nil {
				changes[i].Old = known
			}
		}
	}
	changes = slices.DeleteFunc(changes, func(c Change) bool { return c.leaves(q.Reads) })
	if slices.ContainsFunc(changes, func(c Change) bool { return t.Negated || c.Old != nil }) {
		r.disturb()
	}
	for _, cause := range t.grantsAmong(changes) {
		switch {
		case !hasColumns(cause, t.Probe.Parent):
			lost = max(lost, rowsLost)
		case !t.Selective || len(r.appendMatching(nil, t.filing, cause)) > 0:
			r.collecting().addProbe(t, cause)
		}
	}
	return len(changes) > 0, lost
}

// grantsAmong returns the versions of changed rows that may bring other rows into a list.
func (t *proofTable) grantsAmong(changes []Change) (causes []row.Row) {
	// A key that the transaction has deleted first may be referred to by older rows.
	unreferenced := t.Referenced && !slices.ContainsFunc(changes, func(c Change) bool { return c.New == nil })
	for _, c := range changes {
		cause := c.New
		if t.Negated {
			cause = c.Old
		}
		isFirst := c.Op == feed.Insert && unreferenced
		if cause != nil && !isFirst && !c.leaves(t.proof.Query.Reads) {
			causes = append(causes, cause)
		}
	}
	return causes
}

// commitRow routes a change of the lists' own table. proofsChanged means that the store's proofs
// may not be those after the transaction.
func (r *Router) commitRow(c Change, proofsChanged bool) {
	waiting := r.takeWaiting(c.Key)
	if waiting != nil || c.Old != nil && (r.running.probing() || r.next.probing()) {
		r.disturb()
	}
	var lists []*List
	switch {
	case c.New == nil || !mayMatch(r.filter, c.New):
	case waiting != nil:
		r.collecting().addRow(r.q, depend.Filled(r.q, c.New, waiting))
	case c.leaves(r.q.Filter) && r.q.SameOrder(c.Old, c.New): // It enters no list that lacks it.
	case proofsChanged && r.anchored:
		r.collecting().addRow(r.q, c.New)
	default:
		var known bool
		lists, known = r.appendAnchored(r.appendMatching(nil, r.direct, c.New), c.New)
		if !known {
			r.collecting().addRow(r.q, c.New)
		}
	}
	r.out.Row(c, lists)
}

// Replay asks again for the probes of a transaction that the read of a list lacks, because their
// rows may have been passed on before the list could take them. The caller replays the changes of
// the list's own table.
func (r *Router) Replay(l *List, tx *feed.Tx) {
	for _, t := range r.tables {
		changes, lost := changesOf(tx, t.proof.Query.Table)
		for _, cause := range t.grantsAmong(changes) {
			switch {
			case !mayMatch(l.conditions[t.at], cause):
			case hasColumns(cause, t.Probe.Parent):
				r.collecting().addProbe(t, cause)
				r.out.Wait(l)
			default:
				lost = rowsLost
			}
		}
		if lost != nothingLost {
			r.out.Outdate(l, lost == tableAltered)
		}
	}
	if r.next.overflows() {
		r.outdateAll(false)
	}
}

func (r *Router) outdateAll(altered bool) {
	r.Forget()
	for l := range r.lists {
		r.out.Outdate(l, altered)
	}
}
