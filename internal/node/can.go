package node

import (
	"context"
	"encoding/json"

	"github.com/tidewire/tidewire/internal/node/actorjson"
	"github.com/tidewire/tidewire/internal/write"
	"github.com/tidewire/tidewire/wire"
)

// Operation is what [Node.Can] asks about: "read", "update" or "delete".
type Operation = write.Operation

// Can reports whether a user may read, update or delete a record, by its entity's rules and policy
// and by PostgreSQL's policies. id is the primary key: a value, or a slice for several columns. A
// missing record gives false, like a hidden one.
//
// An update counts as allowed if one that changes no value would be. Can does not ask the guards of
// queries and mutations, and the answer may be outdated when it arrives. Without a write rule, only
// the user whom Visible demands by COLUMN = $actor.id may update or delete.
func (n *Node) Can(ctx context.Context, actor Actor, operation Operation, entity string, id any) (bool, error) {
	key, err := json.Marshal(id)
	if err != nil {
		return false, wire.Errorf(wire.CodeInputInvalid, "the id of entity %q: %v", entity, err)
	}
	if err := n.requireVerdict(ctx); err != nil {
		return false, err
	}
	return n.writes.Can(ctx, actorjson.New(actor.ID, actor.Claims), operation, entity, key)
}
