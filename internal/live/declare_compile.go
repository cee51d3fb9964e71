package live

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/db/dbschema"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/query"
)

// This file compiles all declarations in order to find their mistakes. It keeps no plan and applies
// no row-level security, so another engine can still take the declarations over.

// Compilation is the result of [Engine.Compile].
type Compilation struct {
	// Queries has those that compile, by name.
	Queries map[string]*query.Query
	// Failed has the first error of each declaration. A query is not tried if its entity does not
	// compile.
	Failed []*query.DeclarationError
}

// Compile compiles every set, entity and query, also if nothing uses it yet. It then has the
// database prepare their statements together.
func (e *Engine) Compile(ctx context.Context) Compilation {
	d := e.declared
	d.mu.Lock()
	entities, templates := maps.Clone(d.entities.byName), maps.Clone(d.templates)
	d.mu.Unlock()
	c := &compiling{Compilation: Compilation{Queries: map[string]*query.Query{}}, db: d.db, catalog: e.DeclaredCatalog(ctx)}
	for _, name := range slices.Sorted(maps.Keys(c.catalog.Sets)) {
		c.fail("set", name, c.catalog.CheckSet(name, d.db.Engine()))
	}
	for _, name := range slices.Sorted(maps.Keys(entities)) {
		c.fail("entity", name, c.compileEntity(entities[name]))
	}
	for _, name := range slices.Sorted(maps.Keys(templates)) {
		if tp := templates[name]; !c.hasFailed("entity", tp.def.Entity) {
			c.fail("query", name, c.compileQuery(tp))
		}
	}
	c.checkStatements(ctx)
	return c.Compilation
}

// DeclaredCatalog returns the declared rules and entities without their row-level security, for
// compilations that serve nobody. It refuses a table whose times have no known zone.
func (e *Engine) DeclaredCatalog(ctx context.Context) query.Catalog {
	c := e.declared.catalog(ctx)
	c.SchemaCache = nil
	described := dbschema.In(ctx, e.declared.db)
	c.Table = func(name row.Name) (*row.Table, error) {
		table, err := described.Table(ctx, name)
		if err != nil {
			return nil, err
		}
		return table, table.RequireZone()
	}
	return c
}

// compiling is one call of [Engine.Compile].
type compiling struct {
	Compilation
	db      feed.Database
	catalog query.Catalog
	reads   []declaredRead
}

// declaredRead is a compiled query of an entity or a query, which the database has yet to check.
type declaredRead struct {
	kind, name string
	query      *query.Query
}

func (c *compiling) hasFailed(kind, name string) bool {
	return slices.ContainsFunc(c.Failed, func(e *query.DeclarationError) bool { return e.Kind == kind && e.Name == name })
}

// fail notes the first error of a declaration. err may be nil.
func (c *compiling) fail(kind, name string, err error) {
	if err != nil && !c.hasFailed(kind, name) {
		c.Failed = append(c.Failed, &query.DeclarationError{Kind: kind, Name: name, Err: err})
	}
}

func (c *compiling) table(from string) (*row.Table, error) {
	table, err := c.catalog.Table(row.ParseName(c.db.Engine(), from))
	if err != nil {
		return nil, fmt.Errorf("from: %w", err)
	}
	return table, nil
}

// compileEntity compiles each rule of an entity as a query by itself.
func (c *compiling) compileEntity(en Entity) error {
	table, err := c.table(en.From)
	if err != nil {
		return err
	}
	for _, column := range en.Writable {
		if table.Column(column) < 0 {
			return query.Invalidf("entity", en.Name, "writable: table %s has no column %q", table.Name, column)
		}
	}
	for _, rule := range en.Rules() {
		def := query.Definition{Name: en.Name, Visible: rule.Condition, Columns: []string{}, Every: time.Hour} // Any interval allows $now.
		if rule.Key == "visible" {
			def.Columns, def.SkipDropped = en.Columns, en.SkipDropped
		} else if rule.Condition == "" {
			continue
		}
		q, err := query.CompileWith(def, table, c.catalog)
		if rule.Key != "visible" && query.IsMistake(err) { // The compiler calls each rule visible.
			return query.Invalidf("entity", en.Name, "%s", strings.Replace(query.ReasonOf(en.Name, err), "visible at ", rule.Key+" at ", 1))
		} else if err != nil {
			return err
		}
		c.reads = append(c.reads, declaredRead{"entity", en.Name, q})
	}
	return checkPolicyColumns(en.Name, en.Policy, table)
}

func (c *compiling) compileQuery(tp *template) (err error) {
	table := &row.Table{Engine: c.db.Engine()}
	if tp.def.SQL == "" {
		if table, err = c.table(tp.def.From); err != nil {
			return err
		}
	}
	q, err := query.CompileWith(tp.def, table, c.catalog)
	if err != nil {
		return err
	}
	c.Queries[tp.def.Name] = q
	c.reads = append(c.reads, declaredRead{"query", tp.def.Name, q})
	return cmp.Or(checkPolicyColumns(tp.def.Name, tp.policy, table), new(servedJoins).admit(q))
}

// checkPolicyColumns returns an error if there is a policy, and it could not see all of a row.
func checkPolicyColumns(name string, policy Policy, table *row.Table) error {
	if policy != nil && slices.ContainsFunc(table.Columns, func(c row.Column) bool { return c.Unreadable }) {
		return query.Invalidf("query", name, "a policy needs SELECT on all columns of %s", table.Name)
	}
	return nil
}

// checkStatements has the database prepare the statements of all reads.
func (c *compiling) checkStatements(ctx context.Context) {
	db, checks := feed.As[sqlinfo.SelectChecker](c.db)
	if !checks {
		return
	}
	statements := make([]string, len(c.reads))
	for i, r := range c.reads {
		sql, err := statementOf(r.query)
		if err != nil {
			c.fail(r.kind, r.name, query.Invalidf(r.kind, r.name, "%w", err))
		}
		statements[i] = sql
	}
	distinct := slices.Compact(slices.Sorted(slices.Values(statements)))
	failures := db.CheckSelects(ctx, slices.DeleteFunc(distinct, func(sql string) bool { return sql == "" }))
	for i, r := range c.reads {
		c.fail(r.kind, r.name, failures[statements[i]])
	}
}

// statementOf returns the statement that reads a query whose inputs are all NULL.
func statementOf(q *query.Query) (string, error) {
	nulls := map[string]any{}
	for _, p := range q.InputParams() {
		nulls[p.Name] = nil
	}
	raw, err := json.Marshal(nulls)
	if err != nil {
		return "", err
	}
	in, err := q.Input(raw, nil)
	if err != nil {
		return "", err
	}
	bound, err := q.Bind(in)
	if err != nil {
		return "", err
	}
	return bound.SQL(query.Read{}).SQL, nil
}
