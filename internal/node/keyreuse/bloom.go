package keyreuse

import (
	"crypto/sha256"
	"encoding/binary"
	"iter"
	"math/rand/v2"
)

// The journal stores filters, so these and the hash must not change.
const (
	bloomBytes  = 4 << 20
	bitsPerItem = 16
)

// bloomFilter is a set that may report items which were never added. A nil filter is empty.
type bloomFilter []byte

func newBloomFilter() bloomFilter { return make(bloomFilter, bloomBytes) }

// bitsOf yields an index and a mask for each bit of an item.
func bitsOf(item string) iter.Seq2[uint64, byte] {
	return func(yield func(uint64, byte) bool) {
		hash := sha256.Sum256([]byte(item))
		sequence := rand.NewPCG(binary.BigEndian.Uint64(hash[:]), binary.BigEndian.Uint64(hash[8:]))
		for range bitsPerItem {
			bit := sequence.Uint64() % (8 * bloomBytes)
			if !yield(bit/8, 1<<(bit%8)) {
				return
			}
		}
	}
}

func (b bloomFilter) add(item string) {
	for i, mask := range bitsOf(item) {
		b[i] |= mask
	}
}

func (b bloomFilter) addAll(other bloomFilter) {
	for i, bits := range other {
		b[i] |= bits
	}
}

func (b bloomFilter) has(item string) bool {
	if b == nil {
		return false
	}
	for i, mask := range bitsOf(item) {
		if b[i]&mask == 0 {
			return false
		}
	}
	return true
}

func (b bloomFilter) isValid() bool { return b == nil || len(b) == bloomBytes }
