package session

import (
	"context"
	"time"

	"github.com/tidewire/tidewire/internal/base/attach"
	"github.com/tidewire/tidewire/internal/node/clients"
	"github.com/tidewire/tidewire/wire"
)

const (
	// lookupLane is the name of no channel and no query.
	lookupLane = "\x00lookup"
	// lookupTimeout is short, because the client keeps rows back while it waits.
	lookupTimeout = 3 * time.Second
)

// nodePoint lets the node connect its sessions to its mutations, and reconnect some of them.
type nodePoint = attach.Point[clients.Sessions]

// lookUp tells the client which of its writes have been applied.
func (s *Session) lookUp(c wire.Command) error {
	sv := s.server
	lookUp := clients.SessionsOf(sv).Writes.Lookup
	if lookUp == nil {
		return wire.Errorf(wire.CodeProtocolVersion, "this server has no database in which to look up writes")
	}
	leave, ok := sv.Waits.Enter(&sv.lookups, false)
	if !ok {
		return &wire.Error{Code: wire.CodeDatabaseUnavailable, Message: "too many lookups wait for the database", Retry: wire.Spread(wire.RetryLater)}
	}
	defer leave()
	ctx, cancel := context.WithTimeout(context.Background(), min(sv.CommandTimeout, lookupTimeout))
	defer cancel()
	found, err := lookUp(ctx, s, c.Data, sv.Limits.FrameBytes)
	if err != nil {
		return err
	}
	s.say(wire.Reply{Type: wire.TypeFound, ID: c.ID, Data: found})
	return nil
}
