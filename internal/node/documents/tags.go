package documents

import (
	"fmt"
	"hash/crc32"
	"iter"
	"time"

	"github.com/tidewire/tidewire/internal/node/documents/yupdate"
	"github.com/tidewire/tidewire/live/row"
)

// A tag ties the copies of a document to its row where the row's record can be lost, as when
// PostgreSQL's role may not create tables. Like a stamp, it is a collected range that Yjs keeps in
// every copy. It is stored among the edits, and so is deleted with the row. A copy whose tag the
// document lacks is therefore from a deleted row, or from before a restore.
//
// A tag holds only a hash of the document's identity and the time at which it was made. Tags are
// stored in documents and on devices, so this encoding must never change:
//
//	length = shortestTag + hash * ticksPerSecond + the tick within the second
//	client = the second XOR a hash of the length
const (
	shortestTag    = 1<<30 + 1<<28
	tagHashes      = 1 << 20
	ticksPerSecond = 250
	tagTick        = time.Second / ticksPerSecond
)

// tagRange is the shortest length of one document's tags. Other tags have come with an import from
// another document, and mean nothing.
type tagRange uint64

func tagRangeOf(updates row.Name, key []row.Value) tagRange {
	hash := crc32.ChecksumIEEE([]byte(updates.Table+" "+keyText(key))) % tagHashes
	return tagRange(shortestTag + hash*ticksPerSecond)
}

func (r tagRange) has(length uint64) bool {
	return length >= uint64(r) && length < uint64(r)+ticksPerSecond
}

// secondMask gives different ids to the tags of one second, which Yjs would otherwise merge.
func secondMask(length uint64) uint64 { return uint64(crc32.ChecksumIEEE(fmt.Append(nil, length))) }

// tag is a decoded tag.
type tag struct {
	client, length uint64
	madeAt         time.Time
}

func (t tag) update() *yupdate.Update { return yupdate.Collected(t.client, uint32(t.length)) }

// tagAt rounds the time up, so that a tag is never older than the record that was made before it.
func (r tagRange) tagAt(now time.Time) tag {
	at := now.Add(tagTick)
	length := uint64(r) + uint64(time.Duration(at.Nanosecond())/tagTick)
	return r.decode(uint64(at.Unix())^secondMask(length), length)
}

func (r tagRange) newTag(now time.Time) *yupdate.Update { return r.tagAt(now).update() }

func (r tagRange) decode(client, length uint64) tag {
	ticks := time.Duration(length - uint64(r))
	return tag{client, length, time.Unix(int64(client^secondMask(length)), 0).Add(ticks * tagTick)}
}

// first returns any tag of an update, which may be nil.
func (r tagRange) first(update *yupdate.Update) (_ tag, found bool) {
	if update == nil {
		return tag{}, false
	}
	for t := range r.in(update) {
		return t, true
	}
	return tag{}, false
}

// in yields the tags of an update.
func (r tagRange) in(update *yupdate.Update) iter.Seq[tag] {
	return func(yield func(tag) bool) {
		for author := range update.Authors() {
			if r.has(author.Collected) && !yield(r.decode(author.Client, author.Collected)) {
				return
			}
		}
	}
}

// inVector yields the tags of a state vector.
func (r tagRange) inVector(vector []byte) iter.Seq[tag] {
	return func(yield func(tag) bool) {
		for client, clock := range clocksOf(vector) {
			if r.has(clock) && !yield(r.decode(client, clock)) {
				return
			}
		}
	}
}

// clocksOf yields each client of a state vector with its clock.
func clocksOf(vector []byte) iter.Seq2[uint64, uint64] {
	return func(yield func(client, clock uint64) bool) {
		reader := yupdate.NewReader(vector)
		for range reader.Count() {
			if !yield(reader.Number(), reader.Number()) {
				return
			}
		}
	}
}
