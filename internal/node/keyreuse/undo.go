package keyreuse

import (
	"errors"
	"time"
)

// This file decides about a row whose key is known to have been freed and taken again. Where the
// columns fit an undo or a save, and the time of creation does not settle it, the members do.

// errUnjudged means that a revision has to be repeated shortly.
var errUnjudged = errors.New("the members of the row have not been read yet")

// isIdentifiedBy reports whether an event has copied the recorded time of creation.
func (o *owner) isIdentifiedBy(e rowEvent) bool {
	return e.created.Column != "" && e.created == o.Created && !e.hasSharedTime && !e.created.mayRecurAt(e.notBefore)
}

// isRedatedBy reports whether a row's time of creation has changed during a gap, to a time outside
// that gap. It may be the local time of a new row, or a backfill, and so is judged like a save.
func (o *owner) isRedatedBy(e rowEvent, unwatched period) bool {
	isUnseen := !insertsOrDeletes(e) && !e.hasRewrittenTime && unwatched.from.Before(unwatched.to)
	return isUnseen && o.Created.differsFrom(e.created) && !e.created.succeeds(o.Created, unwatched)
}

// judgeSave withholds the data after a save that changes the columns of the rule. After any other
// save, one of the members has to remain. It is called before the record takes the event.
func (r *revision) judgeSave(o *owner, e rowEvent) {
	if !e.isSave || isDeletion(e) || r.basis == nil || o.Columns == nil || o.isDeleted() || o.isIdentifiedBy(e) {
		return
	}
	switch {
	case o.Columns.differIn(r.basis.Columns, e.columns):
		o.presumeReplaced(e.receivedAt)
	case len(o.Members.Hashes) > 0 && o.UnprovenAt.IsZero():
		o.awaitMembers(e.receivedAt, r.audience)
		o.Members.IsOneEnough = true
	}
}

// judge finishes a revised record. before is the record as it was loaded.
func (r *revision) judge(o *owner, before owner) {
	if r.basis == nil || r.mode == adopting && !o.isDeleted() {
		o.UnprovenAt = time.Time{}
	}
	if r.read != nil && !o.isDeleted() {
		r.judgeMembers(o)
	}
	if o.isLastPresumed() && !o.ForeignUntil.Equal(before.ForeignUntil) {
		o.Leftover = o.Leftover || before.Leftover
	}
}

// explain reports whether a read has found only recorded members, or after a save any. If it has
// found none, those of a new row may be yet to come.
func (m members) explain(read members) bool {
	switch {
	case len(read.Hashes) == 0:
		return m.AreGone
	case m.IsOneEnough:
		return !areDisjoint(m.Hashes, read.Hashes)
	}
	return isSubset(read.Hashes, m.Hashes)
}

// judgeMembers settles [owner.UnprovenAt] by a read, and records the members that it has found.
func (r *revision) judgeMembers(o *owner) {
	read := r.read.members
	isUnexplained := !o.UnprovenAt.IsZero() && read.Source == o.Members.Source && !o.Members.explain(read)
	switch {
	case isUnexplained && len(read.Hashes) > 0:
		o.presumeReplaced(o.UnprovenAt)
	case isUnexplained && r.mode != opening:
		// The members may be yet to come. Whoever opens the row before has access by its columns.
		return
	}
	o.UnprovenAt = time.Time{}
	if !read.isCached || read.Source != o.Members.Source { // Another node may have read them since.
		o.Members = o.Members.followedBy(read)
	}
}

// isUnjudged reports whether a record still waits for a read of its row.
func (r *revision) isUnjudged(o owner) bool {
	return r.read == nil && r.unconfirmed == nil && !o.isDeleted() && !o.UnprovenAt.IsZero()
}
