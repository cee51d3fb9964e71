package mutations

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/db/dbschema"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/write"
	"github.com/tidewire/tidewire/internal/write/exposure"
)

// check compiles the declared writes. A database that is away is no fault of theirs.
//
// The writes of entities are compiled as copies, with one description of all their tables. That
// description may be out of date when a client writes, so no client's write may use it. Little is
// lost with the copies, because a write is compiled anew when its first transaction has seen the
// table.
func (ms *Mutations) check(ctx context.Context) error {
	ms.mu.RLock()
	all, shown := slices.Collect(maps.Values(ms.byName)), ms.shown
	ms.mu.RUnlock()
	described := dbschema.Prefetch(ctx, ms.Database, ms.tablesOf(all))
	for _, d := range all {
		var err error
		if d.write == nil || d.Write.SQL != nil {
			err = ms.checkOne(ctx, d, shown)
		} else if trial, invalid := ms.newDeclared(d.Mutation); invalid == nil { // A reload may have removed its entity.
			err = ms.checkOne(described, trial, shown)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkOne returns an error if a mutation is declared wrongly, and logs its likely mistakes.
func (ms *Mutations) checkOne(ctx context.Context, d *declared, shown *exposure.Columns) error {
	err := d.prepare(ctx)
	if err == nil && d.write != nil {
		err = d.write.CheckResponses(ctx, shown)
	}
	if err == nil && d.write != nil {
		err = d.write.CheckLocks(ctx)
	}
	for _, wrong := range []error{query.ErrDefinition, feed.ErrNoTable, feed.ErrTableUnfit, feed.ErrStatement} {
		if errors.Is(err, wrong) {
			return err
		}
	}
	if d.write == nil {
		return nil
	}
	unchecked := finding.Attempt(d.Name, func() {
		for _, mistake := range d.write.Lint() {
			ms.Logger.Warn("mutation may be declared incorrectly", "mutation", d.Name, "reason", mistake)
		}
	})
	for _, f := range unchecked {
		f.Log(ms.Logger, "mutation could not be checked")
	}
	return nil
}

// tablesOf returns the tables of the entities that some mutations write.
func (ms *Mutations) tablesOf(all []*declared) []row.Name {
	tables := map[row.Name]bool{}
	for _, d := range all {
		if d.write == nil {
			continue
		}
		for _, step := range append([]write.Step{{Entity: d.Write.Entity}}, d.Write.Steps...) {
			if step.Entity == "" {
				continue
			}
			if entity, found := ms.Entity(step.Entity); found {
				tables[row.ParseName(ms.Database.Engine(), entity.From)] = true
			}
		}
	}
	return slices.Collect(maps.Keys(tables))
}
