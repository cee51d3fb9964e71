package node

import (
	"context"
	"errors"

	"github.com/tidewire/tidewire/wire"
)

// Redeclare replaces the node's channels, durable streams, documents, rules, entities, queries,
// mutations and Options.Webhooks by those of another node, which has the same database, has never
// run and must not be used afterwards. Declare nothing more on this node either: call Redeclare
// again.
//
// Connections stay open. Every subscription is authorized again, as by [Node.Reauthorize]. The
// results of a query are read again, unless unchanged, which may be nil, reports that its
// definition and all that it uses are the same. Other nodes of a cluster are not affected.
func (n *Node) Redeclare(ctx context.Context, from *Node, unchanged func(query string) bool) error {
	if from == n || from.running.Load() || (n.queries == nil) != (from.queries == nil) {
		return wire.Errorf(wire.CodeConfigInvalid, "declarations come from a node that has the same database and does not run")
	}
	if err := from.requireVerdict(ctx); err != nil {
		return err
	}
	if !from.opts.Judged && from.queries != nil {
		if err := from.queries.Verify(ctx); err != nil {
			return err
		}
	}
	if invalid := from.rowGuards.Verify(ctx); len(invalid) > 0 {
		return errors.Join(invalid...)
	}
	if err := from.documents.Verify(ctx); err != nil {
		return err
	}
	if err := n.committed.Check(nil); err != nil && from.committed.Declared() {
		return wire.Errorf(wire.CodeConfigInvalid, "a declaration of webhooks %v", err)
	}
	err := n.webhooks.Redeclare(from.webhooks, func() {
		n.committed.SetDeclared(from.committed.Declared())
		n.writes.Redeclare(from.writes)
		n.channels.Redeclare(from.channels)
		n.durable.Redeclare(from.durable)
		if n.queries != nil {
			n.queries.Redeclare(from.queries, unchanged)
		}
		n.documents.Redeclare(from.documents)
		n.rowGuards.Redeclare(from.rowGuards)
		n.holders.RecheckAll(ctx)
	})
	if err != nil {
		return wire.Errorf(wire.CodeConfigInvalid, "a declaration of webhooks %v", err)
	}
	return n.docket.inTurn(context.WithoutCancel(ctx), func() error {
		n.docket.all = from.docket.all
		n.docket.refusal = nil
		return nil
	})
}

// ReloadResult is the outcome of reloading a configuration.
type ReloadResult struct {
	// Applied lists the changed settings that are now in force.
	Applied []string
	// Pending lists all settings that differ from those in force and need a restart.
	Pending []string
	// Err is why the configuration was rejected. If it is not nil, the other fields are ignored.
	Err error
}

// ReportConfigDigest sets the text that identifies the configuration in force. The admin API shows
// it, and reports a finding if it differs between nodes. It must not reveal a secret.
func (n *Node) ReportConfigDigest(digest string) { n.admin.ReportDigest(digest) }

// ReportReload shows the outcome of a reload in the admin API and the console. Calls must not
// overlap.
func (n *Node) ReportReload(r ReloadResult) { n.admin.ReportReload(r.Applied, r.Pending, r.Err) }
