package documents

import (
	"encoding/json"
	"time"

	"github.com/tidewire/tidewire/internal/node/documents/yupdate"
	"github.com/tidewire/tidewire/internal/node/keyreuse"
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
	// ReusedMsAgo comes with Generation, for the edits of a copy that was never connected.
	ReusedMsAgo int64 `json:"reusedMsAgo,omitempty"`
	// Presumed means that the row of Generation may only have moved, so no copy must be erased.
	Presumed bool `json:"presumed,omitempty"`
	// Marks and Vector, the document's state vector, may be set for noticeOpened. They show a
	// device the reuses that Generation has missed.
	Marks  keyreuse.Marks `json:"marks,omitzero"`
	Vector []byte         `json:"vector,omitempty"`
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

func (m *member) openedNotice() notice {
	n := notice{
		Type: noticeOpened, Actor: &m.actor, MaxBytes: m.decl.Load().MaxBytes,
		Generation: m.generation.Number, Marks: m.marks, MinEditorVersion: minEditorVersion(m.aliases),
	}
	if m.generation.Number > 0 {
		n.Presumed = m.generation.IsPresumed
		n.ReusedMsAgo = max(1, time.Now().UnixMilli()-m.generation.Number)
	}
	m.doc.mu.Lock()
	defer m.doc.mu.Unlock()
	if (m.marks != keyreuse.Marks{} || n.Presumed) && m.doc.state != nil {
		n.Vector = m.doc.state.EncodeVector()
	}
	return n
}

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
