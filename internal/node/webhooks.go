package node

import (
	"fmt"

	"github.com/tidewire/tidewire/internal/db/outbox"
	"github.com/tidewire/tidewire/internal/node/webhooks"
	"github.com/tidewire/tidewire/internal/node/webhooks/committed"
	"github.com/tidewire/tidewire/wire"
)

// Webhooks: see Options.Webhook and docs/guides/webhooks.md.
type (
	// WebhookType is the type of a [WebhookEvent].
	WebhookType = webhooks.Type
	// WebhookEvent says that an actor, a member or a channel's subscribers have come or gone, that
	// a durable stream has ended, or that a mutation has committed.
	WebhookEvent = webhooks.Event
	// WebhookRecord is a row that a committed mutation has written.
	WebhookRecord = outbox.Record
	// WebhookBatch is 1 to 100 events of one partition, in order.
	WebhookBatch = webhooks.Batch
	// WebhookProgress is an error that acknowledges the first events of a batch. Return a pointer
	// to it.
	WebhookProgress = webhooks.Progress
)

// The types of webhook events. The second of each pair comes after Options.PresenceGrace.
const (
	// WebhookConnected and WebhookDisconnected are an actor's first and last connection.
	WebhookConnected    = webhooks.Connected
	WebhookDisconnected = webhooks.Disconnected
	// WebhookJoined and WebhookLeft are a member's first and last session in a channel's presence.
	WebhookJoined = webhooks.Joined
	WebhookLeft   = webhooks.Left
	// WebhookOccupied and WebhookVacated are a channel's first and last subscriber.
	WebhookOccupied = webhooks.Occupied
	WebhookVacated  = webhooks.Vacated
	// WebhookClosed is the end of a durable stream. It has no counterpart, and comes at once.
	WebhookClosed = webhooks.Closed
	// WebhookCommitted follows a mutation that has it in its Webhooks.
	WebhookCommitted = webhooks.Committed
	// WebhookReset voids all earlier events of its partition. Events for all that is there follow.
	// It is not declared: any partition can have it.
	WebhookReset = webhooks.Reset
)

func (n *Node) initWebhooks() error {
	o := &n.opts
	n.webhooks = webhooks.New(webhooks.Config{
		Deliver: o.Webhook, Timeout: o.CommandTimeout, Store: o.Streams, Clustered: o.Cluster != nil,
		Grace: o.PresenceGrace, Logger: n.log,
	})
	var events outbox.Database
	if o.Webhook != nil {
		events = outbox.Of(o.Database)
	}
	n.committed = committed.New(events, n.webhooks, n.log)
	if err := n.webhooks.DeclareConnection(o.Webhooks); err != nil {
		return &wire.Error{Code: wire.CodeConfigInvalid, Message: fmt.Sprint("Options.Webhooks ", err)}
	}
	return nil
}

var webhookMetrics = []metric[webhooks.Status]{
	{"tidewire_webhook_partitions", "Webhook partitions that this node delivers.", func(s webhooks.Status) float64 { return float64(s.Partitions) }},
	{"tidewire_webhook_backlog", "Webhook events that wait for delivery.", func(s webhooks.Status) float64 { return float64(s.Backlog) }},
	{"tidewire_webhook_backlog_seconds", "Age of the oldest webhook event that waits.", func(s webhooks.Status) float64 { return s.BacklogSeconds }},
	{"tidewire_webhook_delivered_total", "Webhook events acknowledged.", func(s webhooks.Status) float64 { return float64(s.Delivered) }},
	{"tidewire_webhook_dropped_total", "Webhook events given up and replaced by a reset.", func(s webhooks.Status) float64 { return float64(s.Dropped) }},
	{"tidewire_webhook_failures_total", "Webhook requests that failed.", func(s webhooks.Status) float64 { return float64(s.Failures) }},
	{"tidewire_webhook_last_error_timestamp_seconds", "Unix time of the last webhook error, or 0.", func(s webhooks.Status) float64 {
		return float64(max(s.LastErrorAt.Unix(), 0))
	}},
}

var committedMetrics = []metric[committed.Status]{
	{"tidewire_webhook_committed_backlog", "Events of committed mutations that wait in the database.", func(s committed.Status) float64 { return float64(s.Backlog) }},
	{"tidewire_webhook_committed_backlog_seconds", "Age of the oldest committed event that waits.", func(s committed.Status) float64 { return s.BacklogSeconds }},
	{"tidewire_webhook_committed_set_aside", "Committed events that the backend keeps rejecting.", func(s committed.Status) float64 { return float64(s.SetAside) }},
}
