package mysql

import (
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/rowstream"
)

// transaction collects the changes of the transaction that the decoder is reading, with those that
// foreign keys have made.
type transaction struct {
	tables   *tableSet
	maxBytes int
	cascades *pastKeeper

	// changes only grows. It may have some of an invalid table, which finish removes.
	changes []feed.Change
	bytes   int
	// invalid has the tables whose changes are not known in full.
	invalid []invalidation
	lookups int // counts the reads of children
	// countingTime has been spent in [transaction.checkHasNoEqual].
	countingTime time.Duration
	// latest has the changed rows for [transaction.reconcile]. A deleted one is nil.
	latest map[record]row.Row
}

type invalidation struct {
	table  *table
	reason string
}

// changeBytes is about what a change takes in memory, beside its rows.
const changeBytes = 128

func (tx *transaction) isInvalid(t *row.Table) bool {
	return slices.ContainsFunc(tx.invalid, func(i invalidation) bool { return i.table.Table == t })
}

// wants reports whether the rows of a table are worth decoding. Those of an invalid parent tell
// whether its children change.
func (tx *transaction) wants(t *table) bool {
	return !tx.isInvalid(t.Table) || len(tx.tables.children[t]) > 0
}

// add appends a change, unless it is that of one among equal rows.
func (tx *transaction) add(t *table, op feed.Op, old, now row.Row) {
	if t.Keyless && !tx.isInvalid(t.Table) {
		if err := tx.checkHasNoEqual(t, feed.Change{Op: op, Old: old, New: now}); err != nil {
			tx.invalidate(t, "it has no key, and "+err.Error())
		}
	}
	tx.addKnown(t, op, old, now)
}

// addKnown appends a change. Once the transaction is too large, it invalidates the table instead,
// so a small change that has come before a large one is still delivered.
func (tx *transaction) addKnown(t *table, op feed.Op, old, now row.Row) {
	if tx.isInvalid(t.Table) {
		return
	}
	bytes := changeBytes + rowstream.Size(old) + rowstream.Size(now)
	if tx.bytes+bytes > tx.maxBytes {
		tx.invalidate(t, "the transaction is too large")
		return
	}
	tx.bytes += bytes
	change := feed.Change{Op: op, Table: t.Table, Old: old, New: now}
	if tx.tables.logsCascades && len(t.parents) > 0 && !tx.reconcile(&change) {
		return
	}
	tx.changes = append(tx.changes, change)
}

// reconcile fits a deletion to the changes before it, and reports whether to keep a change.
//
// The cascades of a deletion can lead back to its own row, and set a column to NULL or delete it. A
// server that logs cascades logs that change, and then deletes the row as it had first read it.
func (tx *transaction) reconcile(change *feed.Change) (isKept bool) {
	r := recordOf(*change)
	latest, hasChanged := tx.latest[r]
	if change.Op == feed.Delete && hasChanged {
		if latest == nil {
			return false
		}
		change.Old = latest
	}
	if tx.latest == nil {
		tx.latest = map[record]row.Row{}
	}
	tx.latest[r] = change.New
	return true
}

func (tx *transaction) invalidate(t *table, reason string) {
	if !tx.isInvalid(t.Table) {
		tx.invalid = append(tx.invalid, invalidation{t, reason})
	}
}

// invalidateFamily invalidates a table and all that its changes can cascade to.
func (tx *transaction) invalidateFamily(t *table, reason string) {
	for _, member := range tx.tables.family(t) {
		tx.invalidate(member, reason)
	}
}

func (tx *transaction) invalidateAll(reason string) {
	for _, t := range tx.tables.byName {
		tx.invalidate(t, reason)
	}
}

// isEmpty reports whether the transaction has left all followed tables alone so far.
func (tx *transaction) isEmpty() bool { return len(tx.changes) == 0 && len(tx.invalid) == 0 }

// update appends the update of a row. If it cascades, it invalidates the descendants.
func (tx *transaction) update(t *table, old, now row.Row, cascades bool) {
	if t.KeyOf(old) == t.KeyOf(now) {
		tx.add(t, feed.Update, old, now)
	} else {
		tx.add(t, feed.Delete, old, nil)
		tx.add(t, feed.Insert, nil, now)
	}
	if !cascades {
		return
	}
	for _, ref := range tx.tables.children[t] {
		if ref.onUpdate != restrict && slices.ContainsFunc(ref.targets, func(c int) bool { return old[c] != now[c] }) {
			tx.invalidateFamily(ref.child, "a key that it refers to has changed")
		}
	}
}

// finish returns the changes to deliver, with the invalidations last, and their size.
func (tx *transaction) finish() (changes []feed.Change, bytes int) {
	if len(tx.invalid) == 0 {
		return tx.changes, tx.bytes
	}
	for _, c := range tx.changes {
		if !tx.isInvalid(c.Table) {
			changes = append(changes, c)
			bytes += changeBytes + rowstream.Size(c.Old) + rowstream.Size(c.New)
		}
	}
	for _, lost := range tx.invalid {
		changes = append(changes, feed.Change{Op: feed.Invalidate, Table: lost.table.Table})
		bytes += changeBytes
	}
	return changes, bytes
}

// family returns a table, and then the tables that its changes can cascade to.
func (set *tableSet) family(t *table) []*table {
	members := []*table{t}
	for i := 0; i < len(members); i++ {
		for _, ref := range set.children[members[i]] {
			if !slices.Contains(members, ref.child) {
				members = append(members, ref.child)
			}
		}
	}
	return members
}
