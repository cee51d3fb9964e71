package rowguard

import (
	cryptorand "crypto/rand"
	"crypto/sha256"
	"encoding/binary"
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

// extent says which rows of its pattern an [overflow] is about. The journal stores these numbers.
type extent uint8

const (
	listedRows  extent = iota // those in its Bloom filter
	allRows                   // the table was emptied
	missingRows               // those that a read does not find, or whose key is inserted later
)

// overflow stands for deletions of one pattern's rows that are not in the queue, usually for lack
// of room. A row in it counts as deleted at the time of the last of them. It lasts until
// [ledger.drainOverflows] has put that in the record of each row with data.
//
// The ledger's mutex guards it. Its rows do not change once it is sealed.
type overflow struct {
	extent   extent
	seed     string
	bits     []byte
	count    int
	deletion rowEvent
	isSealed bool
}

func newFilter() *overflow {
	return &overflow{extent: listedRows, seed: cryptorand.Text(), bits: make([]byte, overflowBits/8)}
}

// bitsOf yields an index and a mask for each bit of a row, which is given by [rowID.logName].
func (f *overflow) bitsOf(record string) iter.Seq2[uint64, byte] {
	return func(yield func(uint64, byte) bool) {
		hash := sha256.Sum256([]byte(f.seed + record))
		sequence := rand.NewPCG(binary.BigEndian.Uint64(hash[:]), binary.BigEndian.Uint64(hash[8:]))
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

func (f *overflow) mayHave(record string) bool {
	if f.extent != listedRows {
		return true
	}
	for i, mask := range f.bitsOf(record) {
		if f.bits[i]&mask == 0 {
			return false
		}
	}
	return true
}

func (f *overflow) isOpenFilter() bool { return f.extent == listedRows && !f.isSealed }

func (f *overflow) isGrowing() bool {
	return f.isOpenFilter() && time.Since(f.deletion.deletedBy) < overflowPause
}

// overflowLocked keeps a deletion for which the queue has no room.
func (l *ledger) overflowLocked(id rowID, deletion rowEvent) {
	all := l.overflows[id.scope]
	var last *overflow
	for _, f := range all {
		if f.isOpenFilter() {
			last = f
		}
	}
	if last == nil || len(all) < maxOverflows && (!last.isGrowing() || last.count >= overflowDeletions) {
		last = newFilter()
		l.addOverflowLocked(id.scope, last)
	}
	last.add(id.logName(), deletion)
	delete(l.verified, id)
}

// overflowedLocked returns the deletions of a row that are in overflows, and not among its queued
// events.
func (l *ledger) overflowedLocked(id rowID, queued []rowEvent) (deletions []rowEvent) {
	for _, f := range l.overflows[id.scope] {
		isQueued := func(e rowEvent) bool { return isDeletion(e) && e.position == f.deletion.position }
		if f.extent != missingRows && f.mayHave(id.logName()) && !slices.ContainsFunc(queued, isQueued) {
			deletions = append(deletions, f.deletion)
		}
	}
	return deletions
}
