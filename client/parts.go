package client

import (
	"time"

	"github.com/tidewire/tidewire/wire"
)

// maxJoinedBytes is the default bound of a frame that arrives in parts. No server sends more.
const maxJoinedBytes = 1 << 29

// partLocked takes a part of a snapshot or a patch. The last one is handled as the whole frame.
func (conn *connection) partLocked(m *incoming) func() {
	for r := range conn.c.liveRowsLocked() {
		if r.qid == m.QID {
			return r.partLocked(conn, m)
		}
	}
	return nil
}

func (r *rows) partLocked(conn *connection, m *incoming) func() {
	if m.First {
		r.parts = []byte{}
	}
	if r.parts == nil { // the rest of a frame for an earlier subscription
		return nil
	}
	// The answer is arriving, so it is not late. Asking again would restart it.
	r.askedAt = time.Now()
	r.parts = append(r.parts, m.Text...)
	text := r.parts
	if int64(len(text)) > r.c.maxFrameBytes {
		r.parts = nil
		return conn.oversizeLocked(&incoming{Type: wire.TypeSnapshot, QID: m.QID})
	}
	if !m.Last {
		return nil
	}
	r.parts = nil
	whole, err := decode(text, true)
	if err != nil {
		r.c.log.Error("invalid frame in parts", "query", r.name, "error", err)
		return nil
	}
	return conn.rowsLocked(whole)
}
