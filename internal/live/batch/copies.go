package batch

import (
	"hash/maphash"
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
)

// maxCopyBytes bounds what [Copies] remembers, which includes rows that no result keeps.
const maxCopyBytes = 8 << 20

var keySeed = maphash.MakeSeed()

// Copies finds the equal rows that a read returns for different inputs, so that results keep a
// single copy. The zero value is ready.
type Copies struct {
	rows  map[uint64]row.Row // by the hash of the key, which is smaller than the key
	bytes int
}

// Share returns an earlier row that equals r, or else r. Nil copies remember nothing.
func (c *Copies) Share(t *row.Table, r row.Row) row.Row {
	if c == nil {
		return r
	}
	key := maphash.Comparable(keySeed, t.KeyOf(r))
	if first := c.rows[key]; slices.Equal(first, r) {
		return first
	}
	if c.rows == nil || c.bytes > maxCopyBytes {
		*c = Copies{rows: map[uint64]row.Row{}}
	}
	c.rows[key] = r
	for _, v := range r {
		c.bytes += 32 + len(v.Text())
	}
	return r
}
