package client

import (
	"encoding/json"
	"fmt"
	"reflect"
)

// offerLocked returns the member "have" of a subscribe, and keeps the rows that it lists. They are
// those of the newest live window of the same paginated list, which the server then leaves out.
func (r *rows) offerLocked() string {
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
	have := make([]byte, 0, 8*count)
	for _, sum := range source.list.sums[:count] {
		have = fmt.Appendf(have, "%08x", uint32(sum))
	}
	return string(have)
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
