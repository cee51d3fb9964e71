package keyreuse

import (
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
)

const (
	// With overflowDeletions in it, a filter mistakes one in five million other rows for its own.
	overflowDeletions = 1_000_000
	// maxOverflows bounds those of one pattern. The last takes any number of deletions, and so
	// fails closed: it makes more mistakes, but forgets nothing.
	maxOverflows = 8
	// overflowPause separates two bursts, so that the second does not postdate the first.
	overflowPause = time.Minute
)

// overflow stands for deletions of one pattern's rows that are not in the queue, usually for lack
// of room. A row in it counts as deleted at the time of the last of them. It lasts until
// [Ledger.drainOverflows] has put that in the record of each row with data.
//
// The ledger's mutex guards it. Its rows do not change once it is sealed.
type overflow struct {
	seed string
	// deleted is nil if the table was truncated.
	deleted bloomFilter
	// spared has the rows that their transaction has inserted again. It may be nil.
	spared   bloomFilter
	count    int
	deletion rowEvent
	isSealed bool
}

func (l *Ledger) newFilter() *overflow { return &overflow{seed: l.seed, deleted: newBloomFilter()} }

func (f *overflow) isTruncation() bool { return f.deleted == nil }

// has takes a row by its [rowID.logName], as the other methods do.
func (f *overflow) has(record string) bool {
	return f.isTruncation() || f.deleted.has(f.seed+record) && !f.spared.has(f.seed+record)
}

func (f *overflow) hasRoomFor(record string) bool {
	return f.count < overflowDeletions && !f.spared.has(f.seed+record)
}

// add fails closed where there is no room: no row is spared then.
func (f *overflow) add(record string) {
	if !f.hasRoomFor(record) {
		f.spared = nil
	}
	f.deleted.add(f.seed + record)
	f.count++
}

// spare does nothing in a filter that is too full, since mistakes would let deletions through.
func (f *overflow) spare(record string) {
	if f.count > overflowDeletions || !f.has(record) {
		return
	}
	if f.spared == nil {
		f.spared = newBloomFilter()
	}
	f.spared.add(f.seed + record)
}

// extendTo makes the overflow's deletion as late as another.
func (f *overflow) extendTo(e rowEvent) {
	withRelated := f.deletion.withRelated || e.withRelated
	if e.position >= f.deletion.position {
		f.deletion = rowEvent{op: feed.Delete, position: e.position, deletedBy: e.deletedBy, unrecordedBy: e.unrecordedBy, replayed: true}
	}
	f.deletion.withRelated = withRelated
	f.deletion.isJournaled = false
}

// absorb takes over the deletions of an overflow with the same seed.
func (f *overflow) absorb(other *overflow) {
	f.deleted.addAll(other.deleted)
	f.spared = nil
	f.count += other.count
	f.extendTo(other.deletion)
}

func (f *overflow) isGrowing() bool {
	return !f.isTruncation() && !f.isSealed && time.Since(f.deletion.deletedBy) < overflowPause
}

// openOverflowLocked returns the last unsealed overflow with a seed, or nil. A truncation has none.
func (l *Ledger) openOverflowLocked(scope, seed string) *overflow {
	for _, f := range slices.Backward(l.overflows[scope]) {
		if f.seed == seed && !f.isSealed {
			return f
		}
	}
	return nil
}

// addOverflowLocked joins truncations, and also filters once there are too many.
func (l *Ledger) addOverflowLocked(scope string, f *overflow) {
	open := l.openOverflowLocked(scope, f.seed)
	if open != nil && (f.isTruncation() || len(l.overflows[scope]) >= maxOverflows) {
		open.absorb(f)
	} else {
		l.overflows[scope] = append(l.overflows[scope], f)
	}
	notify(l.overflowed)
}

// overflowLocked keeps a deletion for which the queue has no room.
func (l *Ledger) overflowLocked(id rowID, deletion rowEvent) {
	record, f := id.logName(), l.openOverflowLocked(id.scope, l.seed)
	if f == nil || len(l.overflows[id.scope]) < maxOverflows && !(f.isGrowing() && f.hasRoomFor(record)) {
		f = l.newFilter()
		l.addOverflowLocked(id.scope, f)
	}
	f.add(record)
	deletion.deletedBy = time.Now()
	f.extendTo(deletion)
	l.forgetLocked(id)
}

// overflowedLocked returns the deletions of a row that are in overflows, and not among its queued
// events.
func (l *Ledger) overflowedLocked(id rowID, queued []rowEvent) (deletions []rowEvent) {
	for _, f := range l.overflows[id.scope] {
		isQueued := func(e rowEvent) bool { return isDeletion(e) && e.position == f.deletion.position }
		if f.has(id.logName()) && !slices.ContainsFunc(queued, isQueued) {
			deletions = append(deletions, f.deletion)
		}
	}
	return deletions
}
