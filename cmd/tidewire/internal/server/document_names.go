package server

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/cmd/tidewire/internal/config"
	"github.com/tidewire/tidewire/internal/db/dburl"
	"github.com/tidewire/tidewire/internal/finding"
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
			found = append(found, f)
		}
	}
	return found
}

// CodeKeyUnknown is the code of the findings of [DocumentNames.Undecided].
const CodeKeyUnknown = "DOCUMENT_KEY_UNKNOWN"

// Undecided returns a finding for each pattern that could not be judged.
func (n DocumentNames) Undecided() (found []finding.Finding) {
	const problem = "documents[%d] %q: the primary key of entity %q could not be read; names that differ only outside it are one document"
	const fix = "list {%s} in row.key if in that key, or else in columns; tidewire doctor says how to keep what is stored"
	for i, d := range n.Declared {
		if undecided := d.Undecided(); len(undecided) > 0 {
			found = append(found, finding.Warn(CodeKeyUnknown, d.Pattern,
				fmt.Sprintf(problem, i, d.Pattern, d.Row.Entity),
				fmt.Sprintf(fix, strings.Join(undecided, "}, {"))))
		}
	}
	return found
}

// Errors returns each conflict with its fix.
func (n DocumentNames) Errors() (errs []error) {
	for _, c := range n.Conflicts() {
		errs = append(errs, config.Errorf("%s. To fix it, %s", c.Message, c.Fix))
	}
	return errs
}

// NeedDatabase reports whether a pattern has placeholders that only the database can judge.
func (n DocumentNames) NeedDatabase() bool {
	return slices.ContainsFunc(n.Declared, func(d documents.Declared) bool { return len(d.Undecided()) > 0 })
}
