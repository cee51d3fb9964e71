package durable

import (
	"encoding/base64"
	"encoding/json"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/wire"
)

// On a session, a stream looks like a channel with history, so that whatever shares or carries a
// connection needs to know nothing about streams. spec/protocol.md describes the messages.
//
// An entry is sent in parts if it is large. The offset of a message is that of its entry times
// partsPerEntry. For any part but the last it is that of the entry before, plus the number of parts
// so far. For example, entry 3 in three parts has the offsets 129, 130 and 192.
const (
	partBytes     = 32 << 10 // In base64, it fits into the smallest queue.
	partsPerEntry = 64
)

func channelOf(name string) string { return wire.StreamPrefix + name }

// message is one entry of a stream, as a session gets it.
type message struct {
	channel string
	offset  uint64
	state   state
	data    []byte
	// behind says that the entries after this one are already on their way.
	behind bool
}

func (m *message) parts() int { return max(1, (len(m.data)+partBytes-1)/partBytes) }

// encode returns a part, counted from 0.
func (m *message) encode(part int) []byte {
	last := part == m.parts()-1
	data := m.data[part*partBytes : min(len(m.data), (part+1)*partBytes)]
	after := (m.offset-1)*partsPerEntry + uint64(part)
	offset := after + 1
	if last {
		offset = m.offset * partsPerEntry
	}
	continues := part > 0 || m.state.fragment > 1
	more := !last || m.state.more

	b := make([]byte, 0, len(m.channel)+len(data)+128)
	b = append(append(b, `{"type":"message","channel":"`...), m.channel...)
	b = strconv.AppendUint(append(b, `","after":`...), after, 10)
	b = strconv.AppendUint(append(b, `,"offset":`...), offset, 10)
	switch {
	case len(data) == 0:
	case !continues && !more && mediaType(m.state.contentType) == jsonType:
		b = append(append(append(b, `,"data":[`...), data...), ']')
	default:
		contentType, _ := json.Marshal(m.state.contentType) // A string always encodes.
		b = append(append(b, `,"contentType":`...), contentType...)
		b = append(base64.StdEncoding.AppendEncode(append(b, `,"bytes":"`...), data), '"')
	}
	b = appendFlag(b, "continues", continues)
	b = appendFlag(b, "more", more)
	b = appendFlag(b, "behind", m.behind)
	if by := m.state.phase.closedBy(); last && by != "" {
		b = append(append(append(b, `,"closedBy":"`...), by...), '"')
	}
	return append(b, '}')
}

func appendFlag(b []byte, name string, set bool) []byte {
	if !set {
		return b
	}
	return append(append(append(b, `,"`...), name...), `":true`...)
}

// replay returns the parts from one on. The hub counts whole entries, so the position behind any
// other part is kept in its tag.
func (m *message) replay(epoch string, from int) []hub.Replayed {
	parts := m.parts()
	if parts == 1 {
		return []hub.Replayed{{Offset: m.offset, Payload: m.encode(0), Moved: from > 0, Tag: epoch}}
	}
	var replayed []hub.Replayed
	for part := from; part < parts-1; part++ {
		replayed = append(replayed, hub.Replayed{Offset: m.offset - 1, Payload: m.encode(part), Moved: true, Tag: tagOf(epoch, part+1)})
	}
	return append(replayed, hub.Replayed{Offset: m.offset, Payload: m.encode(parts - 1), Moved: true, Tag: epoch})
}

// tagOf returns the hub's tag for a reader that has some parts of the next entry.
func tagOf(epoch string, parts int) string {
	if parts == 0 {
		return epoch
	}
	return epoch + "\x00" + strconv.Itoa(parts)
}

func parseTag(tag string) (epoch string, parts int) {
	epoch, number, _ := strings.Cut(tag, "\x00")
	parts, _ = strconv.Atoi(number) // Without a number it is zero.
	return epoch, parts
}
