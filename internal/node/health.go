package node

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/node/browser"
	"github.com/tidewire/tidewire/internal/node/protocol/sse"
	"github.com/tidewire/tidewire/internal/node/rest"
	"github.com/tidewire/tidewire/wire"
)

const (
	// leaveWindow bounds the drain window of a node that stands down, whose clients get nothing.
	leaveWindow = 5 * time.Second
	// retryElsewhere is short, because a proxy passes the next attempt to another node.
	retryElsewhere = 200 * time.Millisecond
)

// initHealth makes the cluster's monitor judge the whole node, and not only its cluster store.
func (n *Node) initHealth() {
	monitor := n.cluster.Health
	monitor.Check = func(ctx context.Context) error {
		// A node whose heartbeats and feed are current needs no further probes.
		if n.cluster.Ready() && (n.queries == nil || !n.queries.Stats().Outage) {
			return nil
		}
		return n.probe(ctx)
	}
	monitor.SendAway = func() {
		n.opts.Invalidate("")
		n.holders.Reconnect(min(n.opts.DrainWindow, leaveWindow))
	}
}

// refusedWhileDown makes routes answer with 503 while the node stands down.
func (n *Node) refusedWhileDown(routes []rest.Route) []rest.Route {
	if n.cluster == nil {
		return routes
	}
	monitor := n.cluster.Health
	refuse := sse.KeepReconnecting(n.acceptor, n.serveRefusal)
	for i, route := range routes {
		// A page sees no refusal without its preflight. The requests of an open connection over
		// HTTP are passed on to the node that has it.
		if route.Method == http.MethodOptions || strings.HasPrefix(route.Path, "/v1/connections/") {
			continue
		}
		routes[i].Handle = func(w http.ResponseWriter, r *http.Request) {
			// Another node asks for what only this node has.
			if monitor.Down() != nil && !n.cluster.Asked(r) {
				refuse(w, r)
				return
			}
			route.Handle(w, r.WithContext(monitor.Context(r.Context())))
		}
	}
	return routes
}

// serveRefusal tells a client to try another node.
func (n *Node) serveRefusal(w http.ResponseWriter, r *http.Request) {
	if err := n.door.Origin(r); err != nil {
		n.problems.Write(w, err)
		return
	}
	browser.CORS{Exposed: "Retry-After, retry-after-ms"}.Allow(w, r)
	w.Header().Set("Connection", "close") // A proxy that balances connections would come back here.
	n.problems.Write(w, &wire.Error{Code: wire.CodeDraining, Message: "the node is not ready, but another is", Retry: wire.Spread(retryElsewhere)})
}

// serveReady is GET /readyz: the node takes clients and delivers.
func (n *Node) serveReady(w http.ResponseWriter, r *http.Request) {
	var err error
	if n.cluster != nil {
		err = n.cluster.Health.Down()
	}
	if n.draining.Load() || !n.running.Load() {
		err = &wire.Error{Code: wire.CodeDraining, Message: "the node does not accept clients", Retry: wire.RetryLater}
	}
	if err == nil && !n.docket.isApproved.Load() {
		err = errUnjudged
	}
	if err == nil {
		err = n.probe(r.Context())
	}
	if err != nil {
		n.problems.Write(w, err)
		return
	}
	rest.Answer(w, map[string]string{"status": "ready"})
}

// probe returns why the node does not deliver, or nil. A message that goes through the hub shows
// that it does, and one through the database's feed if there is one.
func (n *Node) probe(caller context.Context) error {
	ctx, cancel := context.WithTimeout(caller, 2*time.Second)
	defer cancel()
	if err := n.hub.Probe(ctx); err != nil {
		if caller.Err() == nil {
			n.failures.Error("readiness probe failed", "error", err)
		}
		return &wire.Error{Code: wire.CodeTimeout, Message: "a probe through the hub did not come back", Retry: wire.RetryLater}
	}
	blocked := n.queries != nil && n.queries.Stats().Outage && n.feedBlocked(ctx)
	if n.queries != nil && !blocked {
		err := n.queries.CatchUp(ctx)
		if errors.Is(err, context.DeadlineExceeded) && (n.feedAdvances(caller) || n.feedBlocked(caller)) {
			err = nil
		}
		n.logDatabaseProbe(err)
		if err != nil {
			return &wire.Error{Code: wire.CodeDatabaseUnavailable, Message: "a probe through the database's feed did not come back", Retry: wire.RetryLater}
		}
	}
	if n.cluster != nil && !n.cluster.Ready() {
		return &wire.Error{Code: wire.CodeHistoryUnavailable, Message: "the cluster engine is unavailable", Retry: wire.RetryLater}
	}
	return nil
}

// logDatabaseProbe logs the first failure in a row, since balancers and other nodes ask all the
// time.
func (n *Node) logDatabaseProbe(err error) {
	if errors.Is(err, context.Canceled) {
		return
	}
	failedBefore := n.stale.Swap(err != nil)
	switch {
	case err == nil:
		n.started.Store(true)
	case failedBefore:
	case n.started.Load():
		n.log.Error("readiness probe of the database failed", "error", err)
	default:
		n.log.Info("the node is not ready yet: it waits for the database", "error", err)
	}
}

// feedBlocked reports whether the database answers, but keeps the feed from beginning. No other
// node would fare better, so this one stays ready: it serves channels, and queries by rereading.
func (n *Node) feedBlocked(ctx context.Context) bool {
	diagnoser, ok := feed.As[feed.Diagnoser](n.opts.Database)
	if !ok {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, 750*time.Millisecond)
	defer cancel()
	obstacles, err := diagnoser.Obstacles(ctx)
	return err == nil && len(obstacles) > 0
}

// feedAdvances reports whether a late probe is only queued behind other changes. All nodes read the
// same changes, so a large transaction would otherwise make them all unready at once.
func (n *Node) feedAdvances(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, 750*time.Millisecond)
	defer cancel()
	progress, ok := feed.As[feed.Progress](n.opts.Database)
	return ok && progress.Advancing(ctx)
}
