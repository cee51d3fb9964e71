package tidewire

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"time"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/node/sse"
	"github.com/tidewire/tidewire/node/access"
	"github.com/tidewire/tidewire/node/rest"
	"github.com/tidewire/tidewire/wire"
)

// keyRecheck is how long an event stream may outlive its backend key.
const keyRecheck = 2 * time.Second

// eventRoutes stream channels and live queries as server-sent events.
func (n *Node) eventRoutes() (routes []rest.Route) {
	for path, parameters := range map[string][]string{
		"/v1/channels/{channel}/events": {"last", "since"},
		"/v1/queries/{name}/events":     {"input", "actor", "since"},
	} {
		for _, method := range []string{http.MethodGet, http.MethodOptions} {
			routes = append(routes, rest.ForClients(method, path, n.keepReconnecting(n.serveEvents), parameters...))
		}
	}
	return routes
}

// objectRoutes are the routes of objects, whose logs can be event streams too.
func (n *Node) objectRoutes() []rest.Route {
	routes := n.objects.Routes()
	for i, route := range routes {
		if route.Method == http.MethodGet && route.Path == "/v1/objects/{object}/log" {
			routes[i].Handle = n.keepReconnecting(route.Handle)
		}
	}
	return routes
}

func (n *Node) keepReconnecting(handle http.HandlerFunc) http.HandlerFunc {
	return sse.Reconnects{Draining: n.draining.Load, DrainWindow: n.opts.DrainWindow, WriteTimeout: n.opts.WriteTimeout}.Wrap(handle)
}

func (n *Node) serveEvents(w http.ResponseWriter, r *http.Request) {
	if err := n.door.Origin(r); err != nil {
		n.problems.Write(w, err)
		return
	}
	w.Header().Add("Vary", "Origin")
	if origin := r.Header.Get("Origin"); origin != "" {
		w.Header().Set("Access-Control-Allow-Origin", origin)
	}
	switch r.Method {
	case http.MethodOptions:
		w.Header().Set("Access-Control-Allow-Headers", "Authorization, Last-Event-ID")
		w.Header().Set("Access-Control-Max-Age", "7200")
		w.WriteHeader(http.StatusNoContent)
	case http.MethodHead: // it would never end
		w.Header().Set("Allow", "GET, OPTIONS")
		n.problems.Write(w, wire.Errorf(wire.CodeMethodNotAllowed, "HEAD is not allowed here"))
	default:
		if err := n.streamEvents(w, r); err != nil {
			n.problems.Write(w, err)
		}
	}
}

func (n *Node) streamEvents(w http.ResponseWriter, r *http.Request) error {
	command, err := sse.Command(r)
	if err != nil {
		return err
	}
	stream, err := n.openEvents(r)
	if err != nil {
		return err
	}
	var watcher sync.WaitGroup
	defer watcher.Wait()
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	if access.Trusted(stream.Session.Actor()) {
		watcher.Go(func() {
			for tick := time.Tick(keyRecheck); ; {
				select {
				case <-ctx.Done():
					return
				case <-tick:
					if n.admin.Revoked(r) {
						stream.Session.Disconnect()
					}
				}
			}
		})
	}
	return stream.Serve(ctx, w, command, n.opts.WriteTimeout)
}

func (n *Node) openEvents(r *http.Request) (*sse.Stream, error) {
	admission := n.arriving.Begin()
	defer admission.End()
	grant, err := n.admitEvents(r)
	if err != nil {
		return nil, err
	}
	stream, err := sse.Open(n.sessions, formEvents, r, grant)
	if err != nil {
		if n.hub.Full() {
			return nil, n.errFull()
		}
		return nil, wire.Draining()
	}
	if n.draining.Load() || grant != nil && admission.Disconnected(grant.Actor.ID) {
		stream.Session.Disconnect()
	}
	return stream, nil
}

// admitEvents accepts a backend key, which bypasses guards, or the credential of a client.
func (n *Node) admitEvents(r *http.Request) (*access.Grant, error) {
	if _, presented := auth.Token(r); presented && n.door.Backend != nil {
		_, err := n.admin.Authorize(r)
		if err == nil {
			actor, err := sse.Actor(r)
			return &access.Grant{Actor: access.Trust(actor), Revoked: func() bool { return n.admin.Revoked(r) }}, err
		}
		if n.door.Authenticate == nil || !errors.Is(err, &wire.Error{Code: wire.CodeAPIKeyRequired}) {
			return nil, err
		}
	}
	if r.URL.Query().Has("actor") {
		return nil, wire.Errorf(wire.CodeAPIKeyRequired, "the parameter actor needs a backend key")
	}
	grant, err := n.admit(r)
	if err == nil && grant.Expired(time.Now()) {
		err = wire.Errorf(wire.CodeSocketUnauthenticated, "the credential has expired")
	}
	return grant, err
}
