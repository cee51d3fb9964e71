package node

import (
	"context"

	"github.com/tidewire/tidewire/internal/base/budget"
	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/node/documents"
	"github.com/tidewire/tidewire/internal/node/webhooks"
)

// DocumentOptions declares collaborative documents.
type DocumentOptions struct {
	// Guard is asked first: [ActionSubscribe] is to open a document, and [ActionPublish] to edit
	// it. Access.Channel is the document's name. Nil denies both.
	Guard Guard
	// Row names the row that a document belongs to. Those who see it may read the document, and
	// those who also meet its Write may edit it. It is required.
	Row *RowGuard
	// Updates names the table that stores the edits. It needs a generated primary key, one foreign
	// key to the primary key of Row's entity, and a binary column named data. It is required.
	Updates string
	// Touch names a timestamp column of Row's entity, which is set within 10 s of an edit. Empty
	// means none.
	Touch string
	// MaxBytes bounds a document after compaction, and is at most 64 MiB. Zero means 8 MiB.
	MaxBytes int
	// Columns maps columns of Updates to placeholders of the pattern, so that a row has a document
	// for each of their values. Such a column is NOT NULL, and text, an integer, a uuid or an enum.
	Columns map[string]string
	// Seed returns the first content of a document that has no rows, as a Yjs update, or nil for
	// none. Access has the name and the Params, but no actor. Several nodes may ask at once, and
	// one answer is stored. After an error the document stays closed. Nil means that documents
	// start empty.
	Seed func(context.Context, Access) ([]byte, error)
	// Webhooks may have [WebhookChanged], which needs Options.Webhook and two more columns in
	// Updates: actor text, and notified boolean NOT NULL DEFAULT false.
	Webhooks []WebhookType
	// MinEditorVersion keeps the documents from clients that name a lower version of their editor,
	// which would delete the content that it does not know. Zero admits all.
	MinEditorVersion int
}

// WebhookChanged follows the edits of a document, at least once and in no order.
const WebhookChanged = webhooks.Changed

// Document declares the Yjs documents whose names match a pattern, as [Node.Channel] does channels.
// They are served at /v1/hocuspocus for @hocuspocus/provider, and under /v1/yjs/ for y-websocket.
// [Node.Run] fails if the tables do not fit.
//
// Each pattern needs a table of its own, and each placeholder must be in the row's key or in
// Columns. Otherwise different names lead to one document: the node logs an error and reports a
// finding, and a user must pass the guards of all patterns over the table.
func (n *Node) Document(pattern string, opts DocumentOptions) error {
	if err := n.requireRowRules(pattern, opts.Guard, opts.Row); err != nil {
		return err
	}
	return n.documents.Declare(pattern, documents.Options(opts))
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
