package node

import (
	"net/http"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/tidewire/tidewire/internal/node/endpoints"
	"github.com/tidewire/tidewire/internal/node/rest"
	"github.com/tidewire/tidewire/wire"
)

// ticketRoute is POST /v1/tickets.
func (n *Node) ticketRoute() rest.Route {
	serve := func(w http.ResponseWriter, _ *http.Request) {
		const cause = "live endpoints need a database, and this server has none"
		n.problems.Write(w, wire.Errorf(wire.CodeNotFound, cause))
	}
	if n.endpoints != nil {
		serve = n.endpoints.Register
	}
	return rest.ForBackends(http.MethodPost, endpoints.TicketsPath, serve)
}

// isTicket reports whether the node can read a ticket. Without a database, it can read none.
func (n *Node) isTicket(ticket string) bool { return n.endpoints != nil && n.endpoints.CanRead(ticket) }

// reportEndpoints adds the metrics and the findings of live endpoints.
func (n *Node) reportEndpoints() {
	if n.endpoints != nil {
		register(n.registry, n.endpoints.Stats, endpointMetrics)
		n.registry.MustRegister(routeMetrics{n.endpoints.Record})
		n.admin.AddSource(n.endpoints)
	}
}

var endpointMetrics = []metric[endpoints.Stats]{
	{
		"tidewire_endpoint_tickets_total", "Tickets issued for live endpoints.",
		func(s endpoints.Stats) float64 { return float64(s.Tickets) },
	},
	{
		"tidewire_endpoint_subscriptions", "Tickets that wait for a signal.",
		func(s endpoints.Stats) float64 { return float64(s.Subscriptions) },
	},
	{
		"tidewire_endpoint_signals_total", "Signals that told a page to refetch.",
		func(s endpoints.Stats) float64 { return float64(s.Signals) },
	},
	{
		"tidewire_endpoint_wide_signals_total", "Signals for a whole table, a timer or a gap in the feed.",
		func(s endpoints.Stats) float64 { return float64(s.WideSignals) },
	},
	{
		"tidewire_endpoint_delayed_signals", "Signals that wait for their turn.",
		func(s endpoints.Stats) float64 { return float64(s.Delayed) },
	},
	{
		"tidewire_endpoint_share_workers", "The backend's workers that refetches may keep busy; 0 under a fixed rate.",
		func(s endpoints.Stats) float64 { return s.Share },
	},
	{
		"tidewire_endpoint_period_seconds", "The period over which pages spread their polls and checks.",
		func(s endpoints.Stats) float64 { return s.Period.Seconds() },
	},
	{
		"tidewire_endpoint_lookups_total", "Statements that followed changed rows along joins.",
		func(s endpoints.Stats) float64 { return float64(s.Lookups) },
	},
	{
		"tidewire_endpoint_lookup_failures_total", "Lookups that failed or were too large.",
		func(s endpoints.Stats) float64 { return float64(s.LookupFailures) },
	},
	{
		"tidewire_endpoint_whole_tables", "Tables that recent tickets follow whole.",
		func(s endpoints.Stats) float64 { return float64(s.WholeTables) },
	},
	{
		"tidewire_endpoint_timed_sources", "Tables, views and functions that they follow by a timer.",
		func(s endpoints.Stats) float64 { return float64(s.TimedSources) },
	},
}

// routeMetrics collects the cost and the wait of each route. A route's name is a valid label value,
// because the service replaces each segment that is not a plain name or a placeholder.
type routeMetrics struct{ record *endpoints.Record }

var (
	routeCostDesc = prometheus.NewDesc("tidewire_endpoint_route_cost_seconds",
		"The mean time of a route's recent requests.", []string{"route"}, nil)
	routeWaitDesc = prometheus.NewDesc("tidewire_endpoint_route_wait_seconds",
		"The mean time that a route's recent signals have waited for their turn.", []string{"route"}, nil)
)

func (routeMetrics) Describe(descs chan<- *prometheus.Desc) {
	descs <- routeCostDesc
	descs <- routeWaitDesc
}

func (m routeMetrics) Collect(metrics chan<- prometheus.Metric) {
	for _, route := range m.record.Routes() {
		// Routes whose tickets are all from other nodes have no name, so their labels would clash.
		if route.Name == "" {
			continue
		}
		metrics <- prometheus.MustNewConstMetric(routeCostDesc, prometheus.GaugeValue, route.CostMs/1000, route.Name)
		metrics <- prometheus.MustNewConstMetric(routeWaitDesc, prometheus.GaugeValue, route.WaitMs/1000, route.Name)
	}
}
