package client

import (
	"bytes"
	"encoding/json"
	"io"

	"github.com/tidewire/tidewire/wire"
)

// openingBytes is how much is kept of a message that is too large. Servers begin messages with what
// they are about.
const openingBytes = 4 << 10

// receive reads a message. Of one that is larger than the client takes it returns the beginning: to
// end the connection would not help, because the server would send the message again on the next.
func (conn *connection) receive(r io.Reader) (data []byte, whole bool, err error) {
	most := conn.c.opts.MaxMessageBytes
	data, err = io.ReadAll(io.LimitReader(r, most))
	if err != nil || int64(len(data)) < most {
		return data, true, err
	}
	rest, err := io.Copy(io.Discard, r)
	if rest > 0 {
		return data[:min(len(data), openingBytes)], false, err
	}
	return data, true, err
}

// decode decodes a message, or the members that its beginning holds.
func decode(data []byte, whole bool) (*incoming, error) {
	m := &incoming{oversize: !whole}
	if whole {
		return m, json.Unmarshal(data, m)
	}
	members := map[string]json.RawMessage{}
	d := json.NewDecoder(bytes.NewReader(data))
	_, err := d.Token() // the brace
	for err == nil {
		var name json.Token
		var value json.RawMessage
		if name, err = d.Token(); err == nil {
			err = d.Decode(&value)
		}
		if name, ok := name.(string); ok && err == nil {
			members[name] = value
		}
	}
	known, err := wire.Marshal(members)
	if err != nil {
		return nil, err
	}
	return m, json.Unmarshal(known, m)
}

// oversizeLocked goes past a message that is too large. If its beginning does not say what it is
// about, the next message shows that one is missing.
func (conn *connection) oversizeLocked(m *incoming) func() {
	c := conn.c
	c.log.Warn("skipping a message larger than MaxMessageBytes", "type", m.Type, "channel", m.Channel)
	switch m.Type {
	case wire.TypeMessage:
		if s := c.channels[m.Channel]; s != nil && s.phase == live {
			return s.oversizeLocked(m.Offset)
		}
	case wire.TypeSnapshot, wire.TypePatch:
		for r := range c.liveRowsLocked() {
			if r.qid == m.QID {
				return r.refusedLocked(wire.Errorf(wire.CodeMessageTooLarge, "the rows take more than MaxMessageBytes"), true)
			}
		}
	}
	return nil
}

func (s *Subscription) oversizeLocked(offset *uint64) func() {
	switch {
	case !s.placed:
		return s.skippedLocked(1)
	case offset == nil:
		return nil
	}
	to := Position{*offset, s.at.Epoch}
	return s.inOrderLocked(to.Offset, func() { s.tellLost(&Lost{Count: 1, From: Position{to.Offset - 1, to.Epoch}, To: to}) })
}
