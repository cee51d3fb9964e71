// Package resultcost tells the admin API what the open results of a live query have cost.
package resultcost

import (
	"encoding/json"
	"time"

	"github.com/tidewire/tidewire/internal/base/attach"
	"github.com/tidewire/tidewire/internal/node/access"
)

// Result is an open result. Its actor and input are those of one of its subscribers.
type Result struct {
	Actor       access.Actor
	Input       json.RawMessage
	Subscribers int
	Reads       uint64
	Time        time.Duration
	// SQL reads its rows, with literals in place of parameters.
	SQL string
}

// Lister returns the results of a query whose reads have taken longest, in that order.
type Lister func(query string, limit int) []Result

// ListerOf returns the lister in the configuration of a node's queries.
func ListerOf(holder attach.Holder[Lister]) *Lister { return attach.Of(holder) }
