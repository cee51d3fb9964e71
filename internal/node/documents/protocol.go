package documents

import (
	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/node/documents/yupdate"
)

// A message of y-websocket is a type and its content. Hocuspocus puts an address before the type:
// the document's name, and perhaps a NUL and a session id. It has more types, too.
const (
	typeSync           = 0 // a step, and a byte array
	typeAwareness      = 1 // a byte array: see [parseCursors]
	typeAuth           = 2 // a step, and a string
	typeQueryAwareness = 3
	typeStateless      = 5 // a string: see [notice]
	typeClose          = 7 // a string from the server, nothing from the client
	typeStatus         = 8 // one of the statuses, for a difference or an update
)

// The statuses of typeStatus.
const (
	statusRejected = 0
	statusStored   = 1
)

// The steps of typeSync.
const (
	syncVector     = 0
	syncDifference = 1
	syncUpdate     = 2
)

// The steps of typeAuth.
const (
	authToken   = 0 // the client sends one, or the server asks for one
	authDenied  = 1
	authGranted = 2
)

// The close codes. y-websocket does not reconnect after one from 4400 to 4499.
const (
	closeDisconnected = 1008
	closeRestart      = 1012
	closeTryAgain     = 1013
	closeResend       = 4205
	closeInvalid      = 4400
	closeUnauthorized = 4401
	closeForbidden    = 4403
	closeIdle         = 4408
	closeTooLarge     = 4413
	closeUnreadable   = 4422 // in a notice, or for an outdated editor
)

// subprotocol is what a y-websocket client offers beside its token, which must not be echoed.
const subprotocol = "tidewire.yjs"

func syncMessage(step byte, data []byte) []byte {
	return yupdate.AppendBytes([]byte{typeSync, step}, data)
}

func authMessage(step byte, text string) []byte {
	return yupdate.AppendBytes([]byte{typeAuth, step}, text)
}

// hubBytes is the hub's own bound on messages and queues. Sockets have lower ones, which a reload
// can change, and which a document that a backend has made too large may still pass.
const hubBytes = 1 << 30

// queueMessages bounds the messages that wait for a socket. Each keystroke is one.
const queueMessages = 16_384

func newHub(o hub.Options) *hub.Hub {
	framing := hub.WebSocket()
	appendText, read := framing.Message, framing.Read
	framing.Message = func(dst, payload []byte) []byte {
		const finalBinary = 0x82
		frame := appendText(dst, payload)
		frame[len(dst)] = finalBinary
		return frame
	}
	framing.Read = func(c *hub.Conn, data []byte) (int, *hub.Reason) {
		k := c.Handler().(*socket)
		k.received = false
		taken, end := read(c, data)
		if end == nil {
			end = k.countIncomplete(taken, len(data)-taken)
		}
		return taken, end
	}
	o.Framings = map[hub.Form]hub.Framing{0: framing}
	o.MaxMessageBytes = hubBytes
	o.QueueBytes = hubBytes
	o.QueueMessages = queueMessages
	return hub.New(o)
}
