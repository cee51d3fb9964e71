package server

import (
	"context"
	"errors"
	"strings"

	"github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/node/rowguard"
	"github.com/tidewire/tidewire/internal/server/config"
	"github.com/tidewire/tidewire/wire"
)

// rowGuardOf returns the guard and the row guard of a pattern. A node without a database only
// checks the configuration. It cannot declare a row guard, so it gets a pattern that is closed.
func rowGuardOf(tw *node.Node, guard node.Guard, row declared.RowGuard) (node.Guard, *node.RowGuard) {
	if row.Options() != nil && tw.RowGuards() == nil {
		return nil, nil
	}
	return guard, row.Options()
}

// verifyRowGuards returns an error for each row guard that does not fit its pattern or its entity.
// It passes over those whose entity is not among the declared ones, which has its own error.
func verifyRowGuards(ctx context.Context, tw *node.Node, cfg config.Config, valid Declared) (refused []error) {
	guards := tw.RowGuards()
	for _, g := range cfg.RowGuards() {
		if !valid.hasEntity(g.Row.Entity) {
			continue
		}
		rule, err := rowguard.NewRule(g.List, g.Pattern, g.Row.Options())
		if err == nil && guards != nil {
			rule.IsTransient = g.IsTransient
			err = guards.VerifyRule(ctx, rule)
		}
		if invalid, ok := errors.AsType[*wire.Error](err); ok {
			refused = append(refused, config.Errorf("%s[%d]%s", g.List, g.Index, strings.TrimPrefix(invalid.Message, g.List)))
		}
	}
	return refused
}

// WhyRowGuardIsClosed returns an error if the present row-level security lets a valid row guard
// admit nobody. The node has a database.
func WhyRowGuardIsClosed(ctx context.Context, tw *node.Node, pattern string, row declared.RowGuard) error {
	rule, err := rowguard.NewRule("pattern", pattern, row.Options())
	if err != nil { // it was refused with the declarations
		return nil
	}
	return tw.RowGuards().WhyClosed(ctx, rule)
}
