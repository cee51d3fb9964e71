package node

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/node/cluster"
	"github.com/tidewire/tidewire/internal/node/rest"
	"github.com/tidewire/tidewire/stream"
	"github.com/tidewire/tidewire/wire"
)

// Cluster makes a node one of several. Whatever the nodes have in common is in two stores, which
// may be one; docs/operations/cluster.md says what. Their owner closes them, after Run has
// returned. The public tidewire.Cluster documents its fields.
type Cluster struct {
	Store   stream.Store
	Durable stream.Store
	Address string
	Slots   int
}

func (n *Node) newCluster() *cluster.Cluster {
	o := n.opts.Cluster
	orders := o.Durable
	if orders == nil {
		orders = o.Store
	}
	n.orders = controlLog{Store: orders, wasRead: make(chan struct{}, 1)}
	return cluster.New(cluster.Config{
		Store: o.Store, Orders: n.orders, Name: n.opts.Name, Address: o.Address, Build: n.opts.Build, Logger: n.log,
		Barrier: n.barrier, Obey: n.obey, Spread: n.spread, Missed: n.missedOrders,
		Reload:    func(ctx context.Context, id string) { n.admin.ReloadOrdered(ctx, id) },
		Hold:      func() func() { return n.holders.HoldAll() },
		Changed:   func() { n.channels.NodesChanged() },
		Forgotten: func() { n.channels.TellAgain() },
		Lost:      func() { n.objects.Interrupt() },
	})
}

// startTimeout bounds the wait for a node that does not run. One that runs gives up its first read
// of the control log much earlier.
const startTimeout = 30 * time.Second

// monitoringPaths admit no client, and answer while a node starts.
var monitoringPaths = []string{"/healthz", "/readyz", "/metrics"}

// awaitControlLog holds a client's request until the node has first tried to read the control log.
// The node follows that log from its end, and would miss the revocation of an earlier decision.
func (n *Node) awaitControlLog(ctx context.Context, route rest.Route) error {
	if n.cluster == nil || route.Backend || slices.Contains(monitoringPaths, route.Path) {
		return nil
	}
	select {
	case <-n.barrier.Started():
		return nil
	default: // Only a starting node needs a timer.
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	select {
	case <-n.barrier.Started():
		return nil
	case <-ctx.Done():
		return &wire.Error{Code: wire.CodeDraining, Message: "the node does not accept clients yet", Retry: wire.RetryLater}
	}
}

// Nodes returns the nodes of the cluster that are there, or nil if the node is alone.
func (n *Node) Nodes() []cluster.Node {
	if n.cluster == nil {
		return nil
	}
	return n.cluster.Nodes()
}

// defaultSlots is small because each slot costs the server some work for every commit.
const defaultSlots = 5

// feedOfMany is the database of a node that may be one of many.
type feedOfMany struct {
	feed.Database
	cluster *cluster.Cluster
	opts    *Cluster
}

// Run implements [feed.Database].
func (f feedOfMany) Run(ctx context.Context, sink feed.Sink) error {
	// The number is that of the form of its entries.
	const log = "cluster/feed/2"
	shared, ok := f.Database.(interface {
		RunShared(ctx context.Context, store stream.Store, log string, sink feed.Sink) error
	})
	if !ok {
		return f.Database.Run(ctx, sink)
	}
	if !f.cluster.Among(ctx, cmp.Or(f.opts.Slots, defaultSlots)-1) {
		return shared.RunShared(ctx, f.opts.Store, log, sink)
	}
	sparing, ok := f.Database.(interface {
		RunOrShare(ctx context.Context, store stream.Store, log string, sink feed.Sink) error
	})
	if !ok {
		return f.Database.Run(ctx, sink)
	}
	return sparing.RunOrShare(ctx, f.opts.Store, log, sink)
}

// serveCluster is GET /v1/cluster.
func (n *Node) serveCluster(w http.ResponseWriter, _ *http.Request) {
	answer := struct {
		Node  string         `json:"node"`
		Ready bool           `json:"ready"`
		Nodes []cluster.Node `json:"nodes"`
	}{Node: n.opts.Name, Ready: true, Nodes: []cluster.Node{}}
	if n.cluster != nil {
		answer.Node, answer.Ready, answer.Nodes = n.cluster.Name(), n.cluster.Ready(), n.cluster.Nodes()
	}
	rest.Answer(w, answer)
}

// Unwrap exposes the optional interfaces of the database to [feed.As].
func (f feedOfMany) Unwrap() feed.Database { return f.Database }
