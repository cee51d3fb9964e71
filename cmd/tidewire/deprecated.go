package main

import (
	"log/slog"
	"slices"

	"github.com/tidewire/tidewire/cmd/tidewire/internal/config"
)

// applyDevFlag implements the deprecated `serve --dev`: it admits anonymous clients and makes
// undeclared channels and objects public. Declared ones keep their guards.
func applyDevFlag(cfg *config.Config, logger *slog.Logger) {
	logger.Warn("serve --dev is deprecated; use `tidewire dev`. Anyone can connect and use undeclared channels and objects: never use it in production")
	cfg.Auth.Anonymous = true
	if !slices.ContainsFunc(cfg.Channels, func(c config.Channel) bool { return c.Pattern == "**" }) {
		cfg.Channels = append(cfg.Channels, config.Channel{Pattern: "**", Guard: "public", Presence: true})
	}
	if !slices.ContainsFunc(cfg.Objects, func(o config.Object) bool { return o.Pattern == "**" }) {
		cfg.Objects = append(cfg.Objects, config.Object{Pattern: "**", Guard: "public"})
	}
}
