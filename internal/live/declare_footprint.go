package live

import (
	"fmt"
	"maps"
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/rls/rlsplan"
	"github.com/tidewire/tidewire/internal/rls/secure"
)

// footprint is what a template reads that has to do with row-level security.
//
// A query that itself reads an entity with row_security, or the table of one, is filtered: the
// policies and grants of its other tables apply as well. Reading such an entity only within the
// rule of another does not count, since that rule means the same in every query.
type footprint struct {
	declared   []rlsplan.Entity
	unfiltered []string // the entities that say so
	// entities are those of declared that the template reads, also within rules.
	entities []string
	reads    []query.TableRead
	invalid  bool // it does not compile
	filtered bool
	// takesNow means that $now would be one of its inputs.
	takesNow bool
	// needs are the plans for the other tables of a filtered query, or for its statement.
	needs []rlsplan.Need
	// accesses are the reads of a filtered query to which the grants of the role apply.
	accesses []sqlinfo.Access
	// updates are the plans for the entities that it names with WRITABLE.
	updates []rlsplan.Need
}

// footprintOf compiles a template without any policies.
func (d *declarations) footprintOf(tp *template, table *row.Table, catalog query.Catalog) *footprint {
	f := &footprint{declared: d.policies.Entities(), unfiltered: d.unfilteredEntities()}
	if own, found := ownRead(tp.def); found {
		f.reads = append(f.reads, own)
	}
	catalog.Uses = f.noteEntity
	catalog.Updates = secure.NoteUpdates(f.declared, &f.updates)
	catalog.Access = secure.NoteAccesses(catalog.Entities, f.declared, &f.accesses)
	catalog.Limit = func(read query.TableRead) query.PolicyLimit {
		f.reads = append(f.reads, read)
		return query.PolicyLimit{}
	}
	catalog.Statement = func(s sqlinfo.RoleStatement) { f.needs = []rlsplan.Need{rlsplan.StatementNeed(tp.def.Name, s)} }
	f.noteEntity(tp.def.Entity)
	q, err := query.CompileWith(tp.def, table, catalog)
	f.invalid = err != nil
	f.takesNow = err == nil && slices.Contains(q.Params(), "now")
	if f.invalid && tp.def.Every == 0 {
		// A policy with the clock may stand in for every, and the query then reads the tables
		// behind the error too. Any other error is reported when it is compiled with the policies.
		timed := tp.def
		timed.Every = defaultInterval
		_, _ = query.CompileWith(timed, table, catalog)
	}
	if f.invalid { // the compiler may have stopped before it came to some
		for _, en := range f.declared {
			f.noteEntity(en.Name)
		}
	}
	exempt := tp.def.Unfiltered || tp.def.RowSecurity || tp.unfiltered
	f.filtered = !exempt && slices.ContainsFunc(f.reads, f.touchesRowSecurity)
	for _, read := range f.reads {
		if need := rlsplan.TableNeed(read.Table); f.limits(read) && !slices.Contains(f.needs, need) {
			f.needs = append(f.needs, need)
		}
	}
	if !f.filtered {
		f.accesses = nil
	}
	for _, need := range rlsplan.AccessNeeds(f.accesses) {
		if !slices.Contains(f.needs, need) {
			f.needs = append(f.needs, need)
		}
	}
	return f
}

func (d *declarations) unfilteredEntities() (names []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for name, entity := range d.entities.byName {
		if entity.Unfiltered {
			names = append(names, name)
		}
	}
	return names
}

// ownRead returns the read of the table that a definition is over.
func ownRead(def query.Definition) (_ query.TableRead, found bool) {
	return query.TableRead{Table: row.ParseName(row.PostgreSQL, def.From), Entity: def.Entity}, def.From != ""
}

// isSecured reports whether an entity has row_security or imported policies.
func (f *footprint) isSecured(entity string) bool {
	return slices.ContainsFunc(f.declared, func(en rlsplan.Entity) bool { return en.Name == entity })
}

func (f *footprint) noteEntity(name string) {
	if f.isSecured(name) && !slices.Contains(f.entities, name) {
		f.entities = append(f.entities, name)
	}
}

func (f *footprint) touchesRowSecurity(read query.TableRead) bool {
	return slices.ContainsFunc(f.declared, func(en rlsplan.Entity) bool {
		named := read.Entity == en.Name || read.Entity == "" && read.Table == en.Table
		return named && en.Imported == ""
	})
}

// limits reports whether a read gets the policies of its table from a plan of its own.
func (f *footprint) limits(read query.TableRead) bool {
	return f.filtered && !read.DenyList && !f.isSecured(read.Entity) && !slices.Contains(f.unfiltered, read.Entity)
}

// planNames returns the keys of all plans that the template uses.
func (f *footprint) planNames() []string {
	names := slices.Clone(f.entities)
	for _, need := range slices.Concat(f.needs, f.updates) {
		names = append(names, need.Name)
	}
	return names
}

// checkCalled returns an error if the functions of a statement read what an entity hides.
func checkCalled(called []rlsplan.Dependency, entities map[string]query.Visibility) error {
	for _, name := range slices.Sorted(maps.Keys(entities)) {
		entity := entities[name]
		for _, d := range called {
			hidesColumns := len(query.NarrowColumns(d.Columns, entity.Columns)) < len(d.Columns)
			hidesRows := query.Restriction(entity.Visible) != "" || entity.Policy
			if d.Table == row.ParseName(row.PostgreSQL, entity.From) && (hidesRows || hidesColumns) {
				return fmt.Errorf("%w: a function reads %s, and entity %q cannot hide its rows or columns there: "+
					"set unfiltered: true so that only the policies apply", query.ErrDefinition, d.Table, name)
			}
		}
	}
	return nil
}
