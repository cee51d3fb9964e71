package documents

import (
	"encoding/json"

	"github.com/tidewire/tidewire/internal/node/documents/yupdate"
)

// notice says what the protocol of Hocuspocus cannot. It travels as the JSON of a stateless
// message. Every Hocuspocus client gets noticeTooLarge, and the others go only to a socket whose
// address has the parameter notices.
type notice struct {
	Type string `json:"type"`
	// Actor is set for noticeOpened, and is empty for an anonymous client.
	Actor *string `json:"actor,omitempty"`
	// MaxBytes is set for noticeOpened and noticeTooLarge.
	MaxBytes int `json:"maxBytes,omitempty"`
	// Generation is set for noticeOpened if the key has been reused. A copy with a lower one is
	// that of a deleted row.
	Generation int64 `json:"generation,omitempty"`
	// MinEditorVersion is set for noticeOpened, and for the noticeClosed of an older editor.
	MinEditorVersion int `json:"minEditorVersion,omitempty"`
	// Code and Reason are set for noticeClosed. They are those of a socket's close.
	Code   uint16 `json:"code,omitempty"`
	Reason string `json:"reason,omitempty"`
}

const (
	noticeOpened   = "opened"
	noticeTooLarge = "too-large"
	// noticeClosed ends one document of a socket.
	noticeClosed = "closed"
)

func (k *socket) notify(address string, n notice) {
	if text, err := json.Marshal(n); err == nil && k.isHocuspocus() {
		k.send(address, yupdate.AppendBytes([]byte{typeStateless}, text))
	}
}

// interrupt makes the client open an address again, which has no member. A plain provider does that
// only on a new socket.
func (k *socket) interrupt(address string, code uint16, reason string) {
	if k.takesNotices {
		k.notify(address, notice{Type: noticeClosed, Code: code, Reason: reason})
	} else {
		k.close(code, reason)
	}
}

// askToResend makes the client send again what the table lacks. Another exchange of vectors on the
// same socket would leave a plain provider's count of unsynced changes too high for good.
func (m *member) askToResend(reason string) {
	if m.socket.takesNotices {
		m.leave()
	}
	m.socket.interrupt(m.address, closeResend, reason)
}
