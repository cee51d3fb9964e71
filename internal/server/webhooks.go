package server

import (
	"context"
	"log/slog"
	"slices"
	"sync"

	"github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/node/webhooks"
	"github.com/tidewire/tidewire/internal/server/config"
)

func webhookTypes(names []string) (types []node.WebhookType) {
	for _, name := range names {
		types = append(types, node.WebhookType(name))
	}
	return types
}

// useWebhooks sends webhook events to the backend, if there is one.
func (s *Server) useWebhooks(opts *node.Options, cfg config.Config) {
	if s.app != nil {
		opts.Webhook = s.app.Webhook
		opts.Webhooks = webhookTypes(cfg.App.Webhooks)
	}
}

// CheckWebhooks sends the backend a test event. It reports false if no webhook is declared.
func (s *Server) CheckWebhooks(ctx context.Context) (declared bool, err error) {
	if !s.cfg.HasWebhooks() {
		return false, nil
	}
	return true, s.app.Webhook(ctx, webhooks.TestBatch())
}

// printWebhooks logs each event before it is first sent, so that a developer sees events also
// while the backend does not run.
func (d *Development) printWebhooks(opts *node.Options) {
	send := opts.Webhook
	if d == nil || send == nil {
		return
	}
	var printed sync.Map // the newest seq, by partition
	opts.Webhook = func(ctx context.Context, b node.WebhookBatch) error {
		previous, _ := printed.Load(b.Partition)
		last, _ := previous.(uint64)
		for _, e := range slices.Concat(b.Events, webhooks.Waiting(ctx)) {
			if e.Seq > last {
				d.printWebhook(ctx, e)
				printed.Store(b.Partition, e.Seq)
			}
		}
		return send(ctx, b)
	}
}

func (d *Development) printWebhook(ctx context.Context, e node.WebhookEvent) {
	level := slog.LevelInfo
	if e.Type == node.WebhookReset { // Each start has one for each partition.
		level = slog.LevelDebug
	}
	attrs := []any{"type", e.Type}
	if e.Channel != "" {
		attrs = append(attrs, "channel", e.Channel)
	}
	if e.Stream != "" {
		attrs = append(attrs, "stream", e.Stream, "closedBy", e.ClosedBy)
	}
	if e.Mutation != "" {
		attrs = append(attrs, "mutation", e.Mutation, "id", e.ID)
	}
	if e.Actor != "" {
		attrs = append(attrs, "actor", e.Actor)
	}
	if e.Document != "" {
		attrs = append(attrs, "document", e.Document, "actors", e.Actors)
	}
	d.Log.Log(ctx, level, "webhook", attrs...)
}
