package queries

import (
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/live"
)

// maxPartBytes bounds one part, so that other frames of the connection pass between the parts.
const maxPartBytes = 64 << 10

// transfer is a frame that travels to one subscriber in parts. It is immutable.
//
// The hub asks for the next part when the connection has room, and asks again for one that it could
// not queue. So the progress is kept in the tag of the hub's position, whose offset moves only with
// the last part.
type transfer struct {
	id    uint64 // unique within the subscription
	after uint64 // the subscriber's offset until the last part is queued
	frame live.Frame
	sums  []uint32 // of the rows of a snapshot, or nil
	lease lease
	began time.Time
	// restarts counts the frames that were abandoned before this one, at the same offset.
	restarts int
}

// sent returns how many bytes of the frame were queued before a position.
func (t *transfer) sent(at hub.Position) int {
	digits, own := strings.CutPrefix(at.Tag, t.tagPrefix())
	if !own {
		return 0
	}
	n, _ := strconv.Atoi(digits) // part wrote them
	return n
}

func (t *transfer) tagPrefix() string { return strconv.FormatUint(t.id, 10) + ":" }

// part returns the part that begins at a byte of the frame, in a message of about size bytes.
func (t *transfer) part(qid string, from, size int) hub.Replayed {
	message, end := appendPart(make([]byte, 0, size+32), qid, t.frame.Payload, from, size)
	if end == len(t.frame.Payload) {
		return hub.Replayed{Offset: t.frame.Version, Payload: message, Moved: true}
	}
	return hub.Replayed{Offset: t.after, Payload: message, Moved: true, Tag: t.tagPrefix() + strconv.Itoa(end)}
}

// appendPart appends a part with the text from an index on, and returns where the next one begins.
// It stops at the first boundary between characters after the message has reached size bytes.
func appendPart(dst []byte, qid string, text []byte, from, size int) (message []byte, end int) {
	dst = append(dst, `{"type":"part","qid":"`...)
	dst = append(dst, qid...)
	dst = append(dst, `","text":"`...)
	for end = from; end < len(text); end++ {
		b := text[end]
		if len(dst) >= size && end > from && utf8.RuneStart(b) {
			break
		}
		switch {
		case b == '"' || b == '\\':
			dst = append(dst, '\\', b)
		case b < ' ': // white space in a json column
			dst = fmt.Appendf(dst, `\u%04x`, b)
		default:
			dst = append(dst, b)
		}
	}
	dst = append(dst, '"')
	if from == 0 {
		dst = append(dst, `,"first":true`...)
	}
	if end == len(text) {
		dst = append(dst, `,"last":true`...)
	}
	return append(dst, '}'), end
}

// frameID identifies an encoded frame, which subscribers may share.
type frameID struct {
	entry    *live.Entry
	version  uint64
	snapshot bool
	edited   bool
	only     *subscription // the one subscriber that it was made for, or nil
}

// lease is a subscriber's share in the memory of a frame.
type lease struct {
	frame frameID
	bytes int
}

// transferBudget bounds the bytes of the frames that a node sends in parts at one time. A frame
// counts once, however many subscribers receive it.
type transferBudget struct {
	mu     sync.Mutex // guards below; taken after the lock of any lists
	used   int
	frames map[frameID]frameUse
}

type frameUse struct{ bytes, leases int }

// take reports whether a frame fits within limit, and counts it if so. One frame always fits.
func (b *transferBudget) take(l lease, limit int) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	use, shared := b.frames[l.frame]
	if !shared {
		if b.used > 0 && b.used+l.bytes > limit {
			return false
		}
		use.bytes = l.bytes
		b.used += l.bytes
	}
	if b.frames == nil {
		b.frames = map[frameID]frameUse{}
	}
	use.leases++
	b.frames[l.frame] = use
	return true
}

func (b *transferBudget) release(l lease) {
	b.mu.Lock()
	defer b.mu.Unlock()
	use := b.frames[l.frame]
	use.leases--
	if use.leases > 0 {
		b.frames[l.frame] = use
		return
	}
	b.used -= use.bytes
	delete(b.frames, l.frame)
}
