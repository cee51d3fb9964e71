// Package gows is the dialect of go-ws clients: the JSON protocol of package ws on a node's
// channels, under its guards and limits. Such a client subscribes and listens. It cannot publish,
// has no roster, and gets live messages only: its protocol has no positions.
package gows

import (
	"net/http"

	"github.com/tidewire/tidewire/internal/base/exact"
	"github.com/tidewire/tidewire/internal/node/protocol/dialect"
	"github.com/tidewire/tidewire/wire"
	"github.com/tidewire/tidewire/ws"
)

// Dialect is the protocol. It needs nothing of a connection, so it is its own conversation.
type Dialect struct{}

// Traits implements [dialect.Dialect].
func (Dialect) Traits() dialect.Traits { return dialect.Traits{Ordered: true} }

// Message implements [dialect.Dialect].
func (Dialect) Message(m *dialect.Message) []byte {
	p, err := m.Publication()
	if err != nil { // it was written by a node
		return nil
	}
	return encode(p.Channel, ws.Message{Type: ws.TypeEvent, Data: p.Data})
}

func encode(channel string, m ws.Message) []byte {
	b, err := ws.Encode(channel, m)
	if err != nil { // the data was decoded from JSON
		return nil
	}
	return b
}

// Open implements [dialect.Dialect].
func (d Dialect) Open(*http.Request) dialect.Conversation { return d }

// Read implements [dialect.Conversation]. The channel is the subscription's id.
func (Dialect) Read(data []byte) ([]wire.Command, error) {
	var m struct {
		Type    ws.MessageType `json:"type"`
		Channel string         `json:"channel"`
		Data    any            `json:"data"`
	}
	if err := exact.Unmarshal(data, &m); err != nil {
		return nil, wire.Errorf(wire.CodeDataInvalid, "the message is not a JSON object with a type")
	}
	channel, isText := m.Data.(string)
	if m.Data == nil { // some clients name it there
		channel, isText = m.Channel, true
	}
	c := wire.Command{SID: channel, Channel: channel}
	switch m.Type {
	case ws.TypePing:
		return []wire.Command{{Type: dialect.TypePing}}, nil
	case ws.TypeSubscribe:
		c.Type = wire.TypeSubscribe
	case ws.TypeUnsubscribe:
		c.Type = wire.TypeUnsubscribe
	case ws.TypeAuth: // a client that is here was let in
		return nil, nil
	default:
		return nil, wire.Errorf(wire.CodeDataInvalid, "unknown message type")
	}
	switch {
	case !isText || channel == "" || len(channel) > wire.MaxChannelBytes:
		return nil, wire.Errorf(wire.CodeDataInvalid, "data must name a channel, in 1 to %d bytes", wire.MaxChannelBytes)
	case !wire.ValidChannel(channel):
		return []wire.Command{c}, wire.Errorf(wire.CodeChannelInvalid, "malformed channel name")
	}
	return []wire.Command{c}, nil
}

// Say implements [dialect.Dialect] and [dialect.Conversation]: the protocol knows pongs and errors.
func (Dialect) Say(s dialect.Said) [][]byte {
	r, ok := s.(wire.Reply)
	switch {
	case !ok:
	case r.Type == dialect.TypePong:
		return [][]byte{encode("", ws.Message{Type: ws.TypePong})}
	case r.Code == "", r.Code == wire.CodeSubscriptionUnknown: // to leave twice is no error here
	case r.Code == wire.CodeFrameRateLimit:
		return [][]byte{encode("", ws.Message{Type: ws.TypeError, Data: "too many messages"})}
	case r.Channel != "":
		return [][]byte{encode(r.Channel, ws.Message{Type: ws.TypeError, Data: "subscription refused"})} // not why
	default:
		return [][]byte{encode("", ws.Message{Type: ws.TypeError, Data: r.Cause})}
	}
	return nil
}

// Close implements [dialect.Conversation].
func (Dialect) Close(code uint16) uint16 {
	if code == wire.CloseFrameRate {
		return 1008
	}
	return code
}
