package session

import (
	"context"
	"time"

	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/source"
	"github.com/tidewire/tidewire/wire"
)

const (
	// lookupLane is the name of no channel and no query.
	lookupLane = "\x00lookup"
	// lookupTimeout is short, because the client keeps rows back while it waits.
	lookupTimeout = 3 * time.Second
)

// Writes is what sessions need of the node's mutations.
type Writes interface {
	// CanLookUp reports whether there is a database, which LookUp needs.
	CanLookUp() bool
	// LookUp turns the data of the frame "lookup" into that of "found", which has about limit bytes
	// at most.
	LookUp(ctx context.Context, cl source.Client, data []byte, limit int) ([]byte, error)
	// ComparedWrites returns [wire.Welcome.Conflicts].
	ComparedWrites(actor access.Actor) map[string]*wire.ComparedWrite
}

func (sv *Server) canLookUp() bool { return sv.Writes != nil && sv.Writes.CanLookUp() }

// lookUp tells the client which of its writes have been applied.
func (s *Session) lookUp(c wire.Command) error {
	sv := s.server
	if !sv.canLookUp() {
		return wire.Errorf(wire.CodeProtocolVersion, "this server has no database in which to look up writes")
	}
	leave, ok := sv.Waits.Enter(&sv.lookups, false)
	if !ok {
		return &wire.Error{Code: wire.CodeDatabaseUnavailable, Message: "too many lookups wait for the database", Retry: wire.Spread(wire.RetryLater)}
	}
	defer leave()
	ctx, cancel := context.WithTimeout(context.Background(), min(sv.CommandTimeout, lookupTimeout))
	defer cancel()
	found, err := sv.Writes.LookUp(ctx, s, c.Data, sv.Limits.FrameBytes)
	if err != nil {
		return err
	}
	s.say(wire.Reply{Type: wire.TypeFound, ID: c.ID, Data: found})
	return nil
}
