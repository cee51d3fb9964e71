package tidewire

import (
	"errors"
	"net/http"

	"github.com/tidewire/tidewire/hub"
	"github.com/tidewire/tidewire/internal/attach"
	"github.com/tidewire/tidewire/internal/budget"
	"github.com/tidewire/tidewire/internal/db/feedtap"
	"github.com/tidewire/tidewire/internal/node/documents"
	"github.com/tidewire/tidewire/node/rest"
	"github.com/tidewire/tidewire/wire"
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
}

// Document declares the Yjs documents whose names match a pattern, as [Node.Channel] does channels.
// They are served at /v1/hocuspocus for @hocuspocus/provider, and under /v1/yjs/ for y-websocket.
// [Node.Run] fails if the tables do not fit.
func (n *Node) Document(pattern string, opts DocumentOptions) error {
	return n.documents.Declare(pattern, documents.Options(opts))
}

func (n *Node) initDocuments() {
	o, l := &n.opts, &n.opts.Limits
	cfg := documents.Config{
		Barrier: n.barrier, Door: n.door, Gate: n.gate, Admissions: &n.arriving,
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
		cfg.Engine = (*attach.Of(n.queries)).(feedtap.Engine)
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

func (n *Node) documentRoutes() []rest.Route {
	return []rest.Route{
		rest.ForAll("/v1/hocuspocus", n.serveDocuments(n.acceptHocuspocus)),
		rest.ForAll("/v1/yjs/{name}", n.serveDocuments(n.acceptYjs)),
	}
}

// serveDocuments answers what is wrong with a handshake. accept returns the error of the upgrade.
func (n *Node) serveDocuments(accept func(http.ResponseWriter, *http.Request) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if !n.documents.Enabled() {
			n.problems.Write(w, wire.Errorf(wire.CodeNotFound, "this server declares no documents"))
			return
		}
		err := hub.CheckHandshake(r)
		if err == nil {
			err = accept(w, r)
		}
		if _, refused := errors.AsType[*wire.Error](err); refused {
			n.recordOverload(r, err)
			n.problems.Write(w, err)
		} else if err != nil {
			n.refuseHandshake(w, err)
		}
	}
}

func (n *Node) acceptHocuspocus(w http.ResponseWriter, r *http.Request) error {
	if err := n.admitStranger(r); err != nil {
		return err
	}
	return n.documents.AcceptHocuspocus(w, r)
}

func (n *Node) acceptYjs(w http.ResponseWriter, r *http.Request) error {
	admission := n.arriving.Begin()
	defer admission.End()
	grant, err := n.admit(r)
	if errors.Is(err, &wire.Error{Code: wire.CodeSocketUnauthenticated}) && n.mayTell(r) {
		return n.documents.RejectYjs(w, r, wire.AsError(err).Message)
	}
	if err != nil {
		return err
	}
	return n.documents.AcceptYjs(w, r, r.PathValue("name"), grant, admission)
}

// isFull reports whether the two hubs together have as many connections as the node may.
func (n *Node) isFull() bool {
	sockets := n.documents.Sockets()
	return n.hub.Full() || sockets > 0 && sockets+n.hub.Stats().Conns >= n.opts.Limits.Connections
}

var documentMetrics = []metric[documents.Stats]{
	{"tidewire_documents", "Open documents.", func(s documents.Stats) float64 { return float64(s.Open) }},
	{"tidewire_document_sockets", "Connections of Yjs providers.", func(s documents.Stats) float64 { return float64(s.Sockets) }},
	{"tidewire_document_memory_bytes", "Memory that counts toward limits.document_bytes.", func(s documents.Stats) float64 { return float64(s.Memory) }},
	{"tidewire_document_commits_total", "Transactions that stored edits.", func(s documents.Stats) float64 { return float64(s.Commits) }},
	{"tidewire_document_rows_total", "Rows of edits stored.", func(s documents.Stats) float64 { return float64(s.Rows) }},
	{"tidewire_document_bytes_total", "Data of edits stored.", func(s documents.Stats) float64 { return float64(s.Bytes) }},
	{"tidewire_document_commit_failures_total", "Rows of edits that could not be stored.", func(s documents.Stats) float64 { return float64(s.FailedCommits) }},
	{"tidewire_document_compactions_total", "Transactions that merged rows.", func(s documents.Stats) float64 { return float64(s.Compactions) }},
	{"tidewire_document_compaction_failures_total", "Compactions that failed.", func(s documents.Stats) float64 { return float64(s.FailedCompactions) }},
	{"tidewire_document_rejected_total", "Messages rejected as invalid, too large or read-only.", func(s documents.Stats) float64 { return float64(s.Rejected) }},
	{"tidewire_document_denied_total", "Documents that were denied to a client or revoked.", func(s documents.Stats) float64 { return float64(s.Denied) }},
	{"tidewire_document_invalid_rows_total", "Rows skipped because they are not Yjs updates.", func(s documents.Stats) float64 { return float64(s.InvalidRows) }},
}
