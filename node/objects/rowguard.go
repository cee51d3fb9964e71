package objects

import (
	"context"

	"github.com/tidewire/tidewire/internal/attach"
	"github.com/tidewire/tidewire/internal/barrier"
	"github.com/tidewire/tidewire/internal/node/rowguard"
	"github.com/tidewire/tidewire/node/access"
)

// rowGuards returns nil if the node has no database.
func (o *Objects) rowGuards() *rowguard.Guards { return attach.Of(o).Rows.Guards }

// askRowGuard returns the hold of a request that the row guard allows. It is nil if the
// request needs none.
func (o *Objects) askRowGuard(ctx context.Context, c caller, action access.Action) (*rowguard.Hold, error) {
	rule, name := c.subject.Row, c.subject.Name
	if c.backend {
		return nil, o.rowGuards().CheckKey(rule, name)
	}
	return o.rowGuards().Allow(ctx, rowguard.Request{Rule: rule, Name: name, Actor: c.grant.Actor, Action: action, Client: c.client})
}

// tickets order some data after the revocations that were made before it existed.
type tickets struct {
	orders barrier.Ticket // of the cluster's control commands
	row    barrier.Ticket // of the row guard
}

// ticketsFor is called when data for a request exists. row is the request's hold, or nil.
func (o *Objects) ticketsFor(row *rowguard.Hold) tickets {
	return tickets{orders: o.Barrier.Take(), row: row.Ticket()}
}

// mayWait reports whether [Objects.awaitOrders] would wait for a barrier.
func (o *Objects) mayWait(t tickets) bool {
	return t.orders > o.Barrier.Passed() || t.row != 0 && t.row > o.rowGuards().Passed()
}
