// Package native is the dialect of Tidewire's own protocol, which package wire reads and writes.
package native

import (
	"net/http"

	"github.com/tidewire/tidewire/internal/node/protocol/dialect"
	"github.com/tidewire/tidewire/wire"
)

// Dialect is the native protocol. It needs nothing of a connection, so it is its own conversation.
type Dialect struct{ Limits wire.Limits }

// Traits implements [dialect.Dialect].
func (*Dialect) Traits() dialect.Traits {
	return dialect.Traits{Subprotocol: wire.Subprotocol, Greets: true, Resumes: true}
}

// Message implements [dialect.Dialect].
func (*Dialect) Message(m *dialect.Message) []byte { return m.Native() }

// Say implements [dialect.Dialect] and [dialect.Conversation].
func (*Dialect) Say(s dialect.Said) [][]byte { return [][]byte{s.Encode()} }

// Open implements [dialect.Dialect].
func (d *Dialect) Open(*http.Request) dialect.Conversation { return d }

// Read implements [dialect.Conversation].
func (d *Dialect) Read(data []byte) ([]wire.Command, error) {
	c, err := wire.Decode(data, d.Limits)
	return []wire.Command{c}, err
}

// Close implements [dialect.Conversation].
func (*Dialect) Close(code uint16) uint16 { return code }
