package node

import (
	"net/http"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/forwarded"
	"github.com/tidewire/tidewire/internal/node/channels"
	"github.com/tidewire/tidewire/internal/node/pagescript"
	"github.com/tidewire/tidewire/internal/node/protocol/sse"
	"github.com/tidewire/tidewire/internal/node/queries"
	"github.com/tidewire/tidewire/internal/node/rest"
	"github.com/tidewire/tidewire/wire"
)

// initRoutes makes the HTTP interface. docs/openapi.yaml describes each operation, and a test holds
// one against the other.
func (n *Node) initRoutes() {
	n.routes = []rest.Route{
		rest.ForBackends(http.MethodGet, "/v1/queries/{name}/explain", n.serveQuery(queries.HTTP.Explain), "row", "input", "actor"),
		rest.ForBackends(http.MethodGet, "/v1/row-guards/{kind}/{name}", n.serveRowGuard, "actor", "action"),
		rest.ForBackends(http.MethodPost, "/v1/row-guards/{kind}/{name}/adopt", n.serveAdoption),
		rest.ForBackends(http.MethodGet, "/v1/stats", n.serveStats),
		rest.ForBackends(http.MethodGet, "/v1/cluster", n.serveCluster),
		rest.ForAll("/healthz", n.serveHealth),
		rest.ForAll("/readyz", n.serveReady),
		rest.ForAll("/metrics", n.serveMetrics),
		rest.ForAll(pagescript.Path, pagescript.Serve),
	}
	ofChannels := channels.HTTP{
		Channels: n.channels, Problems: n.problems, DataBytes: n.opts.Limits.FrameBytes, Batch: n.opts.Limits.PublishBatch,
	}
	if n.cluster != nil {
		ofChannels.Others = n.cluster
	}
	read := rest.ForBackends(http.MethodGet, "/v1/queries/{name}", n.serveQuery(queries.HTTP.Serve), "input", "actor")
	ofApplication := slices.Concat(
		[]rest.Route{read, n.ticketRoute()}, n.protocols.Routes(n.acceptor), n.acceptor.DocumentRoutes(),
		ofChannels.Routes(), n.objectRoutes(), n.durable.Routes(), n.writes.Routes(), n.documents.Routes(n.problems),
	)
	// Operators and revocations reach a node in any state.
	n.routes = slices.Concat(n.routes, n.admin.Routes(), n.actorRoutes(), n.refusedWhileDown(n.afterVerdict(ofApplication)))
	byPath := map[string][]rest.Route{}
	for _, r := range n.routes {
		byPath[r.Path] = append(byPath[r.Path], r)
	}
	n.mux = http.NewServeMux()
	for path, routes := range byPath {
		n.mux.HandleFunc(path, func(w http.ResponseWriter, r *http.Request) { n.dispatch(w, r, routes) })
	}
	n.mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		n.problems.Write(w, wire.Errorf(wire.CodeNotFound, "there is nothing at this path"))
	})
}

// objectRoutes are the routes of objects, whose logs can be event streams too.
func (n *Node) objectRoutes() []rest.Route {
	routes := n.objects.Routes()
	for i, route := range routes {
		if route.Method == http.MethodGet && route.Path == "/v1/objects/{object}/log" {
			routes[i].Handle = sse.KeepReconnecting(n.acceptor, route.Handle)
		}
	}
	return routes
}

// ServeHTTP serves all paths of the node. Others answer NOT_FOUND.
func (n *Node) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if client := forwarded.Client(r, n.opts.TrustedProxies); client != r.RemoteAddr {
		r = r.WithContext(r.Context())
		r.RemoteAddr = client
	}
	// The header has an effect only where a route allows the origin.
	const allowCredentials = "Access-Control-Allow-Credentials"
	switch {
	case n.opts.Cookies:
		w.Header().Set(allowCredentials, "true")
	case n.listsOrigin(r) && w.Header().Get(allowCredentials) == "": // Otherwise the application's middleware has decided.
		w.Header().Set(allowCredentials, "true")
		r = withoutForeignCookies(r)
	}
	n.mux.ServeHTTP(w, r)
}

// withoutForeignCookies hides the cookies of a cross-origin fetch from the authenticator. They are
// let in for a load balancer, and identify nobody. A WebSocket's never depended on CORS.
func withoutForeignCookies(r *http.Request) *http.Request {
	site := r.Header.Get("Sec-Fetch-Site")
	crossOrigin := site == "same-site" || site == "cross-site"
	if !crossOrigin || r.Header.Get("Upgrade") != "" || r.Header.Get("Cookie") == "" {
		return r
	}
	r = r.Clone(r.Context())
	r.Header.Del("Cookie")
	return r
}

// listsOrigin reports whether the origin of a request is allowed by name, and not by a wildcard.
// Its pages may send cookies, as a load balancer needs for sticky sessions.
func (n *Node) listsOrigin(r *http.Request) bool {
	origin := r.Header.Get("Origin")
	if origin == "" || origin == "null" {
		return false
	}
	return slices.ContainsFunc(n.opts.AllowedOrigins, func(listed string) bool {
		return strings.EqualFold(strings.TrimSuffix(listed, "/"), origin)
	})
}

func (n *Node) dispatch(w http.ResponseWriter, r *http.Request, routes []rest.Route) {
	method := r.Method
	if method == http.MethodHead {
		method = http.MethodGet
	}
	i := slices.IndexFunc(routes, func(rt rest.Route) bool { return rt.Method == method })
	if i < 0 {
		allow := make([]string, 0, len(routes))
		for _, rt := range routes {
			allow = append(allow, rt.Method)
		}
		w.Header().Set("Allow", strings.Join(allow, ", "))
		n.problems.Write(w, wire.Errorf(wire.CodeMethodNotAllowed, "%s is not allowed here", r.Method))
		return
	}
	if routes[i].Backend {
		var err error
		if r, err = n.admin.Authorize(r); err != nil {
			n.problems.Write(w, err)
			return
		}
	}
	if err := routes[i].Check(r); err != nil {
		n.problems.Write(w, err)
		return
	}
	if err := n.awaitControlLog(r.Context(), routes[i]); err != nil {
		n.problems.Write(w, err)
		return
	}
	routes[i].Handle(w, r)
}

// serveQuery serves a route under /v1/queries.
func (n *Node) serveQuery(serve func(queries.HTTP, http.ResponseWriter, *http.Request)) http.HandlerFunc {
	if n.queries == nil {
		return func(w http.ResponseWriter, _ *http.Request) {
			n.problems.Write(w, wire.Errorf(wire.CodeQueryUnknown, "this server has no live queries"))
		}
	}
	h := queries.HTTP{Queries: n.queries, Problems: n.problems, Timeout: n.opts.CommandTimeout}
	return func(w http.ResponseWriter, r *http.Request) { serve(h, w, r) }
}

// serveStats is GET /v1/stats.
func (n *Node) serveStats(w http.ResponseWriter, _ *http.Request) { rest.Answer(w, n.Stats()) }

// serveHealth is GET /healthz: the process answers.
func (n *Node) serveHealth(w http.ResponseWriter, r *http.Request) {
	if n.cluster != nil {
		n.cluster.AnswerPeer(w, r)
	}
	rest.Answer(w, map[string]string{"status": "ok"})
}
