package oldrows

import (
	"encoding/binary"
	"hash/maphash"
)

var seed = maphash.MakeSeed()

// bucketOverhead is about what the map takes for a bucket.
const bucketOverhead = 48

// records maps encoded keys to encoded cells. A row of a few numbers takes some 20 bytes, and a map
// entry for each would take four times that. So the records whose keys have the same 16-bit hash
// share one string, which is searched from its start and copied for each change. Within the memory
// bound such a bucket has about a kilobyte.
//
// A record is the length of its key, the key, the length of its cells, and the cells. Empty cells
// mark a deleted row.
type records struct {
	buckets map[uint16]string
	bytes   int
}

func newRecords() *records { return &records{buckets: map[uint16]string{}} }

func bucketOf(key string) uint16 { return uint16(maphash.String(seed, key)) }

// cutRecord splits the first record off a bucket that is not empty.
func cutRecord(bucket string) (key, cells, rest string) {
	key, rest = cutField(bucket)
	cells, rest = cutField(rest)
	return key, cells, rest
}

func cutField(s string) (field, rest string) {
	size, n := binary.Uvarint([]byte(s[:min(len(s), binary.MaxVarintLen32)]))
	end := n + int(size)
	return s[n:end], s[end:]
}

func appendField(b []byte, field string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(field))), field...)
}

// take removes a key, and returns its cells. They are empty if it is unknown.
func (r *records) take(key string) (cells string) {
	id := bucketOf(key)
	bucket := r.buckets[id]
	for rest := bucket; rest != ""; {
		before := bucket[:len(bucket)-len(rest)]
		var found string
		found, cells, rest = cutRecord(rest)
		if found == key {
			r.setBucket(id, before+rest)
			return cells
		}
	}
	return ""
}

// add adds a key that the records do not have.
func (r *records) add(key, cells string) {
	var room [128]byte
	id := bucketOf(key)
	r.setBucket(id, r.buckets[id]+string(appendField(appendField(room[:0], key), cells)))
}

func (r *records) setBucket(id uint16, bucket string) {
	r.bytes += bucketSize(bucket) - bucketSize(r.buckets[id])
	if bucket == "" {
		delete(r.buckets, id)
	} else {
		r.buckets[id] = bucket
	}
}

func bucketSize(bucket string) int {
	if bucket == "" {
		return 0
	}
	return bucketOverhead + len(bucket)
}

// overlay applies newer records, and their marks of deleted rows.
func (r *records) overlay(newer *records) {
	for _, rest := range newer.buckets {
		for rest != "" {
			var key, cells string
			key, cells, rest = cutRecord(rest)
			r.take(key)
			if cells != "" {
				r.add(key, cells)
			}
		}
	}
}

// shrink evicts buckets at random until the rest fits.
func (r *records) shrink(maxBytes int) {
	for id := range r.buckets {
		if r.bytes <= maxBytes {
			return
		}
		r.setBucket(id, "")
	}
}
