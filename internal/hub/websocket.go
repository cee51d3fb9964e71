package hub

import (
	"encoding/binary"
	"strings"
	"unicode/utf8"

	"github.com/gobwas/ws"
)

// WebSocket is the framing of RFC 6455, with text messages. Forms that [Options.Framings] does not
// name have it. A protocol whose ping is a message changes that field:
//
//	f := hub.WebSocket()
//	f.Ping = f.Message(nil, []byte("{}"))
func WebSocket() Framing {
	return Framing{
		Message: func(dst, payload []byte) []byte { return appendFrame(dst, ws.OpText, payload) },
		Ping:    appendFrame(nil, ws.OpPing, nil),
		Close:   closeFrame,
		Read:    readFrames,
	}
}

// appendFrame appends a frame as a server sends it: unmasked, unfragmented.
func appendFrame(dst []byte, op ws.OpCode, payload []byte) []byte {
	n := len(payload)
	dst = append(dst, 0x80|byte(op))
	switch {
	case n < 126:
		dst = append(dst, byte(n))
	case n < 1<<16:
		dst = append(dst, 126, byte(n>>8), byte(n))
	default:
		dst = append(dst, 127, 0, 0, 0, 0, byte(n>>24), byte(n>>16), byte(n>>8), byte(n))
	}
	return append(dst, payload...)
}

func closeFrame(r Reason) []byte {
	switch r.Code {
	case 0, 1005, 1006, 1015: // not to be sent
		return appendFrame(nil, ws.OpClose, nil)
	}
	text := r.Text
	if len(text) > 123 {
		text = strings.ToValidUTF8(text[:123], "")
	}
	return appendFrame(nil, ws.OpClose, append(binary.BigEndian.AppendUint16(nil, r.Code), text...))
}

// header is a frame header from a client.
type header struct {
	fin    bool
	rsv    byte
	op     ws.OpCode
	masked bool
	mask   [4]byte
	length int64
	size   int // of the header itself
}

// parseHeader reads a frame header. ok is false if data is too short to tell.
func parseHeader(data []byte) (h header, ok bool) {
	if len(data) < 2 {
		return h, false
	}
	h.fin = data[0]&0x80 != 0
	h.rsv = data[0] >> 4 & 7
	h.op = ws.OpCode(data[0] & 15)
	h.masked = data[1]&0x80 != 0
	h.length = int64(data[1] & 0x7f)
	h.size = 2
	switch h.length {
	case 126:
		if len(data) < 4 {
			return h, false
		}
		h.length = int64(binary.BigEndian.Uint16(data[2:]))
		h.size = 4
	case 127:
		if len(data) < 10 {
			return h, false
		}
		h.length = int64(binary.BigEndian.Uint64(data[2:])) // a negative one is refused by checkHeader
		h.size = 10
	}
	if h.masked {
		if len(data) < h.size+4 {
			return h, false
		}
		copy(h.mask[:], data[h.size:])
		h.size += 4
	}
	return h, true
}

// checkHeader holds a header against RFC 6455 and the limit. It returns what is wrong, or nil.
func (c *Conn) checkHeader(h header) *Reason {
	var op ws.OpCode // of the message that is incomplete
	begun := 0
	if c.in != nil {
		op, begun = c.in.op, len(c.in.message)
	}
	control := h.op >= ws.OpClose
	switch {
	case h.rsv != 0 && !(c.deflate && h.rsv == deflateBit && !control && h.op != ws.OpContinuation):
		return fault("reserved bits")
	case !h.masked:
		return fault("unmasked frame")
	case h.op > ws.OpBinary && h.op < ws.OpClose || h.op > ws.OpPong:
		return fault("reserved opcode")
	case control && !h.fin:
		return fault("fragmented control frame")
	case control && h.length > 125:
		return fault("control frame too long")
	case h.op == ws.OpContinuation && op == 0:
		return fault("continuation without a beginning")
	case !control && h.op != ws.OpContinuation && op != 0:
		return fault("message inside a message")
	case h.length < 0:
		return fault("bad length")
	case !control && h.length+int64(begun) > int64(c.hub.opts.MaxMessageBytes):
		return tooBig
	}
	return nil
}

// fault is a violation of the protocol.
func fault(text string) *Reason { return &Reason{Code: 1002, Text: text} }

// readFrames is the Read of [WebSocket].
func readFrames(c *Conn, data []byte) (taken int, end *Reason) {
	for end == nil {
		h, ok := parseHeader(data[taken:])
		if !ok {
			break
		}
		if end = c.checkHeader(h); end != nil {
			break
		}
		start := taken + h.size
		stop := start + int(h.length)
		if len(data) < stop {
			break
		}
		payload := data[start:stop:stop]
		taken = stop
		ws.Cipher(payload, h.mask, 0)
		end = c.readFrame(h, payload)
	}
	return taken, end
}

// readFrame handles one whole frame.
func (c *Conn) readFrame(h header, payload []byte) (end *Reason) {
	switch h.op {
	case ws.OpPing:
		_ = c.sendFrame(&frame{data: appendFrame(nil, ws.OpPong, payload), urgent: true})
		return nil
	case ws.OpPong:
		return nil
	case ws.OpClose:
		return peerClose(payload)
	}
	binary, compressed := h.op == ws.OpBinary, h.rsv == deflateBit
	if h.op == ws.OpContinuation || !h.fin {
		in := c.incomplete()
		if in.op == 0 {
			in.op, in.deflate = h.op, compressed
		}
		in.message = append(in.message, payload...)
		if !h.fin {
			return nil
		}
		payload, binary, compressed = in.message, in.op == ws.OpBinary, in.deflate
		in.message, in.op = nil, 0
	}
	if !compressed {
		return c.readMessage(binary, payload)
	}
	bad := inflate(payload, c.hub.opts.MaxMessageBytes, func(p []byte) { end = c.readMessage(binary, p) })
	if bad != nil {
		return bad
	}
	return end
}

func (c *Conn) readMessage(binary bool, payload []byte) (end *Reason) {
	if !binary && !utf8.Valid(payload) {
		return &Reason{Code: 1007, Text: "text is not UTF-8"}
	}
	c.Receive(binary, payload)
	return nil
}

// peerClose is what the payload of a close frame says.
func peerClose(payload []byte) *Reason {
	r := &Reason{Code: 1005, Remote: true}
	if len(payload) >= 2 {
		r.Code = binary.BigEndian.Uint16(payload)
		r.Text = string(payload[2:])
	}
	if len(payload) == 1 || len(payload) > 1 && !mayClose(r.Code) || !utf8.ValidString(r.Text) {
		return fault("bad close frame")
	}
	return r
}

// mayClose reports whether a close code may be sent: RFC 6455, 7.4, and the codes registered since.
func mayClose(code uint16) bool {
	switch {
	case code >= 3000:
		return code < 5000
	case code >= 1015:
		return false
	}
	return code >= 1000 && (code < 1004 || code > 1006)
}
