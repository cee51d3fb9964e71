package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"

	"github.com/tidewire/tidewire/internal/cli/demo"
	"github.com/tidewire/tidewire/storage/sqlite"
)

// demoCmd is `tidewire demo`.
type demoCmd struct {
	Addr string `help:"Address to listen on. By default localhost:8080, or the next free port."`
	Dir  string `help:"Data directory. Defaults to a temporary directory." type:"path"`

	Cluster string `help:"Run a three-node cluster on this PostgreSQL, Redis or NATS server." placeholder:"URL"`
	Node    string `hidden:"" help:"Run as this node of the demo cluster."`
}

// Run serves the demo until the context ends.
func (d *demoCmd) Run(ctx context.Context, p *program) error {
	o := demo.Options{
		Addr: d.Addr, Dir: cmp.Or(d.Dir, demo.DefaultDir()), Stdout: p.stdout,
		Logger: slog.New(slog.NewTextHandler(p.stderr, nil)),
	}
	if err := demo.MakeFolder(o.Dir); err != nil {
		return err
	}
	switch {
	case d.Node != "":
		return d.runNode(ctx, p, o)
	case d.Cluster != "":
		return d.runNodes(ctx, p, o)
	}
	db, err := sqlite.OpenStream(filepath.Join(o.Dir, "rooms.db"), sqlite.StreamOptions{Logger: o.Logger, MaxBytes: 256 << 20})
	switch {
	case errors.Is(err, sqlite.ErrInUse): // another demo runs: this one has its own rooms
		o.Logger.Warn("data directory in use by another demo; keeping history in memory", "dir", o.Dir)
	case err != nil:
		return fmt.Errorf("demo: %w", err)
	default:
		o.Streams = db
		defer func() { _ = db.Close() }()
	}
	return demo.Run(ctx, o)
}
