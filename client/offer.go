package client

import (
	"encoding/json"
	"fmt"
	"reflect"

	"github.com/tidewire/tidewire/internal/db/row"
)

// offerLocked returns the member "have" of a subscribe, and keeps the rows that it lists. They are
// those of the newest live window of the same paginated list, which the server then leaves out.
func (r *rows) offerLocked() string {
	r.offered = nil
	if r.afresh {
		return ""
	}
	var source *rows
	for other := range r.c.liveRowsLocked() {
		usable := other != r && other.name == r.name && other.page.Page.Max > 0 && !other.behind
		if usable && (source == nil || other.seq > source.seq) && sameList(r.input, other.input) {
			source = other
		}
	}
	if source == nil {
		return ""
	}
	// A row takes 8 bytes, and the list at most half of a frame.
	count := min(len(source.list.rows), r.c.conn.limits.FrameBytes/16)
	if count == 0 {
		return ""
	}
	r.offered = source.list.rows[:count]
	return string(shortSums(source.list.sums[:count]))
}

// shortSums returns the last 8 hex digits of each checksum.
func shortSums(sums []uint64) []byte {
	digits := make([]byte, 0, 8*len(sums))
	for _, sum := range sums {
		digits = fmt.Appendf(digits, "%08x", uint32(sum))
	}
	return digits
}

// fits reports whether a list has the checksums of the snapshot from whose items it was made.
func (l list) fits(m *incoming) bool {
	if m.Sum != l.digest() {
		return false
	}
	return m.OrderSum == fmt.Sprintf("%016x", row.Checksum(shortSums(l.sums)))
}

// sameList reports whether two inputs differ at most in the window that they choose.
func sameList(a, b json.RawMessage) bool {
	return reflect.DeepEqual(withoutWindow(a), withoutWindow(b))
}

func withoutWindow(input json.RawMessage) map[string]json.RawMessage {
	members := map[string]json.RawMessage{}
	_ = json.Unmarshal(input, &members) // an empty input has no members
	for _, name := range [...]string{"limit", "from", "reverse"} {
		delete(members, name)
	}
	return members
}
