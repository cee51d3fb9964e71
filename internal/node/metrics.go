package node

import (
	"context"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/tidewire/tidewire/internal/base/buildinfo"
	"github.com/tidewire/tidewire/internal/base/latency"
	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/node/channels"
	"github.com/tidewire/tidewire/internal/node/cluster"
	"github.com/tidewire/tidewire/internal/node/mutations"
	"github.com/tidewire/tidewire/object"
	"github.com/tidewire/tidewire/wire"
)

// nodeStats are the totals that no other package keeps.
type nodeStats struct {
	refused *prometheus.CounterVec
	closes  *prometheus.CounterVec
	dropped atomic.Pointer[droppedNote]

	connects, deliveries *latency.Histogram
}

func (s *nodeStats) refuse(code wire.Code) { s.refused.WithLabelValues(string(code)).Inc() }

func (s *nodeStats) closed(code uint16) {
	label := "other" // a peer may choose any code; labels are bounded
	if code >= 1000 && code <= 1015 || code >= wire.CloseServerSilent && code <= wire.CloseMoving {
		label = strconv.Itoa(int(code))
	}
	s.closes.WithLabelValues(label).Inc()
}

// Stats is a view of a node at one moment. Totals only rise.
type Stats struct {
	Node string `json:"node"`
	// Connections, Channels and Rooms are the present numbers.
	Connections int `json:"connections"`
	Channels    int `json:"channels"`
	Rooms       int `json:"rooms"`
	// Accepted and Shed count connections taken in, and sent away because of a limit.
	Accepted uint64 `json:"accepted"`
	Shed     uint64 `json:"shed"`
	// Published counts publications to channels with a subscriber, Queued the deliveries they
	// became, Written the frames given to the kernel.
	Published uint64 `json:"published"`
	Queued    uint64 `json:"queued"`
	Written   uint64 `json:"written"`
	// Dropped counts deliveries missed by subscribers that were too slow, Conflated those replaced
	// by a newer one of the same key.
	Dropped   uint64 `json:"dropped"`
	Conflated uint64 `json:"conflated"`
	// CatchUps counts the times that a slow subscriber was moved to the history, Replayed the
	// messages that subscribers got from it, Unrecovered the positions that it did not continue,
	// SlowAcks the late acknowledgements, HistoryFailures the failures of its store.
	CatchUps        uint64 `json:"catchUps"`
	Replayed        uint64 `json:"replayed"`
	Unrecovered     uint64 `json:"unrecovered"`
	SlowAcks        uint64 `json:"slowAcks"`
	HistoryFailures uint64 `json:"historyFailures"`
	// SlowCloses, DeadPeers and Panics count connections ended for these reasons.
	SlowCloses uint64 `json:"slowCloses"`
	DeadPeers  uint64 `json:"deadPeers"`
	Panics     uint64 `json:"panics"`
	// GuardFailures and RefreshFailures count guards and refreshes that could not decide.
	GuardFailures   uint64 `json:"guardFailures"`
	RefreshFailures uint64 `json:"refreshFailures"`
}

// Stats returns the node's numbers.
func (n *Node) Stats() Stats {
	h, c := n.hub.Stats(), n.channels.Stats()
	return Stats{
		Node: n.opts.Name, Connections: h.Conns, Channels: h.Channels, Rooms: c.Rooms,
		Accepted: h.Accepted, Shed: n.acceptor.Shed(),
		Published: h.Published, Queued: h.Queued, Written: h.Written,
		Dropped: h.Dropped, Conflated: h.Conflated,
		CatchUps: h.CatchUps, Replayed: h.Replayed, Unrecovered: c.Unrecovered, SlowAcks: h.SlowAcks, HistoryFailures: c.HistoryFailures,
		SlowCloses: h.SlowCloses, DeadPeers: h.PongTimeouts + h.WriteTimeouts, Panics: h.Panics,
		GuardFailures:   n.gate.Failures() + n.rowGuards.Failures(),
		RefreshFailures: n.sessions.RefreshFailures() + n.requests.RefreshFailures() + n.documents.RefreshFailures(),
	}
}

// Metrics are the node's Prometheus metrics, without those of the process.
func (n *Node) Metrics() prometheus.Gatherer { return n.registry }

func (n *Node) initCounters() {
	n.stats.refused = prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "tidewire_refused_total", Help: "Commands and requests rejected, by error code.",
	}, []string{"code"})
	n.stats.closes = prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "tidewire_closed_total", Help: "Connections ended, by close code.",
	}, []string{"code"})
}

// metric is one figure. Its name ends in _total if it only rises.
type metric[S any] struct {
	name, help string
	value      func(S) float64
}

// register adds figures that are read from one view of their numbers.
func register[S any](reg prometheus.Registerer, view func() S, metrics []metric[S]) {
	for _, m := range metrics {
		value := func() float64 { return m.value(view()) }
		if len(m.name) > 6 && m.name[len(m.name)-6:] == "_total" {
			reg.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{Name: m.name, Help: m.help}, value))
		} else {
			reg.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: m.name, Help: m.help}, value))
		}
	}
}

func (n *Node) initMetrics() {
	reg := prometheus.NewRegistry()
	n.registry = reg
	n.initLatencies()
	n.initWaitMetrics()
	reg.MustRegister(n.stats.refused, n.stats.closes, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	reg.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "tidewire_build_info", Help: "Always 1, with Tidewire's version as a label.",
		ConstLabels: prometheus.Labels{"version": buildinfo.Version()},
	}, func() float64 { return 1 }))
	register(reg, n.hub.Stats, hubMetrics)
	register(reg, n.Stats, nodeMetrics)
	register(reg, n.channels.Stats, channelMetrics)
	register(reg, n.objects.Host.Stats, objectMetrics)
	register(reg, n.objects.Waiting, []metric[int]{
		{"tidewire_object_waits", "Streams, waits and held subscriptions over HTTP.", func(v int) float64 { return float64(v) }},
	})
	register(reg, n.writes.Stats, mutationMetrics)
	register(reg, n.webhooks.Status, webhookMetrics)
	register(reg, n.committed.Status, committedMetrics)
	if n.queries != nil {
		register(reg, n.queries.Stats, queryMetrics)
	}
	if n.cluster != nil {
		register(reg, n.cluster.Nodes, []metric[[]cluster.Node]{
			{"tidewire_cluster_nodes", "Live nodes in the cluster.", func(nodes []cluster.Node) float64 { return float64(len(nodes)) }},
		})
		register(reg, n.cluster.Absent, []metric[[]cluster.Node]{
			{"tidewire_cluster_absent_nodes", "Nodes that fell silent in the last five minutes and have not returned.", func(nodes []cluster.Node) float64 { return float64(len(nodes)) }},
		})
		register(reg, n.cluster.Away, []metric[time.Duration]{
			{"tidewire_cluster_away_seconds", "How long the cluster engine has been unreachable.", time.Duration.Seconds},
		})
	}
}

// transportCounts collects the connections of each transport in one pass.
type transportCounts struct {
	names []string
	count func() map[string]int
}

var transportsDesc = prometheus.NewDesc("tidewire_connections_by_transport", "Open connections, by transport.", []string{"transport"}, nil)

func (transportCounts) Describe(descs chan<- *prometheus.Desc) { descs <- transportsDesc }

func (t transportCounts) Collect(metrics chan<- prometheus.Metric) {
	counts := t.count()
	for _, name := range t.names {
		metrics <- prometheus.MustNewConstMetric(transportsDesc, prometheus.GaugeValue, float64(counts[name]), name)
	}
}

// serveMetrics is GET /metrics.
func (n *Node) serveMetrics(w http.ResponseWriter, r *http.Request) {
	promhttp.HandlerFor(n.registry, promhttp.HandlerOpts{}).ServeHTTP(w, r)
}

// droppedNote is what is to be logged of dropped messages.
type droppedNote struct {
	channel string
	missed  uint64
}

// drop notes that subscribers missed a message. It may be called under locks, so it does not log.
func (s *nodeStats) drop(channel string, missed uint64) {
	s.dropped.Store(&droppedNote{channel, missed})
}

// logDropped logs the newest drop of each second until ctx ends: the counters have them all.
func (n *Node) logDropped(ctx context.Context) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if d := n.stats.dropped.Swap(nil); d != nil {
			n.log.Warn("frames dropped: subscribers are too slow", "channel", d.channel, "dropped", d.missed, "total", n.hub.Stats().Dropped)
		}
	}
}

var hubMetrics = []metric[hub.Stats]{
	{"tidewire_connections", "Open connections.", func(s hub.Stats) float64 { return float64(s.Conns) }},
	{"tidewire_channels", "Channels with a subscriber.", func(s hub.Stats) float64 { return float64(s.Channels) }},
	{"tidewire_connections_accepted_total", "Connections accepted.", func(s hub.Stats) float64 { return float64(s.Accepted) }},
	{"tidewire_messages_received_total", "Messages from clients.", func(s hub.Stats) float64 { return float64(s.Received) }},
	{"tidewire_publications_total", "Publications to channels with a subscriber.", func(s hub.Stats) float64 { return float64(s.Published) }},
	{"tidewire_encodings_total", "Encodings of publications.", func(s hub.Stats) float64 { return float64(s.Encoded) }},
	{"tidewire_deliveries_queued_total", "Publications put into connections' queues.", func(s hub.Stats) float64 { return float64(s.Queued) }},
	{"tidewire_frames_written_total", "Frames given to the kernel.", func(s hub.Stats) float64 { return float64(s.Written) }},
	{"tidewire_bytes_written_total", "Bytes given to the kernel.", func(s hub.Stats) float64 { return float64(s.WrittenBytes) }},
	{"tidewire_writes_total", "System calls that wrote frames.", func(s hub.Stats) float64 { return float64(s.Writes) }},
	{"tidewire_channel_frames_dropped_total", "Publications that a connection missed because its queue was full.", func(s hub.Stats) float64 { return float64(s.Dropped) }},
	{"tidewire_channel_frames_conflated_total", "Publications replaced in a queue by a newer one of the same key.", func(s hub.Stats) float64 { return float64(s.Conflated) }},
	{"tidewire_catch_ups_total", "Times that a slow subscriber was moved to the history.", func(s hub.Stats) float64 { return float64(s.CatchUps) }},
	{"tidewire_log_gaps_total", "Publications found missing on this node and read from the history.", func(s hub.Stats) float64 { return float64(s.Gaps) }},
	{"tidewire_replayed_total", "Publications delivered from the history.", func(s hub.Stats) float64 { return float64(s.Replayed) }},
	{"tidewire_slow_acks_total", "Times that a subscriber's acknowledgement was late.", func(s hub.Stats) float64 { return float64(s.SlowAcks) }},
	{"tidewire_slow_closes_total", "Connections closed because they were too slow.", func(s hub.Stats) float64 { return float64(s.SlowCloses) }},
	{"tidewire_dead_peers_total", "Connections closed after a read or write timeout.", func(s hub.Stats) float64 { return float64(s.PongTimeouts + s.WriteTimeouts) }},
	{"tidewire_panics_total", "Panics contained.", func(s hub.Stats) float64 { return float64(s.Panics) }},
}

var nodeMetrics = []metric[Stats]{
	{"tidewire_connections_shed_total", "Connections rejected by the accept rate limit or the connection limit.", func(s Stats) float64 { return float64(s.Shed) }},
	{"tidewire_unrecovered_total", "Resume attempts whose position was no longer in the history.", func(s Stats) float64 { return float64(s.Unrecovered) }},
	{"tidewire_history_failures_total", "History store errors.", func(s Stats) float64 { return float64(s.HistoryFailures) }},
	{"tidewire_guard_failures_total", "Guard evaluations that failed.", func(s Stats) float64 { return float64(s.GuardFailures) }},
	{"tidewire_refresh_failures_total", "Credential refreshes that failed with an error.", func(s Stats) float64 { return float64(s.RefreshFailures) }},
}

var channelMetrics = []metric[channels.Stats]{
	{"tidewire_roster_frames_total", "Presence updates published.", func(s channels.Stats) float64 { return float64(s.RosterFrames) }},
}

var objectMetrics = []metric[object.Stats]{
	{"tidewire_objects", "Objects with a running event.", func(s object.Stats) float64 { return float64(s.Objects) }},
	{"tidewire_object_events", "Running events of objects.", func(s object.Stats) float64 { return float64(s.Events) }},
	{"tidewire_object_subscriptions", "Subscriptions of channels in objects.", func(s object.Stats) float64 { return float64(s.Subscriptions) }},
	{"tidewire_object_waiters", "Waits for a message of an object.", func(s object.Stats) float64 { return float64(s.Waiters) }},
	{"tidewire_object_backlog_bytes", "Bytes queued for subscriptions of object channels.", func(s object.Stats) float64 { return float64(s.BacklogBytes) }},
	{"tidewire_object_publications_total", "Messages to channels in objects that had a subscription.", func(s object.Stats) float64 { return float64(s.Published) }},
	{"tidewire_object_cut_total", "Subscriptions in objects cut off for their backlog.", func(s object.Stats) float64 { return float64(s.Cut) }},
}

var queryMetrics = []metric[live.Stats]{
	{"tidewire_live_shared_results", "Results whose rows are kept once for all users who may see them.", func(s live.Stats) float64 { return float64(s.Shared) }},
	{"tidewire_live_entries", "Live query results that are kept up to date.", func(s live.Stats) float64 { return float64(s.Entries) }},
	{"tidewire_live_stale", "1 while the change feed is down or behind, so that live queries are stale.", func(s live.Stats) float64 {
		if s.Outage {
			return 1
		}
		return 0
	}},
	{"tidewire_live_outages_total", "Times that live queries became stale.", func(s live.Stats) float64 { return float64(s.Outages) }},
	{"tidewire_live_retained_bytes", "Bytes of retained patches and snapshots.", func(s live.Stats) float64 { return float64(s.Retained) }},
	{"tidewire_live_bytes", "Estimated memory of all results, with their related rows.", func(s live.Stats) float64 { return float64(s.Bytes) }},
	{"tidewire_live_limit_bytes", "The budget for all results.", func(s live.Stats) float64 { return float64(s.Limit) }},
	{"tidewire_live_related_bytes", "Estimated memory of includes, totals and inner rows.", func(s live.Stats) float64 { return float64(s.Related) }},
	{"tidewire_live_related_limit_bytes", "The budget for that memory.", func(s live.Stats) float64 { return float64(s.RelatedLimit) }},
	{"tidewire_live_related_refused_total", "New results that were refused at either budget.", func(s live.Stats) float64 { return float64(s.OverBudget) }},
	{"tidewire_live_transactions_total", "Transactions from the database.", func(s live.Stats) float64 { return float64(s.Transactions) }},
	{"tidewire_live_changes_total", "Changes in tables that are queried.", func(s live.Stats) float64 { return float64(s.Changes) }},
	{"tidewire_live_candidates_total", "Results that the index selected as candidates for a change.", func(s live.Stats) float64 { return float64(s.Candidates) }},
	{"tidewire_live_patches_total", "Patches made.", func(s live.Stats) float64 { return float64(s.Patches) }},
	{"tidewire_live_reads_total", "Snapshots read from the database.", func(s live.Stats) float64 { return float64(s.Reads) }},
	{"tidewire_live_selects_total", "Results read in these snapshots.", func(s live.Stats) float64 { return float64(s.Selects) }},
	{"tidewire_live_rows_read_total", "Rows that reads of the database returned.", func(s live.Stats) float64 { return float64(s.RowsRead) }},
	{"tidewire_live_evaluations_total", "Statements that filtered or sorted changed rows in place of a read.", func(s live.Stats) float64 { return float64(s.Evaluations) }},
	{"tidewire_live_watch_misses_total", "Audits that found a result changed without a watched change.", func(s live.Stats) float64 { return float64(s.WatchMisses) }},
	{"tidewire_live_audits_total", "Background reads that compared includes or totals with the database.", func(s live.Stats) float64 { return float64(s.Audits) }},
	{"tidewire_live_audit_differences_total", "Includes of one parent, and totals, that an audit found wrong.", func(s live.Stats) float64 { return float64(s.Differences) }},
	{"tidewire_live_read_errors_total", "Reads of the database that failed.", func(s live.Stats) float64 { return float64(s.ReadErrors) }},
	{"tidewire_live_resets_total", "Change feed resets, each of which rereads all results.", func(s live.Stats) float64 { return float64(s.Resets) }},
	{"tidewire_live_partial_rows_total", "Changes with unknown cells, such as under REPLICA IDENTITY DEFAULT.", func(s live.Stats) float64 { return float64(s.PartialRows) }},
	{"tidewire_live_denied_total", "Rows that a policy hid.", func(s live.Stats) float64 { return float64(s.Denied) }},
	{"tidewire_live_policy_errors_total", "Policy evaluations that failed.", func(s live.Stats) float64 { return float64(s.PolicyErrors) }},
}

var mutationMetrics = []metric[mutations.Stats]{
	{"tidewire_mutations_done_total", "Mutations applied.", func(s mutations.Stats) float64 { return float64(s.Done) }},
	{"tidewire_mutations_refused_total", "Mutations rejected permanently.", func(s mutations.Stats) float64 { return float64(s.Refused) }},
	{"tidewire_mutations_failed_total", "Mutations that failed with a retryable error.", func(s mutations.Stats) float64 { return float64(s.Failed) }},
	{"tidewire_mutations_repeated_total", "Retried mutations that returned their stored result.", func(s mutations.Stats) float64 { return float64(s.Repeated) }},
}
