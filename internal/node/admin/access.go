package admin

import (
	"context"
	"log/slog"
	"net/http"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/base/activity"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/endpoints"
)

// permission says who may use a route besides the admin role.
type permission struct {
	roles   []access.Role
	audited bool
}

// permissionOf classifies a request by the pattern of its route.
func permissionOf(r *http.Request) permission {
	const backend, view, read = access.RoleBackend, access.RoleView, access.RoleRead
	switch strings.Replace(r.Method, "HEAD", "GET", 1) + " " + r.Pattern {
	case "GET /v1/key", "GET /v1/stats", "GET /v1/cluster", "GET /v1/channels/{channel}", "GET /v1/channels/{channel}/acks":
		return permission{roles: []access.Role{backend, view, read}}
	case "GET /v1/audit", "GET /v1/channels", "GET /v1/connections", "GET /v1/connections/{connection}",
		"GET /v1/actors/{actor}", "GET /v1/rejections", "GET /v1/trace", "GET /v1/queries", "GET /v1/mutations", "GET /v1/operations",
		"GET /v1/nodes", "GET /v1/samples", "GET /v1/findings", "GET /v1/config", "GET /v1/documents", "GET /v1/durable-streams",
		"GET /v1/endpoints":
		return permission{roles: []access.Role{view, read}}
	case "POST /v1/trace":
		return permission{roles: []access.Role{view, read}, audited: true}
	case "GET /v1/queries/{name}/results", "GET /v1/writes":
		return permission{roles: []access.Role{read}, audited: true}
	case "GET /v1/channels/{channel}/messages", "GET /v1/channels/{channel}/presence", "GET /v1/channels/{channel}/events",
		"GET /v1/queries/{name}", "GET /v1/queries/{name}/explain", "GET /v1/queries/{name}/events", "GET /v1/row-guards/{kind}/{name}":
		return permission{roles: []access.Role{backend, read}, audited: true}
	case "DELETE /v1/channels/{channel}/messages", "DELETE /v1/channels/{channel}/messages/{id}", "DELETE /v1/connections/{connection}",
		"POST /v1/config/reload", "GET " + profilePath:
		return permission{audited: true}
	}
	return permission{roles: []access.Role{backend}, audited: true}
}

// DevelopmentClaim marks the keys of `tidewire dev`, whose use is logged at debug level.
const DevelopmentClaim = "tidewire.dev"

type key struct {
	Name  string      `json:"name"`
	Role  access.Role `json:"role"`
	level slog.Level
}

func newKey(id auth.Identity) key {
	k := key{Name: id.Subject, Role: access.RoleOf(id)}
	if id.Claims[DevelopmentClaim] != nil {
		k.level = slog.LevelDebug
	}
	return k
}

type contextKey struct{}

func keyOf(r *http.Request) key {
	k, _ := r.Context().Value(contextKey{}).(key)
	return k
}

func (a *API) verify(r *http.Request) (key, error) {
	id, err := a.Door.KeyIdentity(r)
	if err != nil {
		return key{}, err
	}
	k := newKey(id)
	return k, k.Role.Require(permissionOf(r).roles...)
}

// Authorize checks that the request's key may use its route, and writes the audit log. It returns
// the request with the key's identity.
func (a *API) Authorize(r *http.Request) (*http.Request, error) {
	r = withKeyFromPassword(r)
	var k key
	err := a.Door.Check(r, func() (err error) {
		k, err = a.verify(r)
		return err
	})
	if err != nil {
		if r.Pattern == endpoints.TicketsPath {
			a.ticketRejected(r, err)
		}
		return r, err
	}
	if permissionOf(r).audited {
		a.record(r, k)
	}
	return r.WithContext(context.WithValue(r.Context(), contextKey{}, k)), nil
}

// Revoked reports whether the key of a request in progress was removed or has lost its role.
func (a *API) Revoked(r *http.Request) bool { return a.Door.KeyRevoked(r, permissionOf(r).roles...) }

// record writes the audit log. It includes forwarded requests, because any caller can set the
// header that marks them, and omits parameters that may hold data.
func (a *API) record(r *http.Request, k key) {
	if k.Role == access.RoleBackend {
		return
	}
	target, q := r.URL.Path, r.URL.Query()
	for name := range q {
		subject := name == "actor" && r.Pattern == "/v1/trace"
		if !subject && !slices.Contains([]string{"through", "channel", "connection", "params"}, name) {
			q.Del(name)
		}
	}
	if len(q) > 0 {
		target += "?" + q.Encode()
	}
	e := Event{Type: r.Method, Actor: k.Name, Name: target, Address: strings.TrimPrefix(access.Address(r.RemoteAddr), "address ")}
	if repeated := a.audit.add(e); !repeated || r.Method != http.MethodGet {
		a.Logger.Log(r.Context(), k.level, "audit", "key", k.Name, "method", r.Method, "target", activity.Clip(target), "address", r.RemoteAddr)
	}
}

func (a *API) listAudit(r *http.Request) (any, error) {
	return a.events(r, a.audit.find(nil), maxEvents), nil
}
