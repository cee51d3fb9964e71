package server

import (
	"context"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/cmd/tidewire/internal/config"
	"github.com/tidewire/tidewire/internal/node/documents"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
)

// DocumentNames are the documents of a configuration, for the commands that reject different names
// for one document. A server only reports them, so that one which started still starts.
type DocumentNames struct {
	Engine   row.Engine
	Declared []documents.Declared
}

// ReadDocumentNames looks up the primary keys on which the answer depends. db may be nil. A key
// that cannot be read stays unknown: see [documents.Declared.Undecided].
func ReadDocumentNames(ctx context.Context, db feed.Database, cfg config.Config) DocumentNames {
	names := DocumentNames{Engine: row.PostgreSQL}
	if strings.HasPrefix(string(cfg.Database), "sqlite:") {
		names.Engine = row.SQLite
	}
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
func (n DocumentNames) Conflicts() []documents.Conflict {
	return documents.FindConflicts(n.Engine, n.Declared)
}

// Errors returns each conflict with its fix.
func (n DocumentNames) Errors() (errs []error) {
	for _, c := range n.Conflicts() {
		errs = append(errs, config.Errorf("documents[%d] %q: %s. To fix it, %s", c.Index, c.Pattern, c.Problem, c.Fix))
	}
	return errs
}

// NeedDatabase reports whether a pattern has placeholders that only the database can judge.
func (n DocumentNames) NeedDatabase() bool {
	return slices.ContainsFunc(n.Declared, func(d documents.Declared) bool { return len(d.Undecided()) > 0 })
}
