package node

import (
	"context"
	"time"

	"github.com/tidewire/tidewire/internal/node/clients"
	"github.com/tidewire/tidewire/stream"
)

// Nodes that have all lost the engine go on delivering, although a node that they do not know may
// confirm a revoking call meanwhile. A credential that expires is decided again in any case. The
// others have to connect again, which asks the authenticator and every guard. No revoking call does
// more than that, since each of them lets the client come back.

// longOutage is how long a credential without expiry lasts while the control log cannot be read.
const longOutage = time.Hour

// controlLog is the store of the cluster's orders, which a healthy node reads with each heartbeat.
type controlLog struct {
	stream.Store
	wasRead chan struct{} // has an element after a successful read; closed by nobody
}

// Read implements [stream.Store].
func (l controlLog) Read(ctx context.Context, name string, after stream.Position, limit int) (stream.Page, error) {
	page, err := l.Store.Read(ctx, name, after, limit)
	if err == nil {
		select {
		case l.wasRead <- struct{}{}:
		default:
		}
	}
	return page, err
}

// watchOutages calls lasted after each [longOutage] without a successful read, until ctx ends.
func (l controlLog) watchOutages(ctx context.Context, lasted func()) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-l.wasRead:
		case <-time.After(longOutage):
			lasted()
		}
	}
}

// reconnectUnexpiring sends clients away as a restart does. Closing them as revoked would sign out
// those with a fixed token, which is most likely still valid.
func (n *Node) reconnectUnexpiring() {
	n.log.Warn("cluster engine unreachable for an hour; reconnecting clients whose credentials do not expire")
	n.opts.Invalidate("")
	n.sessions.SpreadChosen(n.opts.DrainWindow, clients.IsUnexpiring)
	n.documents.ReconnectUnexpiring()
	n.requests.ReconnectUnexpiring()
}
