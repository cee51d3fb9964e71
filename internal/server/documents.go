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
func DescribeDocument(ctx context.Context, tw *node.Node, db feed.Database, d config.Document) (documents.Tables, error) {
	return documents.Describe(tw.DeclaredCatalog(ctx).Catalog, db.Engine(), d.Options())
}

// verifyDocuments returns an error for each declaration that does not fit its tables. It passes
// over those whose entity is not among the declared ones, which has its own error.
func verifyDocuments(ctx context.Context, tw *node.Node, db feed.Database, cfg config.Config, valid Declared) (refused []error) {
	for i, d := range cfg.Documents {
		if !valid.hasEntity(d.Row.Entity) || db == nil {
			continue
		}
		_, err := DescribeDocument(ctx, tw, db, d)
		if errors.Is(err, documents.ErrUnfit) {
			refused = append(refused, config.Errorf("documents[%d] %q: %v (tidewire doctor prints a table that fits)", i, d.Pattern, err))
		} else if err != nil {
			refused = append(refused, fmt.Errorf("documents[%d] %q: %w", i, d.Pattern, MarkOutage(db, err)))
		}
	}
	return refused
}
