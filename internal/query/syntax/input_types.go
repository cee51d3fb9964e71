package syntax

import "github.com/tidewire/tidewire/internal/db/row"

// TakesEveryValue reports whether an input of a query can equal each stored value of a kind.
// declared is the name of its type or empty, and isBounded means that max limits its length.
func TakesEveryValue(declared string, isBounded bool, stored row.Kind) bool {
	mayBeText := stored == row.Text || stored == row.Dynamic || stored == row.Opaque || declared == "text"
	if isBounded && mayBeText {
		return false
	}
	switch declared {
	case "":
		return true
	case "text":
		return stored == row.Text || stored == row.UUID || stored == row.Enum || stored == row.Int
	case "number":
		return stored == row.Int || stored == row.Float || stored == row.Numeric
	case "bytes":
		return stored == row.Bytes
	}
	return KindOf(declared) == stored
}
