package rowguard

import (
	"hash/maphash"
	"iter"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/tidewire/tidewire/live/feed"
)

const (
	// An overflow takes 4 MiB. With overflowDeletions in it, it mistakes one in five million other
	// rows for a deleted one.
	overflowBits      = 1 << 25
	bitsPerDeletion   = 16
	overflowDeletions = 1_000_000
	// maxOverflows bounds those of one pattern. The last takes any number of deletions, and so
	// fails closed: it makes more mistakes, but forgets nothing.
	maxOverflows = 8
	// overflowPause separates two bursts, so that the second does not postdate the first.
	overflowPause = time.Minute
)

// overflow is a Bloom filter of the rows of one pattern whose deletions found no room in the queue.
// A row in it counts as deleted at the time of the last of them. It lasts until
// [ledger.drainOverflows] has put that in the record of each row with data.
//
// The ledger's mutex guards it until it is sealed. It does not change after that.
type overflow struct {
	seed     maphash.Seed
	bits     []byte
	count    int
	deletion rowEvent
	isSealed bool
}

// bitsOf yields an index and a mask for each bit of a row, which is given by [rowID.logName].
func (f *overflow) bitsOf(record string) iter.Seq2[uint64, byte] {
	return func(yield func(uint64, byte) bool) {
		hash := maphash.String(f.seed, record)
		sequence := rand.NewPCG(hash, hash)
		for range bitsPerDeletion {
			bit := sequence.Uint64() % overflowBits
			if !yield(bit/8, 1<<(bit%8)) {
				return
			}
		}
	}
}

func (f *overflow) add(record string, e rowEvent) {
	for i, mask := range f.bitsOf(record) {
		f.bits[i] |= mask
	}
	f.count++
	f.deletion = rowEvent{
		op: feed.Delete, position: max(f.deletion.position, e.position), deletedBy: time.Now(),
		withRelated: f.deletion.withRelated || e.withRelated, replayed: true,
	}
}

func (f *overflow) has(record string) bool {
	for i, mask := range f.bitsOf(record) {
		if f.bits[i]&mask == 0 {
			return false
		}
	}
	return true
}

func (f *overflow) hasRoom() bool {
	return !f.isSealed && f.count < overflowDeletions && time.Since(f.deletion.deletedBy) < overflowPause
}

// overflowLocked keeps a deletion for which the queue has no room.
func (l *ledger) overflowLocked(id rowID, deletion rowEvent) {
	all := l.overflows[id.scope]
	if len(all) < maxOverflows && !slices.ContainsFunc(all, (*overflow).hasRoom) {
		all = append(all, &overflow{seed: maphash.MakeSeed(), bits: make([]byte, overflowBits/8)})
		l.overflows[id.scope] = all
		notify(l.overflowed)
	}
	all[len(all)-1].add(id.logName(), deletion)
	delete(l.verified, id)
}

// overflowedLocked returns the deletions of a row that are in overflows, and not among its queued
// events. They come after those events.
func (l *ledger) overflowedLocked(id rowID, queued []rowEvent) (deletions []rowEvent) {
	for _, f := range l.overflows[id.scope] {
		isQueued := func(e rowEvent) bool { return isDeletion(e) && e.position >= f.deletion.position }
		if f.has(id.logName()) && !slices.ContainsFunc(queued, isQueued) {
			deletions = append(deletions, f.deletion)
		}
	}
	return deletions
}
