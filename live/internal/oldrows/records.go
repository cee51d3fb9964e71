package oldrows

import (
	"hash/maphash"
	"strings"

	"github.com/tidewire/tidewire/internal/sqlinfo"
)

var seed = maphash.MakeSeed()

// records maps encoded keys to encoded cells. Each record is one string, the key followed by the
// cells, under the hash of the key. Of two keys with the same hash only one is kept, which is safe
// because an index may lack rows.
type records struct {
	byHash map[uint64]string // an empty string marks a deleted row
	bytes  int
}

func newRecords() *records { return &records{byHash: map[uint64]string{}} }

// get returns an empty string if the key is unknown.
func (r *records) get(key string) (cells string) {
	cells, found := strings.CutPrefix(r.byHash[maphash.String(seed, key)], key)
	if !found {
		return ""
	}
	return cells
}

func (r *records) put(key, cells string) { r.set(maphash.String(seed, key), key+cells) }

// markDeleted deletes a key, and also makes [records.overlay] delete it.
func (r *records) markDeleted(key string) { r.set(maphash.String(seed, key), "") }

func (r *records) delete(key string) { r.remove(maphash.String(seed, key)) }

func (r *records) set(hash uint64, record string) {
	r.remove(hash)
	r.byHash[hash] = record
	r.bytes += sqlinfo.OldRowOverhead + len(record)
}

func (r *records) remove(hash uint64) {
	if record, found := r.byHash[hash]; found {
		delete(r.byHash, hash)
		r.bytes -= sqlinfo.OldRowOverhead + len(record)
	}
}

// overlay applies newer records, and their marks of deleted rows.
func (r *records) overlay(newer *records) {
	for hash, record := range newer.byHash {
		if record == "" {
			r.remove(hash)
		} else {
			r.set(hash, record)
		}
	}
}

// shrink evicts records at random until the rest fits.
func (r *records) shrink(maxBytes int) {
	for hash := range r.byHash {
		if r.bytes <= maxBytes {
			return
		}
		r.remove(hash)
	}
}
