package node

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"

	"github.com/tidewire/tidewire/internal/node/actorjson"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/wire"
)

// MutateOptions are the optional parts of [Node.Mutate]. The public tidewire.MutateOptions
// documents its fields.
type MutateOptions struct {
	Key string
}

// Mutate runs a declared mutation as a user, under its guard and its rules. input is anything that
// encodes to a JSON object.
//
// The error wraps a [*mutation.Refusal] if the write was rejected, and is a [*wire.Error] if the
// guard denies it. After any other error the write may have been applied: call Mutate again with
// the same key.
func (n *Node) Mutate(ctx context.Context, actor Actor, name string, input any, o MutateOptions) (mutation.Answer, error) {
	raw, err := json.Marshal(input)
	if err != nil {
		return mutation.Answer{}, wire.Errorf(wire.CodeInputInvalid, "the input of %s: %v", name, err)
	}
	if err := n.requireVerdict(ctx); err != nil {
		return mutation.Answer{}, err
	}
	user := actorjson.New(actor.ID, actor.Claims)
	return n.writes.RunAs(ctx, user, name, cmp.Or(o.Key, rand.Text()), raw)
}
