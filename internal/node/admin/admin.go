// Package admin is the HTTP API for operators: key roles, channels, connections, traces, query
// costs and findings.
//
// # Clusters
//
// Each node keeps its own records, in bounded memory. The node that gets a request forwards it to
// the others and merges their responses. If one does not reply within a second, or has lately
// fallen silent, the result is marked partial.
package admin

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"log/slog"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/base/activity"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/clients"
	"github.com/tidewire/tidewire/internal/node/cluster"
	"github.com/tidewire/tidewire/internal/node/documents"
	"github.com/tidewire/tidewire/internal/node/durable"
	"github.com/tidewire/tidewire/internal/node/endpoints"
	"github.com/tidewire/tidewire/internal/node/mutations"
	"github.com/tidewire/tidewire/internal/node/queries"
	"github.com/tidewire/tidewire/internal/node/requests"
	"github.com/tidewire/tidewire/internal/node/rest"
	"github.com/tidewire/tidewire/internal/node/session"
	"github.com/tidewire/tidewire/internal/node/webhooks"
	"github.com/tidewire/tidewire/internal/node/webhooks/committed"
)

// Config holds the parts of a node.
type Config struct {
	Door     *access.Door
	Problems *rest.Problems
	Logger   *slog.Logger
	Sessions *session.Holder
	// Holders have all connected clients. The first is Sessions.
	Holders   clients.Holders
	Mutations *mutations.Mutations
	Queries   *queries.Queries   // nil without a database
	Endpoints *endpoints.Service // nil without a database
	Cluster   *cluster.Cluster   // nil for a single node
	Webhooks  *webhooks.Service
	Committed *committed.Service
	Documents *documents.Service
	Streams   *durable.Streams
	Requests  *requests.Requests
	Activity  *activity.Tracker
	// OptionalClaims are never reported as missing.
	OptionalClaims []string
	// Reload applies the configuration again. Nil means that it cannot be reloaded on request.
	Reload func(context.Context) error
	// Profiling serves profiles of the process to admin keys.
	Profiling bool
}

// API serves the admin routes of a node. It is safe for concurrent use.
type API struct {
	Config
	instance string // distinguishes connection ids across nodes and restarts

	rejections, failedWrites, audit eventLog
	rejectedTokens                  eventLog // separate, so that strangers cannot evict other events

	sources sources
	links   usedLinks
	traces  traces
	slow    slowConsumers
	writes  writeCounts
	samples samples
	advice  adviceCache
	config  atomic.Pointer[nodeConfig]
	digest  atomic.Value // a string
	reloads reloads
}

// New returns an API that observes the clients and mutations. It starts nothing: see [API.Run].
func New(c Config) *API {
	a := &API{Config: c, instance: strings.ToLower(rand.Text()[:6]), links: newUsedLinks(c.Cluster)}
	a.config.Store(&nodeConfig{LoadedAt: time.Now().UTC()})
	c.Sessions.Observe(observer{a})
	c.Mutations.Observe = a.mutated
	c.Documents.Rejected = a.rejected
	c.Requests.Rejected = a.rejected
	c.Door.OriginRejected = a.NotAdmitted
	c.Door.Audit = func(r *http.Request, id auth.Identity) { a.record(r, newKey(id)) }
	return a
}

// Routes returns the operations. Requests for backend routes must come from [API.Authorize].
func (a *API) Routes() []rest.Route {
	route := func(method, path string, handle func(*http.Request) (any, error), parameters ...string) rest.Route {
		return rest.ForBackends(method, path, func(w http.ResponseWriter, r *http.Request) {
			if result, err := handle(r); err != nil {
				a.Problems.Write(w, err)
			} else {
				rest.Answer(w, result)
			}
		}, parameters...)
	}
	return []rest.Route{
		route("GET", "/v1/key", func(r *http.Request) (any, error) { return keyOf(r), nil }),
		rest.ForClients("POST", "/v1/console/session", a.serveSession),
		route("GET", "/v1/audit", a.listAudit),
		route("GET", "/v1/channels", a.listChannels, "prefix", "sort", "after", "limit"),
		route("GET", "/v1/connections", a.listConnections, "actor", "channel", "slow", "after", "limit"),
		route("GET", "/v1/connections/{connection}", a.showConnections),
		route("DELETE", "/v1/connections/{connection}", a.closeConnection),
		route("GET", "/v1/actors/{actor}", a.showConnections),
		route("GET", "/v1/rejections", a.listRejections, "type", "limit"),
		route("POST", "/v1/trace", a.trace, "actor", "connection"),
		route("GET", "/v1/trace", a.trace, "actor", "connection"),
		route("GET", "/v1/documents", a.listDocuments, "prefix", "after", "limit"),
		route("GET", "/v1/durable-streams", a.listStreams, "prefix", "after", "limit"),
		route("GET", "/v1/endpoints", a.listEndpoints),
		route("GET", "/v1/queries", a.listQueries),
		route("GET", "/v1/queries/{name}/results", a.listResults),
		route("GET", "/v1/mutations", a.listMutations),
		route("GET", "/v1/writes", a.listWrites, "actor", "entity", "row", "limit"),
		route("GET", "/v1/operations", a.listOperations, "actor", "limit"),
		route("GET", "/v1/nodes", a.listNodes),
		route("GET", "/v1/samples", a.listSamples),
		route("GET", "/v1/findings", a.listFindings),
		route("GET", "/v1/config", a.listConfig),
		route("POST", "/v1/config/reload", a.reload),
		rest.ForBackends("GET", profilePath, a.serveProfile, "seconds"),
	}
}

// List is the response of every route that returns several items.
type List[T any] struct {
	Items   []T    `json:"items"`
	Next    string `json:"next,omitempty"`
	Partial bool   `json:"partial"`
	Nodes   struct {
		Asked    int `json:"asked"`
		Answered int `json:"answered"`
	} `json:"nodes"`
}

// forwarded reports whether another node sent the request.
func (a *API) forwarded(r *http.Request) bool { return a.Cluster != nil && a.Cluster.Asked(r) }

// gather returns the local items and those that the other nodes return for the same request.
func gather[T any](a *API, r *http.Request, local []T) List[T] {
	l := List[T]{Items: append([]T{}, local...)}
	l.Nodes.Asked, l.Nodes.Answered = 1, 1
	if a.Cluster == nil || a.forwarded(r) {
		return l
	}
	responses, others := a.Cluster.Ask(r)
	l.Nodes.Asked += others
	for _, data := range responses {
		var remote List[T]
		if json.Unmarshal(data, &remote) == nil {
			l.Nodes.Answered++
			l.Items = append(l.Items, remote.Items...)
		}
	}
	l.Partial = l.Nodes.Answered < l.Nodes.Asked
	return l
}

func (a *API) node() string {
	if a.Cluster != nil {
		return a.Cluster.Name()
	}
	return a.Sessions.Name
}
