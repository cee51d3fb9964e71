package requests

import (
	"github.com/tidewire/tidewire/internal/base/attach"
	"github.com/tidewire/tidewire/internal/node/keyreuse"
)

// Links is what a node's objects share with the rest of the node.
type Links struct {
	Rows keyreuse.Link
	// Requests are made by the objects. The node's durable streams use them too.
	Requests *Requests
}

// LinksOf returns the links of a node's objects.
func LinksOf(holder attach.Holder[Links]) *Links { return attach.Of(holder) }
