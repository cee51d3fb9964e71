package sse

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"time"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/actorjson"
	"github.com/tidewire/tidewire/internal/node/browser"
	"github.com/tidewire/tidewire/internal/node/clients"
	"github.com/tidewire/tidewire/internal/node/protocol/accept"
	"github.com/tidewire/tidewire/internal/node/rest"
	"github.com/tidewire/tidewire/wire"
)

// keyRecheck is how long an event stream may outlive its backend key.
const keyRecheck = 2 * time.Second

// Protocol returns server-sent events as a protocol of a node.
func Protocol() accept.Protocol {
	framing := Framing()
	return accept.Protocol{Name: "sse", Dialect: &Dialect{}, Framing: &framing, Routes: routes}
}

// server serves the event streams of a node.
type server struct {
	*accept.Acceptor
	form hub.Form
}

// routes stream channels and live queries as server-sent events.
func routes(a *accept.Acceptor, form hub.Form) (routes []rest.Route) {
	handle := KeepReconnecting(a, server{a, form}.serveEvents)
	for path, parameters := range map[string][]string{
		"/v1/channels/{channel}/events": {"last", "since"},
		"/v1/queries/{name}/events":     {"input", "actor", "since"},
	} {
		for _, method := range []string{http.MethodGet, http.MethodOptions} {
			routes = append(routes, rest.ForClients(method, path, handle, parameters...))
		}
	}
	return routes
}

// KeepReconnecting wraps a route that streams events in the [Reconnects] of a node.
func KeepReconnecting(a *accept.Acceptor, handle http.HandlerFunc) http.HandlerFunc {
	return Reconnects{Draining: a.Draining, DrainWindow: a.DrainWindow, WriteTimeout: a.WriteTimeout}.wrap(handle)
}

var cors = browser.CORS{Headers: "Authorization, Last-Event-ID"}

func (sv server) serveEvents(w http.ResponseWriter, r *http.Request) {
	if err := sv.Door.Origin(r); err != nil {
		sv.Problems.Write(w, err)
		return
	}
	cors.Allow(w, r)
	switch r.Method {
	case http.MethodOptions: // The preflight has been answered.
	case http.MethodHead: // it would never end
		w.Header().Set("Allow", "GET, OPTIONS")
		sv.Problems.Write(w, wire.Errorf(wire.CodeMethodNotAllowed, "HEAD is not allowed here"))
	default:
		if err := sv.streamEvents(w, r); err != nil {
			sv.Problems.Write(w, err)
		}
	}
}

func (sv server) streamEvents(w http.ResponseWriter, r *http.Request) error {
	command, err := Command(r)
	if err != nil {
		return err
	}
	stream, err := sv.openEvents(r)
	if err != nil {
		return err
	}
	var watcher sync.WaitGroup
	defer watcher.Wait()
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	if stream.Session.IsBackend() {
		watcher.Go(func() {
			for tick := time.Tick(keyRecheck); ; {
				select {
				case <-ctx.Done():
					return
				case <-tick:
					if sv.Admin.Revoked(r) {
						stream.Session.Disconnect()
					}
				}
			}
		})
	}
	return stream.Serve(ctx, w, command, sv.WriteTimeout)
}

func (sv server) openEvents(r *http.Request) (*Stream, error) {
	arrival := sv.Sessions.Arrivals.Begin()
	defer arrival.End()
	grant, err := sv.admitEvents(r, arrival)
	if err != nil {
		return nil, err
	}
	stream, err := Open(sv.Sessions.Server, sv.form, r, grant)
	if err != nil {
		return nil, sv.WhyNotAttached()
	}
	sv.Opened(r, stream.Session, grant, arrival)
	if sv.Draining() {
		stream.Session.Disconnect()
	}
	return stream, nil
}

// admitEvents accepts a backend key or the credential of a client.
func (sv server) admitEvents(r *http.Request, arrival *clients.Arrival) (*access.Grant, error) {
	if _, presented := auth.Token(r); presented && sv.Door.Backend != nil {
		_, err := sv.Admin.Authorize(r)
		if err == nil {
			return sv.backendGrant(r)
		}
		if sv.Door.Authenticate == nil || !errors.Is(err, &wire.Error{Code: wire.CodeAPIKeyRequired}) {
			return nil, err
		}
	}
	if r.URL.Query().Has("actor") {
		return nil, wire.Errorf(wire.CodeAPIKeyRequired, "the parameter actor needs a backend key")
	}
	grant, err := sv.Admit(r, arrival)
	if err == nil && grant.Expired(time.Now()) {
		err = wire.Errorf(wire.CodeSocketUnauthenticated, "the credential has expired")
	}
	return grant, err
}

// backendGrant gives a backend's stream the permissions of the user in ?actor=, who may be
// anonymous. Without that parameter, the stream bypasses guards.
func (sv server) backendGrant(r *http.Request) (*access.Grant, error) {
	actor, err := actorjson.Parse([]byte(r.URL.Query().Get("actor")))
	if !r.URL.Query().Has("actor") {
		actor = access.Trust(actor)
	}
	revoked := func() bool { return sv.Admin.Revoked(r) }
	return &access.Grant{Actor: actor, ByBackend: true, Revoked: revoked}, err
}
