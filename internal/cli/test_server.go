package cli

import (
	"context"

	"github.com/tidewire/tidewire/internal/cli/testserver"
)

// testServerCmd is the hidden command that package testserver describes.
type testServerCmd struct {
	Config string `short:"c" help:"Configuration file (default: tidewire.yaml)." placeholder:"FILE"`
}

// Run answers requests until the input or ctx ends.
func (c *testServerCmd) Run(ctx context.Context, p *program) error {
	return testserver.Run(ctx, p.loader(c.Config), p.stdin, p.stdout, p.stderr)
}
