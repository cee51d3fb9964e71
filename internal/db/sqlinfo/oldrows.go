package sqlinfo

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
)

// MaxOldRowBytes bounds the index that restores the old rows of one table, for the live results
// that do not keep them.
const MaxOldRowBytes = 64 << 20

// OldRowBytes estimates what a row takes in that index: the text of its key and of some columns.
func OldRowBytes(t *row.Table, columns row.Mask) int {
	bytes := 2
	for i, c := range t.Columns {
		if !columns.Has(i) && !slices.Contains(t.Key, i) {
			continue
		}
		switch c.Type.Kind {
		case row.Bool, row.Int, row.Numeric, row.Enum:
			bytes += 6
		case row.UUID:
			bytes += 37
		case row.Timestamp, row.TimestampTZ:
			bytes += 28
		default:
			bytes += 16
		}
	}
	return bytes
}
