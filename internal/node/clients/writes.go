package clients

import (
	"context"
	"encoding/json"

	"github.com/tidewire/tidewire/internal/base/attach"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/source"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/wire"
)

// Writes is what a node's mutations offer to its other parts.
type Writes struct {
	// RunAs runs a mutation as if a client of the actor had sent it.
	RunAs func(ctx context.Context, actor access.Actor, name, key string, input json.RawMessage) (mutation.Answer, error)
	// Lookup turns the data of the frame "lookup" into that of "found", which has about limit bytes
	// at most. It is nil without a database.
	Lookup func(ctx context.Context, cl source.Client, data []byte, limit int) ([]byte, error)
	// Compared returns [wire.Welcome.Conflicts].
	Compared func() map[string]*wire.ComparedWrite
}

// WritesOf returns the slot in a node's mutations.
func WritesOf(holder attach.Holder[Writes]) *Writes { return attach.Of(holder) }
