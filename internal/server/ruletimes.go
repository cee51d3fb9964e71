package server

import (
	"context"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/timeformat"
	"github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/rls/secure"
	"github.com/tidewire/tidewire/internal/server/config"
	"github.com/tidewire/tidewire/internal/server/ruletimes"
)

// RuleTimeWarnings returns a warning for each column that cannot be compared rightly with $now.
func RuleTimeWarnings(ctx context.Context, tw *node.Node, db feed.Database, cfg config.Config) []finding.Finding {
	if db == nil {
		return nil
	}
	return ruletimes.Check(ctx, db, clockComparisons(ctx, tw, db, cfg))
}

// clockComparisons compiles each access rule by itself, and returns the distinct comparisons with
// $now that the compiler meets. It ignores errors, which the rule's declaration reports.
func clockComparisons(ctx context.Context, tw *node.Node, db feed.Database, cfg config.Config) (found []timeformat.Comparison) {
	catalog := tw.DeclaredCatalog(ctx)
	catalog.ComparesClock = func(c timeformat.Comparison) {
		if !slices.Contains(found, c) {
			found = append(found, c)
		}
	}
	compileRule := func(from, condition string) {
		if from == "" || condition == "" {
			return
		}
		if table, err := catalog.Table(row.ParseName(db.Engine(), from)); err == nil {
			_, _ = query.CompileWith(query.Definition{Name: "rule", Where: condition, Every: time.Hour}, table, catalog.Catalog) // Any interval allows $now.
		}
	}
	for _, e := range cfg.Entities {
		for _, rule := range e.Definition().Rules() {
			compileRule(e.From, rule.Condition)
		}
	}
	for _, q := range cfg.Queries {
		from := q.From
		if q.Entity != "" {
			from = catalog.Entities[q.Entity].From
		}
		compileRule(from, q.Visible)
		compileRule(from, q.Where)
	}
	for _, g := range cfg.RowGuards() {
		compileRule(catalog.Entities[g.Row.Entity].From, g.Row.Write)
	}
	for _, m := range cfg.Mutations {
		if draft, _ := tw.Draft(m.Name, func(context.Context) secure.Catalog { return catalog }); draft.Require != nil {
			_ = draft.Require.Prepare(ctx)
		}
	}
	return found
}
