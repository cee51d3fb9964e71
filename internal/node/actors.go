package node

import (
	"context"
	"net/http"
	"time"

	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/cluster"
	"github.com/tidewire/tidewire/internal/node/rest"
	"github.com/tidewire/tidewire/wire"
)

// What the nodes of a cluster tell each other to do.
const (
	orderReauthorize = "reauthorize"
	orderDisconnect  = "disconnect"
	orderUnsubscribe = "unsubscribe"
)

// Reauthorize refreshes an actor's sessions, and asks the guards again for all its subscriptions,
// documents and waiting requests: call it after a logout, or when the actor's rights have changed.
// When it returns, nothing more reaches a connection on this node that has lost access. Connections
// whose guards have not answered when ctx ends, or after twice [Options.CommandTimeout], are
// closed. With [Options.Cookies], it all happens again after 2 s and 10 s.
//
// In a cluster the other nodes do the same. An error means that they could not be told, and this
// node has done its part: call it again.
//
// A guard may call it with its own context. Then it only begins to ask.
func (n *Node) Reauthorize(ctx context.Context, actor string) error {
	if access.AskingAgain(ctx) {
		return nil
	}
	n.reauthorize(ctx, actor)
	n.reauthorizeLater(actor)
	return n.order(ctx, cluster.Order{Do: orderReauthorize, Actor: actor})
}

// reauthorizeLater asks about an actor's cookie sessions twice more. Frameworks announce a logout
// before they end its session, and a backend with one worker cannot answer during its own call.
func (n *Node) reauthorizeLater(actor string) {
	if !n.opts.Cookies {
		return
	}
	for _, delay := range []time.Duration{2 * time.Second, 10 * time.Second} {
		time.AfterFunc(delay, func() {
			if !n.draining.Load() {
				n.ordered.Go(func() { n.reauthorize(context.Background(), actor) })
			}
		})
	}
}

func (n *Node) reauthorize(ctx context.Context, actor string) {
	n.opts.Invalidate(actor)
	n.holders.Reauthorize(ctx, actor)
}

// Disconnect closes the connections of an actor with 1008, those that are being made included, and
// returns how many there were on this node. Requests that wait for a stream or an object end and
// count too. Nothing reaches the actor from this node after it returns, nothing that the actor has
// sent and that still waits is done, and rosters list the actor no longer.
//
// In a cluster the other nodes do the same, as with [Node.Reauthorize].
func (n *Node) Disconnect(ctx context.Context, actor string) (closed int, err error) {
	n.flushEarlier(ctx)
	closed = n.disconnect(actor)
	return closed, n.order(ctx, cluster.Order{Do: orderDisconnect, Actor: actor})
}

func (n *Node) disconnect(actor string) int {
	n.opts.Invalidate(actor)
	n.arriving.Disconnect(actor)
	closed := n.holders.Disconnect(actor)
	n.channels.Forget(actor)
	return closed
}

// DisconnectRevoked closes the connections, event streams and waiting requests on this node whose
// [Grant].Revoked reports true, or whose backend key is no longer accepted. Call it after
// withdrawing a key or a secret. Clients may reconnect with another credential.
func (n *Node) DisconnectRevoked() { n.holders.DisconnectRevoked() }

// Unsubscribe ends the subscriptions of an actor to a channel, and returns how many there were on
// this node. The client is told TOPIC_FORBIDDEN; if it asks again, the channel's guard decides. In
// a cluster the other nodes do the same, as with [Node.Reauthorize].
func (n *Node) Unsubscribe(ctx context.Context, actor, channel string) (ended int, err error) {
	n.flushEarlier(ctx)
	n.opts.Invalidate(actor)
	ended = n.sessions.Unsubscribe(actor, channel)
	return ended, n.order(ctx, cluster.Order{Do: orderUnsubscribe, Actor: actor, Channel: channel})
}

// order gives an order to the other nodes, if there are any.
func (n *Node) order(ctx context.Context, o cluster.Order) error {
	if n.cluster == nil {
		return nil
	}
	return n.cluster.Give(ctx, o)
}

// obey does what another node was asked to do.
func (n *Node) obey(o cluster.Order) {
	switch o.Do {
	case orderReauthorize:
		n.startReauthorize(o.Actor)
	case orderDisconnect:
		n.disconnect(o.Actor)
	case orderUnsubscribe:
		n.opts.Invalidate(o.Actor)
		n.sessions.Unsubscribe(o.Actor, o.Channel)
	default:
		n.log.Error("unknown control command from another node; reconnecting all clients", "order", o.Do)
		n.missedOrders()
	}
}

// startReauthorize asks the guards in the background, so that other orders and other actors do not
// wait for them. The actor gets nothing new until they have answered.
func (n *Node) startReauthorize(actor string) {
	n.opts.Invalidate(actor)
	for _, holder := range n.holders {
		release := holder.Hold(actor)
		n.ordered.Go(func() {
			defer release()
			holder.Reauthorize(context.Background(), actor)
		})
	}
	n.reauthorizeLater(actor)
}

// missedOrders is called when any actor may have been revoked without this node's knowledge. No
// client gets anything more before it has been authorized again.
func (n *Node) missedOrders() {
	n.holders.HoldAll() // The hold lasts until each client reconnects.
	n.spread()
}

// flushTimeout bounds how long a revocation waits for earlier messages.
const flushTimeout = time.Second

// flushEarlier lets the messages that were published before a revocation pass the barrier, so that
// the application can tell an actor why it is revoked.
func (n *Node) flushEarlier(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, flushTimeout)
	defer cancel()
	n.channels.Rows.Flush(ctx)
	if n.cluster == nil || !n.cluster.Ready() {
		return
	}
	_ = n.barrier.Wait(ctx, n.barrier.Request()) // The revocation matters more than those messages.
}

// spread has every client connect again, each in its own slot, so that whatever was ordered holds
// for it.
func (n *Node) spread() {
	n.opts.Invalidate("")
	n.holders.Reconnect(n.opts.DrainWindow)
}

// actorRoutes are the operations on the connections of an actor.
func (n *Node) actorRoutes() []rest.Route {
	const at = "/v1/actors/{actor}"
	return []rest.Route{
		rest.ForBackends(http.MethodPost, at+"/reauthorize", n.serveActor(n.serveReauthorize), "wait"),
		rest.ForBackends(http.MethodPost, at+"/disconnect", n.serveActor(func(r *http.Request, actor string) (any, error) {
			closed, err := n.Disconnect(r.Context(), actor)
			return map[string]int{"closed": closed}, err
		})),
		rest.ForBackends(http.MethodPost, at+"/unsubscribe", n.serveActor(func(r *http.Request, actor string) (any, error) {
			channel := r.URL.Query().Get("channel")
			if !wire.ValidChannel(channel) {
				return nil, wire.Errorf(wire.CodeChannelInvalid, "the parameter channel is missing or malformed")
			}
			ended, err := n.Unsubscribe(r.Context(), actor, channel)
			return map[string]int{"ended": ended}, err
		}), "channel"),
	}
}

// serveReauthorize responds once the guards have answered. With wait=false it responds as soon as
// the actor's data is held back, so that the caller's worker is free to answer them.
func (n *Node) serveReauthorize(r *http.Request, actor string) (any, error) {
	switch wait := r.URL.Query().Get("wait"); {
	case wait != "" && wait != "true" && wait != "false":
		return nil, wire.Errorf(wire.CodeQueryInvalid, "the parameter wait must be true or false")
	case wait != "false" || n.draining.Load():
		return map[string]any{}, n.Reauthorize(r.Context(), actor)
	}
	n.startReauthorize(actor)
	return map[string]any{}, n.order(r.Context(), cluster.Order{Do: orderReauthorize, Actor: actor})
}

func (n *Node) serveActor(do func(r *http.Request, actor string) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		answer, err := do(r, r.PathValue("actor"))
		if err != nil {
			n.problems.Write(w, err)
			return
		}
		rest.Answer(w, answer)
	}
}
