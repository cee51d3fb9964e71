package mutations

import (
	"context"
	"maps"
	"slices"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/db/dbschema"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/rls/secure"
	"github.com/tidewire/tidewire/internal/write"
	"github.com/tidewire/tidewire/internal/write/exposure"
)

// Draft is a copy of a declared mutation. It serves no client, so diagnostics may prepare it with
// an old description of the tables, and its plans go with it.
type Draft struct {
	Write    *write.Write       // nil for a function
	Require  *write.Requirement // nil without a condition
	Entities []string           // those that it writes

	declared *declared
}

// Draft returns an unprepared copy of a mutation. catalog has what its conditions can name.
func (ms *Mutations) Draft(name string, catalog func(context.Context) secure.Catalog) (Draft, error) {
	ms.mu.RLock()
	d := ms.byName[name]
	ms.mu.RUnlock()
	if d == nil {
		return Draft{}, query.Errorf("mutation", name, "it is not declared")
	}
	d, err := ms.newDeclared(d.Mutation, catalog)
	if err != nil {
		return Draft{}, err
	}
	return Draft{Write: d.write, Require: d.require, Entities: d.entities(), declared: d}, nil
}

// Check prepares the draft, and returns an error if it does not fit its tables or its inputs, or if
// its responses could not be limited to the shown columns. It calls no function of the application.
func (d Draft) Check(ctx context.Context, shown *exposure.Columns) error {
	switch {
	case d.Write != nil:
		return d.declared.check(ctx, shown)
	case d.Require != nil:
		return d.Require.Prepare(ctx)
	}
	return nil
}

// entities returns those that a mutation writes.
func (d *declared) entities() (names []string) {
	if d.Write == nil {
		return nil
	}
	for _, step := range append([]write.Step{{Entity: d.Write.Entity}}, d.Write.Steps...) {
		if step.Entity != "" {
			names = append(names, step.Entity)
		}
	}
	return names
}

// check prepares a mutation, and checks its responses.
func (d *declared) check(ctx context.Context, shown *exposure.Columns) error {
	if err := d.prepare(ctx); err != nil || d.write == nil {
		return err
	}
	return d.write.CheckResponses(ctx, shown)
}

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
		} else if trial, invalid := ms.newDeclared(d.Mutation, ms.Catalog); invalid == nil { // A reload may have removed its entity.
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
	err := d.check(ctx, shown)
	if err == nil && d.write != nil {
		err = d.write.CheckLocks(ctx)
	}
	if query.IsMistake(err) {
		return err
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
		for _, name := range d.entities() {
			if entity, found := ms.Entity(name); found {
				tables[row.ParseName(ms.Database.Engine(), entity.From)] = true
			}
		}
	}
	return slices.Collect(maps.Keys(tables))
}
