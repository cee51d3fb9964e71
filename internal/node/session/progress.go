package session

import (
	"sync/atomic"

	"github.com/tidewire/tidewire/wire"
)

// Commands wait in memory for guards, stores and each other. These bounds hold beside that of their
// number.
const (
	clientInProgress = 1 << 20  // bytes of one client; a larger command is let in alone
	serverInProgress = 64 << 20 // bytes of all, of which a client may have half of what is free
	smallCommand     = 4 << 10  // is always let in
	commandCost      = 512      // what a command takes beside its data
)

// progress counts the bytes of commands in progress.
type progress struct{ bytes atomic.Int64 }

// begin takes room for a command of a client, and reports whether there is enough. end gives it
// back.
func (s *Session) begin(c wire.Command) (end func(), ok bool) {
	size := int64(commandCost + c.Size())
	mine, all := &s.progress.bytes, &s.server.progress.bytes
	own, total := mine.Add(size), all.Add(size)
	end = func() {
		mine.Add(-size)
		all.Add(-size)
	}
	if own > max(clientInProgress, size) || 2*own > serverInProgress-total+size && size > smallCommand {
		end()
		return nil, false
	}
	return end, true
}
