package live

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/tidewire/tidewire/internal/db/dbschema"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/rls/secure"
)

// DeclareRule declares a named condition, before the queries that call it are compiled.
func (e *Engine) DeclareRule(r query.Rule) error {
	return e.declared.declareRule(r)
}

func (d *declarations) declareRule(r query.Rule) error {
	if err := r.Check(); err != nil {
		return query.Errorf("rule", r.Name, "%w", err)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.names.Rules = with(d.names.Rules, r.Name, r)
	return nil
}

// with returns a copy of a map with one more element.
func with[V any](m map[string]V, key string, value V) map[string]V {
	if m = maps.Clone(m); m == nil {
		m = map[string]V{}
	}
	m[key] = value
	return m
}

// Catalog returns the declared rules and entities, and describes tables within ctx. Its maps must
// not be changed. A condition that reads an entity with [Entity.RowSecurity] compiles only within
// the engine and in declared writes.
func (e *Engine) Catalog(ctx context.Context) secure.Catalog {
	return e.policies.Unplanned(e.declared.catalog(ctx))
}

// catalog is the catalog without row-level security.
func (d *declarations) catalog(ctx context.Context) query.Catalog {
	d.mu.Lock()
	defer d.mu.Unlock()
	c := d.names
	c.SchemaCache = &d.schema
	c.Table = func(name row.Name) (*row.Table, error) { return dbschema.In(ctx, d.db).Table(ctx, name) }
	if db, ok := feed.As[sqlinfo.Analyzer](d.db); ok {
		c.Analyze = func(sql string) (*sqlinfo.Select, error) { return db.AnalyzeSelect(ctx, sql) }
	}
	if dbschema.HasCatalog(d.db) {
		c.ForeignKeys = func(name row.Name) ([]sqlinfo.ForeignKey, error) {
			return dbschema.In(ctx, d.db).ForeignKeys(ctx, name)
		}
	}
	return c
}

// resolved is a catalog that needs no database, so that a query can be compiled under a lock.
type resolved struct {
	query.Catalog
	def         query.Definition // that of the template, with the policies of its entity
	secured     *secured         // nil unless it reads an entity with row-level security
	intervals   intervals
	tables      map[row.Name]*row.Table
	analyses    map[string]analysis
	foreignKeys map[row.Name][]sqlinfo.ForeignKey
	indexes     map[row.Name][][]row.OrderKey
}

func (r *resolved) equal(o *resolved) bool {
	// The query's own table is not among the tables, and may have a new column that the role lacks.
	if r.secured != nil && o.secured != nil && !r.secured.lacksSameGrants(o.secured) {
		return false
	}
	if !slices.Equal(r.def.Columns, o.def.Columns) || !reflect.DeepEqual(r.Catalog.Called, o.Catalog.Called) {
		return false
	}
	if !reflect.DeepEqual(r.indexes, o.indexes) {
		return false
	}
	return maps.Equal(r.tables, o.tables) && reflect.DeepEqual(r.analyses, o.analyses) && reflect.DeepEqual(r.foreignKeys, o.foreignKeys)
}

// resolve describes the inner tables of templates over one table. A template gets a new catalog
// only if a description has changed. The error is temporary: others show when it is compiled.
func (d *declarations) resolve(ctx context.Context, def *row.Table, templates ...*template) (unavailable error) {
	described := dbschema.In(ctx, d.db)
	for _, tp := range templates {
		r, failures := &resolved{Catalog: d.catalog(ctx), def: tp.def, tables: map[row.Name]*row.Table{}}, map[row.Name]error{}
		r.intervals = d.intervalsOf(tp)
		r.Catalog.Served = tp.served
		r.Catalog.Sparse = tp.policy == nil // A policy may look at any column.
		r.Table = func(name row.Name) (*row.Table, error) {
			if _, asked := r.tables[name]; !asked {
				r.tables[name], failures[name] = described.Table(ctx, name)
			}
			if err := failures[name]; err != nil && !errors.Is(err, feed.ErrNoTable) && !errors.Is(err, feed.ErrTableUnfit) {
				unavailable = err
			}
			return r.tables[name], failures[name]
		}
		r.foreignKeys = map[row.Name][]sqlinfo.ForeignKey{}
		stopKeys := r.recordForeignKeys(&unavailable)
		stopIndexes := r.recordIndexes(ctx, d.db, &unavailable)
		stop := r.recordAnalyses(&unavailable)
		if err := d.secure(ctx, tp, def, r); err != nil {
			return err
		}
		if db, ok := feed.As[proofBounder](d.db); ok {
			r.Catalog.ProofRows = db.MaxProofRows()
		}
		if q, err := query.CompileWith(r.def, def, r.Catalog); err == nil {
			if q.Split() == nil { // the parts may ask the database about other statements
				q.Prove()
			}
		}
		if tp.hasForms() {
			r.recordForForms(def)
		}
		if unavailable != nil {
			return unavailable
		}
		stop()
		stopKeys()
		stopIndexes()
		r.Table = func(name row.Name) (*row.Table, error) {
			if t, asked := r.tables[name]; asked {
				return t, failures[name]
			}
			return nil, feed.ErrAltered
		}
		if old := tp.catalog.Load(); old == nil || tp.plan.Load() == nil || !old.equal(r) {
			tp.catalog.Store(r)
		}
	}
	return nil
}

// recordForForms asks for what only a filter or a sort may need to know about the tables of a
// query.
func (r *resolved) recordForForms(own *row.Table) {
	if len(r.tables) == 0 {
		return
	}
	reliesOnIndexes := len(r.indexes) > 0
	for _, t := range append(slices.Collect(maps.Values(r.tables)), own) {
		if t == nil || t.Schema == derivedSchema {
			continue
		}
		if r.ForeignKeys != nil {
			_, _ = r.ForeignKeys(t.Identity()) // The caller learns of a failure.
		}
		if reliesOnIndexes {
			r.Catalog.Indexes(t)
		}
	}
}

// isCurrent reports whether the database still gives all answers that a template was compiled with.
// def is the present description of its table. A template with handwritten SQL is never current.
func (d *declarations) isCurrent(ctx context.Context, tp *template, def *row.Table) bool {
	p := tp.plan.Load()
	if p == nil || p.hasStatements() || p.q.Table != def {
		return false
	}
	described := dbschema.In(ctx, d.db)
	for name, was := range p.catalog.tables {
		if now, err := described.Table(ctx, name); err != nil || now != was {
			return false
		}
	}
	for name, was := range p.catalog.foreignKeys {
		if now, err := described.ForeignKeys(ctx, name); err != nil || !reflect.DeepEqual(now, was) {
			return false
		}
	}
	return true
}

// hasStatements reports whether a plan has handwritten SQL, of its own or in a set.
func (p *plan) hasStatements() bool { return p.catalog != nil && len(p.catalog.analyses) > 0 }

// dependentTemplates returns the table's templates that read other tables or views.
func (t *table) dependentTemplates() (out []*template) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for tp, p := range t.plans {
		if tp.form != nil { // It has the catalog of its declared query.
			continue
		}
		if len(p.q.InnerTables()) > 0 || p.delegation != nil || p.hasStatements() {
			out = append(out, tp)
		}
	}
	return out
}

// innerAlteredLocked reports whether a plan was compiled for another version of an inner table.
func (t *table) innerAlteredLocked() bool {
	for tp, p := range t.plans {
		if p.catalog != tp.catalog.Load() {
			return true
		}
	}
	return false
}

// planLocked compiles a template for the table's present description.
func (t *table) planLocked(tp *template) (*plan, error) {
	p, err := makePlan(tp, t, t.def, tp.catalog.Load())
	if err == nil {
		t.addPlanLocked(p)
	}
	return p, err
}

// makePlan compiles a template for one description of its table. It needs no lock.
func makePlan(tp *template, t *table, def *row.Table, catalog *resolved) (*plan, error) {
	q, err := query.CompileWith(catalog.def, def, catalog.Catalog)
	var delegation *delegation
	if err == nil && catalog.secured != nil {
		delegation, err = catalog.secured.finish(q)
	}
	if err != nil && catalog.secured != nil && !tp.invalid.Load() {
		err = fmt.Errorf("%w: %w", errPolicies, err)
	}
	if err != nil {
		return nil, err
	}
	if err := checkPolicyColumns(tp.def.Name, tp.policy, def); err != nil {
		return nil, err
	}
	if err := tp.joins.admit(q); err != nil {
		return nil, err
	}
	tp.use.always.shorten(q.Definition.Every)
	tp.use.ifPartial.shorten(catalog.intervals.forUnknownBoundaries(q))
	p := newPlan(tp, t, q)
	p.described = def
	p.catalog = catalog
	if delegation != nil {
		p.delegate(delegation)
	}
	p.sharing = newSharing(p)
	p.proved = provedFormOf(p)
	p.rules.addProofs(p.proved)
	return p, nil
}

// addPlanLocked puts a plan into force.
func (t *table) addPlanLocked(p *plan) {
	t.shareShapeLocked(p)
	if p.sharing != nil {
		t.shareShapeLocked(p.sharing.plan)
	}
	t.plans[p.t] = p
	p.t.plan.Store(p)
	p.t.served.Store(true)
}
