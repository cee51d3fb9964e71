package server

import (
	"fmt"

	"github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/node/accesslint"
	"github.com/tidewire/tidewire/internal/server/app"
	"github.com/tidewire/tidewire/internal/server/celrules"
	"github.com/tidewire/tidewire/internal/server/config"
	"github.com/tidewire/tidewire/wire"
)

// declare declares the channels and the objects. In development it also opens all others.
func declare(tw *node.Node, cfg config.Config, dev *Development, backend *app.Authorizer) error {
	env, err := newGuards(backend)
	if err != nil {
		return fmt.Errorf("guards: %w", err)
	}
	if err := dev.declareOwn(tw); err != nil {
		return err
	}
	for i, c := range cfg.Channels {
		guard, err := env.compile("subscribe", c.Pattern, c.Guard, celrules.ChannelActions)
		if err != nil {
			return config.Errorf("channels[%d] %q: guard: %v", i, c.Pattern, err)
		}
		guard, row := rowGuardOf(tw, guard, c.Row)
		write := config.ClientsWrite(c.Write, c.Guard)
		if dev != nil && row == nil { // The start page may write where other clients may not.
			guard = guard.ForWrites(write || c.Publish != "")
			write = true
		}
		if row == nil || accesslint.NeedsRules(c.Guard) { // The node cannot see through the wrapper.
			guard = dev.guard(guard)
		}
		if err := tw.Channel(c.Pattern, env.hooked(c, node.ChannelOptions{Guard: guard, Write: write, Row: row, Presence: c.Presence, Policy: node.Policy(c.Policy), History: c.History.Options(), FlushInterval: c.FlushInterval})); err != nil {
			return config.Errorf("channels[%d]: %s", i, wire.AsError(err).Message)
		}
	}
	for i, c := range cfg.Objects {
		guard, err := env.compile("object", c.Pattern, c.Guard, celrules.ObjectActions)
		if err != nil {
			return config.Errorf("objects[%d] %q: guard: %v", i, c.Pattern, err)
		}
		guard, row := rowGuardOf(tw, guard, c.Row)
		write := config.ClientsWrite(c.Write, c.Guard)
		if err := tw.Object(c.Pattern, node.ObjectOptions{Guard: guard, Write: write, Row: row}); err != nil {
			return config.Errorf("objects[%d]: %s", i, wire.AsError(err).Message)
		}
	}
	if err := declareDurableStreams(tw, env, cfg); err != nil {
		return err
	}
	if err := declareDocuments(tw, env, cfg); err != nil {
		return err
	}
	return dev.declareRest(tw, cfg)
}
