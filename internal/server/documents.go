package server

import (
	"context"
	"errors"
	"fmt"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/node/documents"
	"github.com/tidewire/tidewire/internal/server/celrules"
	"github.com/tidewire/tidewire/internal/server/config"
	"github.com/tidewire/tidewire/wire"
)

func declareDocuments(tw *node.Node, env guards, cfg config.Config) error {
	for i, d := range cfg.Documents {
		guard, err := env.compile("document", d.Pattern, d.Guard, celrules.ObjectActions)
		if err != nil {
			return config.Errorf("documents[%d] %q: guard: %v", i, d.Pattern, err)
		}
		opts := node.DocumentOptions(d.Options())
		opts.Guard, opts.Row = rowGuardOf(tw, guard, d.Row)
		if opts.Row == nil { // the node only checks the configuration
			continue
		}
		if d.Seed == declared.ByApp {
			opts.Seed = env.app.Seed
		}
		if err := tw.Document(d.Pattern, opts); err != nil {
			return config.Errorf("documents[%d]: %s", i, wire.AsError(err).Message)
		}
	}
	return nil
}

// DescribeDocument checks the tables of a declaration: see [documents.Describe].
func DescribeDocument(ctx context.Context, db feed.Database, cfg config.Config, d config.Document) (documents.Tables, error) {
	return documents.Describe(catalogOf(ctx, db, cfg), db.Engine(), d.Options())
}

// verifyDocuments returns an error for each declaration that does not fit its tables. It passes
// over those whose entity is not among the declared ones, which has its own error.
func verifyDocuments(ctx context.Context, db feed.Database, cfg config.Config, declared map[string]node.Entity) (refused []error) {
	for i, d := range cfg.Documents {
		if _, known := declared[d.Row.Entity]; !known || db == nil {
			continue
		}
		_, err := DescribeDocument(ctx, db, cfg, d)
		if errors.Is(err, documents.ErrUnfit) {
			refused = append(refused, config.Errorf("documents[%d] %q: %v (tidewire doctor prints a table that fits)", i, d.Pattern, err))
		} else if err != nil {
			refused = append(refused, fmt.Errorf("documents[%d] %q: %w", i, d.Pattern, err))
		}
	}
	return refused
}
