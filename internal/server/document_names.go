package server

import (
	"context"
	"fmt"
	"slices"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/db/dburl"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/node/documents"
	"github.com/tidewire/tidewire/internal/server/config"
)

// DocumentNames are the documents of a configuration, in which different names must not lead to
// one document.
type DocumentNames struct {
	Engine   row.Engine
	Declared []documents.Declared
}

// ReadDocumentNames looks up the primary keys on which the answer depends. db may be nil. A key
// that cannot be read stays unknown: see [documents.Declared.Undecided].
func ReadDocumentNames(ctx context.Context, db feed.Database, cfg config.Config) DocumentNames {
	var names DocumentNames
	names.Engine, _, _ = dburl.Parse(string(cfg.Database))
	for _, d := range cfg.Documents {
		declared := documents.Declared{Pattern: d.Pattern, Options: d.Options()}
		entity := slices.IndexFunc(cfg.Entities, func(e config.Entity) bool { return e.Name == d.Row.Entity })
		if db != nil && entity >= 0 && len(declared.Undecided()) > 0 {
			if table, err := tableOf(ctx, db, cfg.Entities[entity].From); err == nil {
				declared.Key = documents.Tables{Entity: table}.EntityKey()
			}
		}
		names.Declared = append(names.Declared, declared)
	}
	return names
}

// Conflicts returns the mistakes that are certain.
func (n DocumentNames) Conflicts() (found []finding.Finding) {
	for i, d := range n.Declared {
		for _, f := range documents.FindConflicts(n.Engine, n.Declared[:i], d) {
			f.Message = fmt.Sprintf("documents[%d] %q: %s", i, d.Pattern, f.Message)
			found = append(found, f.About("document"))
		}
	}
	return found
}
