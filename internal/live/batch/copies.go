package batch

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
)

// maxCopyBytes bounds what [Copies] remembers, which includes rows that no result keeps.
const maxCopyBytes = 8 << 20

// Copies finds the equal rows that a read returns for different inputs, so that results keep a
// single copy. The zero value is ready.
type Copies struct {
	rows  map[row.Value]row.Row
	bytes int
}

// Share returns an earlier row that equals r, or else r.
func (c *Copies) Share(t *row.Table, r row.Row) row.Row {
	key := t.KeyOf(r)
	if first := c.rows[key]; slices.Equal(first, r) {
		return first
	}
	if c.rows == nil || c.bytes > maxCopyBytes {
		*c = Copies{rows: map[row.Value]row.Row{}}
	}
	c.rows[key] = r
	for _, v := range r {
		c.bytes += 32 + len(v.Text())
	}
	return r
}
