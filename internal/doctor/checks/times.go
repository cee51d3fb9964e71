package checks

import (
	"context"

	"github.com/tidewire/tidewire/internal/server"
)

func (x *examination) mixedTimes(ctx context.Context) {
	x.found(x.declared.MixedTimes(ctx, x.db)...)
}

func (x *examination) ruleTimes(ctx context.Context) {
	x.found(server.RuleTimeWarnings(ctx, x.node, x.db, x.cfg)...)
}
