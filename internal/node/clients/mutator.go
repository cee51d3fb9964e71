package clients

import (
	"context"
	"encoding/json"

	"github.com/tidewire/tidewire/internal/attach"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/node/access"
)

// Mutator runs a mutation as if a client of the actor had sent it.
type Mutator = func(ctx context.Context, actor access.Actor, name, key string, input json.RawMessage) (mutation.Answer, error)

// MutatorOf returns the slot for the mutator of a node's mutations.
func MutatorOf(holder attach.Holder[Mutator]) *Mutator { return attach.Of(holder) }
