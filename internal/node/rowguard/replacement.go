package rowguard

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/rowcheck"
	"github.com/tidewire/tidewire/live/feed"
)

// A PostgreSQL transaction that deletes a row and inserts its key again may only be saving that
// row. So it yields an update, after which the row is compared with its record as after an outage.

// replacement says whether an update stands for a deletion and an insert.
type replacement uint8

const (
	notReplaced         replacement = iota
	replacedAlone                   // the transaction has let no new members in
	replacedWithMembers             // it may have, or has removed them all
)

// replacementIn returns what a deletion and an insert of one key mean in a transaction.
func replacementIn(tx *feed.Tx, audience rowcheck.Audience) replacement {
	changesRelated := func(c feed.Change) bool { return slices.Contains(audience.Related, c.Table.Identity()) }
	if !slices.ContainsFunc(tx.Changes, changesRelated) {
		return replacedAlone
	}
	rewritesRelated := func(c feed.Change) bool { return changesRelated(c) && (c.Op == feed.Update || omitsRows(c)) }
	granted, revoked := grantsOf(tx, feed.Insert, audience.Related), grantsOf(tx, feed.Delete, audience.Related)
	if granted != nil && isSubset(granted, revoked) && !slices.ContainsFunc(tx.Changes, rewritesRelated) {
		return replacedAlone
	}
	return replacedWithMembers
}

// judgeReplacement is called before a record takes an event.
func (r *revision) judgeReplacement(o *owner, e rowEvent) {
	seen := o.lastSighting()
	if e.replaced == notReplaced || r.basis == nil || seen.Columns == nil || o.isDeleted() {
		return
	}
	if e.replaced == replacedAlone && !r.basis.IsIncomplete && seen.Columns.agreeOn(r.basis.Columns, e.columns) {
		return
	}
	switch r.basis.compare(o, e) {
	case otherAudience:
		o.presumeReplaced(e.receivedAt)
	case sameIfMembersAre:
		o.awaitMembers(e.receivedAt, r.audience)
	}
}
