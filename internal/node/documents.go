package node

import (
	"context"

	"github.com/tidewire/tidewire/internal/base/budget"
	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/node/documents"
	"github.com/tidewire/tidewire/internal/node/webhooks"
)

// DocumentOptions declares collaborative documents. The public tidewire.DocumentOptions documents
// its fields.
type DocumentOptions struct {
	Guard            Guard
	Row              *RowGuard
	Updates          string
	Touch            string
	MaxBytes         int
	Columns          map[string]string
	Seed             func(context.Context, Access) ([]byte, error)
	Webhooks         []WebhookType
	MinEditorVersion int
}

// WebhookChanged follows the edits of a document, at least once and in no order.
const WebhookChanged = webhooks.Changed

// Document declares the Yjs documents whose names match a pattern, as [Node.Channel] does channels.
// They are served at /v1/hocuspocus for @hocuspocus/provider, and under /v1/yjs/ for y-websocket.
// [Node.Run] fails if the tables do not fit.
//
// Each pattern needs a table of its own, and each placeholder must be in the row's key or in
// Columns. Otherwise different names would lead to one document, and the node does not run.
func (n *Node) Document(pattern string, opts DocumentOptions) error {
	g := declared.GuardedPattern{Pattern: pattern, Updates: opts.Updates, Columns: opts.Columns}
	return n.declarePattern(g, opts.Guard, opts.Row, func() error { return n.documents.Declare(pattern, documents.Options(opts)) })
}

func (n *Node) initDocuments() {
	o, l := &n.opts, &n.opts.Limits
	cfg := documents.Config{
		Barrier: n.barrier, Door: n.door, Gate: n.gate, Admissions: &n.arriving, Webhooks: n.webhooks, Activity: n.activity,
		Requests: budget.NewClients(l.FramesPerSecond, l.FrameBurst),
		Hub: hub.Options{
			HeartbeatInterval: o.PingInterval, PongTimeout: o.PongTimeout, WriteTimeout: o.WriteTimeout,
			MaxConns: l.Connections, Portable: o.Portable, Logger: n.log,
		},
		MemoryBytes: l.DocumentBytes, Logger: n.log,
		Timeout: o.CommandTimeout, HelloTimeout: o.HelloTimeout, ReauthorizeInterval: o.ReauthorizeInterval,
	}
	if n.queries != nil {
		cfg.Database = o.Database
		cfg.Engine = n.queries.RowChecks()
		cfg.Catalog = n.queries.Catalog
	}
	if o.Cluster != nil {
		cfg.Shared = o.Cluster.Store
	}
	n.documents = documents.New(cfg)
	register(n.registry, n.documents.Stats, documentMetrics)
	register(n.registry, n.documents.Largest, []metric[int]{
		{"tidewire_document_largest_bytes", "Size of the largest open document.", func(v int) float64 { return float64(v) }},
	})
}

var documentMetrics = []metric[documents.Stats]{
	{"tidewire_documents", "Open documents.", func(s documents.Stats) float64 { return float64(s.Open) }},
	{"tidewire_document_sockets", "Connections of Yjs providers.", func(s documents.Stats) float64 { return float64(s.Sockets) }},
	{"tidewire_document_memory_bytes", "Memory that counts toward limits.document_bytes.", func(s documents.Stats) float64 { return float64(s.Memory) }},
	{"tidewire_document_commits_total", "Transactions that stored edits.", func(s documents.Stats) float64 { return float64(s.Commits) }},
	{"tidewire_document_rows_total", "Rows of edits stored.", func(s documents.Stats) float64 { return float64(s.Rows) }},
	{"tidewire_document_bytes_total", "Data of edits stored.", func(s documents.Stats) float64 { return float64(s.Bytes) }},
	{"tidewire_document_commit_failures_total", "Rows of edits that could not be stored.", func(s documents.Stats) float64 { return float64(s.FailedCommits) }},
	{"tidewire_document_load_failures_total", "Times that a document could not be read, or did not fit into memory.", func(s documents.Stats) float64 { return float64(s.FailedLoads) }},
	{"tidewire_document_compactions_total", "Transactions that merged rows.", func(s documents.Stats) float64 { return float64(s.Compactions) }},
	{"tidewire_document_compaction_failures_total", "Compactions that failed.", func(s documents.Stats) float64 { return float64(s.FailedCompactions) }},
	{"tidewire_document_rejected_total", "Messages rejected as invalid, too large or read-only.", func(s documents.Stats) float64 { return float64(s.Rejected) }},
	{"tidewire_document_denied_total", "Documents that were denied to a client or revoked.", func(s documents.Stats) float64 { return float64(s.Denied) }},
	{"tidewire_document_invalid_rows_total", "Rows skipped because they are not Yjs updates.", func(s documents.Stats) float64 { return float64(s.InvalidRows) }},
}
