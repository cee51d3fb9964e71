package fallback

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"strconv"

	"github.com/gobwas/ws"

	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/node/browser"
)

// closeMark comes before the close event in the bytes that the hub writes. JSON cannot contain it.
const closeMark = 0

// eventEnd ends each frame, which has no other line break.
const eventEnd = "\n\n"

// closing is a close code with its reason, in either direction.
type closing struct {
	Code   uint16 `json:"code"`
	Reason string `json:"reason"`
}

// framing writes server-sent events. They have no number of their own, so that all subscribers
// share the bytes of a publication. What the client sends reaches the hub as WebSocket frames, and
// so passes the same checks.
func framing() hub.Framing {
	return hub.Framing{Message: appendEvent, Close: closeEvent, Read: hub.WebSocket().Read}
}

// appendEvent puts a frame on one line. In JSON, a line break can only be white space.
func appendEvent(dst, payload []byte) []byte {
	dst = append(dst, "data: "...)
	start := len(dst)
	dst = append(dst, payload...)
	if bytes.IndexByte(payload, '\n') >= 0 || bytes.IndexByte(payload, '\r') >= 0 {
		for i := start; i < len(dst); i++ {
			if dst[i] == '\n' || dst[i] == '\r' {
				dst[i] = ' '
			}
		}
	}
	return append(dst, eventEnd...)
}

func closeEvent(r hub.Reason) []byte {
	data, _ := json.Marshal(closing{r.Code, r.Text}) // A number and a string always encode.
	return browser.Event{Type: "close", Data: data}.Append([]byte{closeMark})
}

// openEvent begins each response, and says how many frames came before it.
func openEvent(after uint64) []byte {
	return browser.Event{Type: "open", Data: strconv.AppendUint(nil, after, 10)}.Append(nil)
}

// writeClientFrame writes a frame as a WebSocket client would. Its mask is zero.
func writeClientFrame(b *bytes.Buffer, op ws.OpCode, payload string) {
	// A buffer takes everything.
	_ = ws.WriteHeader(b, ws.Header{Fin: true, OpCode: op, Masked: true, Length: int64(len(payload))})
	b.WriteString(payload)
}

func (c closing) payload() string {
	return string(binary.BigEndian.AppendUint16(nil, c.Code)) + c.Reason
}
