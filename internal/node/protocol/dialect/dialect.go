// Package dialect is the place of protocols in a node. A protocol turns what its clients send into
// commands of package wire, and what the node says into messages of its own. Nothing else of the
// node knows one protocol from another: to add one is to implement [Dialect] and [Conversation] and
// to give it a form in the [Table].
package dialect

import (
	"net/http"

	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/wire"
)

// Said is what a node says: a reply, a roster, the rows of a live query. Encode returns it in the
// native protocol.
type Said interface{ Encode() []byte }

// Raw is a message that is in the native protocol already.
type Raw []byte

// Encode returns the message.
func (r Raw) Encode() []byte { return r }

// Types of commands and replies that protocols have beside the native one.
const (
	TypePing = "ping" // a question that is answered at once
	TypePong = "pong"
)

// Dialect is a protocol. What it makes is shared by all connections of a form.
type Dialect interface {
	Traits() Traits
	// Message returns a publication as subscribers get it. Nil means that the protocol has no word
	// for it.
	Message(m *Message) []byte
	// Say returns what else goes to several connections at once, such as a change of a roster, in
	// as many messages as the protocol has for it.
	Say(s Said) [][]byte
	// Open begins the conversation with a client that was let in.
	Open(r *http.Request) Conversation
}

// Traits say what the clients of a protocol do.
type Traits struct {
	// Subprotocol is what they must offer. Empty means that they need not.
	Subprotocol string
	// Greets means that they say hello first and repeat their subscriptions, so that a silent one
	// has gone. The session of others begins with their connection.
	Greets bool
	// Resumes means that they know their position in a channel's log and can take what they missed.
	Resumes bool
	// Ordered means that they rely on all their commands being done one after another, not only
	// those about one channel.
	Ordered bool
}

// Conversation is one connection of a protocol. It keeps what only this protocol needs, such as the
// number of each command. Read is called from one goroutine at a time, Say and Close from any.
type Conversation interface {
	// Read takes one message of the client. Beside an error it returns the command that a refusal
	// is to name, if there is one. It must not block.
	Read(data []byte) ([]wire.Command, error)
	// Say returns what goes to this connection alone. Nil means that the protocol has no word for
	// it.
	Say(s Said) [][]byte
	// Close returns the protocol's own code for the end of a connection.
	Close(code uint16) uint16
}

// Table has the protocol of each form.
type Table []Dialect

// Publish says something to the members of a channel. Protocols that have several messages for it
// deliver these one after another, each under the policy of how.
func (t Table) Publish(h *hub.Hub, channel string, s Said, how hub.Message) error {
	said := make([][][]byte, len(t))
	for part, most := 0, 1; part < most; part++ {
		how.Encode = func(f hub.Form) []byte {
			if said[f] == nil {
				said[f] = t[f].Say(s)
				most = max(most, len(said[f]))
			}
			if part >= len(said[f]) {
				return nil
			}
			return said[f][part]
		}
		if _, err := h.Publish(channel, how); err != nil {
			return err
		}
	}
	return nil
}

// Skipped tells connections of a form how many messages of a channel they missed.
func (t Table) Skipped(f hub.Form, channel string, count uint64) []byte {
	if said := t[f].Say(Raw(wire.Skipped(channel, count))); len(said) > 0 {
		return said[0]
	}
	return nil
}

// Message is a publication on its way to the subscribers of a channel.
type Message struct {
	Channel string
	Offset  uint64 // in the channel's log; zero if it is in none

	publication wire.Publication
	record      wire.Record
	native      []byte
}

// Live is a publication on a channel without a log.
func Live(p wire.Publication) *Message {
	return &Message{Channel: p.Channel, publication: p, native: p.Encode()}
}

// Logged is a publication that was read from a channel's log.
func Logged(channel string, offset uint64, r wire.Record) *Message {
	return &Message{Channel: channel, Offset: offset, record: r}
}

// Native returns the message in the native protocol.
func (m *Message) Native() []byte {
	if m.native == nil {
		m.native = m.record.Message(m.Channel, m.Offset)
	}
	return m.native
}

// Publication returns the parts of the message.
func (m *Message) Publication() (wire.Publication, error) {
	if m.record == nil {
		return m.publication, nil
	}
	return m.record.Publication(m.Channel)
}
