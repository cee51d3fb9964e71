package server

import (
	"github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/server/celrules"
	"github.com/tidewire/tidewire/internal/server/config"
	"github.com/tidewire/tidewire/wire"
)

func declareDurableStreams(tw *node.Node, env guards, cfg config.Config) error {
	for i, s := range cfg.DurableStreams {
		guard, err := env.compile("stream", s.Pattern, s.Guard, celrules.ObjectActions)
		if err != nil {
			return config.Errorf("durable_streams[%d] %q: guard: %v", i, s.Pattern, err)
		}
		guard, row := rowGuardOf(tw, guard, s.Row)
		opts := node.DurableStreamOptions{
			Guard: guard, Row: row, TTL: s.TTL, Idle: s.Idle, MaxBytes: s.MaxBytes, Lease: s.Lease, Webhooks: webhookTypes(s.Webhooks),
		}
		opts.Write = config.ClientsWrite(s.Write, s.Guard)
		if err := tw.DurableStream(s.Pattern, opts); err != nil {
			return config.Errorf("durable_streams[%d]: %s", i, wire.AsError(err).Message)
		}
	}
	return nil
}
