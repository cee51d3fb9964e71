package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/dbschema"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/server/app"
	"github.com/tidewire/tidewire/internal/server/celrules"
	"github.com/tidewire/tidewire/internal/server/config"
	"github.com/tidewire/tidewire/internal/write/exposure"
)

// This file hands the declarations about the database to a node. It compiles only their CEL. The
// node compiles the rest, and its errors get their places in the configuration here.

// declaring is one call of [declareData].
type declaring struct {
	tw     *node.Node
	db     feed.Database // nil if the configuration is only checked, and then only calls are declared
	cfg    config.Config
	all    declared.All // of cfg
	guards guards

	failures map[[2]string]error // the first of each declaration, by kind and name
	// completions finish, by name, the guards that need the types of their query's inputs.
	completions map[string]func(*query.Query) error
}

// declareData declares the rules, sets, entities, queries and mutations, and has the node compile
// them. It returns those that are valid, and an error for each of the others.
func declareData(ctx context.Context, tw *node.Node, db feed.Database, cfg config.Config, backend *app.Authorizer) (Declared, []error) {
	if invalid := checkFile(cfg.Declared()); len(invalid) > 0 {
		return Declared{}, invalid
	}
	env, err := newGuards(backend)
	var caller *app.Caller
	if err == nil && cfg.App.URL != "" {
		caller, err = app.New(appOptions(cfg))
	}
	if err != nil {
		return Declared{}, []error{err}
	}
	ctx = Prefetch(ctx, db, cfg)
	d := &declaring{tw: tw, db: db, cfg: cfg, all: cfg.Declared(), guards: env}
	d.failures = map[[2]string]error{}
	d.completions = map[string]func(*query.Query) error{}
	if db != nil {
		for _, r := range cfg.Rules {
			d.fail("rule", r.Name, tw.Rule(r.Definition()))
		}
		for _, s := range cfg.Sets {
			d.fail("set", s.Name, tw.Set(s.Definition()))
		}
	}
	for _, e := range cfg.Entities {
		d.fail("entity", e.Name, d.declareEntity(ctx, e))
	}
	for _, q := range cfg.Queries {
		d.fail("query", q.Name, d.declareQuery(ctx, q))
	}
	for _, m := range cfg.Mutations {
		d.fail("mutation", m.Name, d.declareMutation(m, caller))
	}
	compiled := tw.Compile(ctx)
	for _, failed := range compiled.Failed {
		d.fail(failed.Kind, failed.Name, MarkOutage(db, failed.Err))
	}
	for name, complete := range d.completions {
		if q := compiled.Queries[name]; q != nil {
			d.fail("query", name, complete(q))
		}
	}
	valid, refused := d.results(compiled)
	return valid, slices.Concat(refused, verifyDocuments(ctx, tw, db, cfg, valid), verifyRowGuards(ctx, tw, cfg, valid))
}

// fail notes the first error of a declaration. err may be nil.
func (d *declaring) fail(kind, name string, err error) {
	if err != nil && !d.hasFailed(kind, name) {
		d.failures[[2]string{kind, name}] = err
	}
}

func (d *declaring) hasFailed(kind, name string) bool {
	return d.failures[[2]string{kind, name}] != nil
}

// dependsOnFailure reports whether a query or a mutation is over an entity that has failed.
func (d *declaring) dependsOnFailure(at declared.Declaration) bool {
	switch at.Kind {
	case "query":
		return d.hasFailed("entity", d.cfg.Queries[at.Index].Entity)
	case "mutation":
		return slices.ContainsFunc(d.cfg.Mutations[at.Index].PlainWrites(), func(w declared.Mutation) bool { return d.hasFailed("entity", w.Entity) })
	}
	return false
}

// results returns the valid declarations and the errors of the others, in the order of the file.
func (d *declaring) results(compiled node.Compilation) (valid Declared, refused []error) {
	lacksZone := false
	for _, at := range d.all.Named() {
		err := d.failures[[2]string{at.Kind, at.Name}]
		isZone := errors.Is(err, row.ErrUnknownZone)
		switch {
		case d.dependsOnFailure(at), isZone && lacksZone: // One setting cures all tables.
		case err != nil:
			lacksZone = lacksZone || isZone
			refused = append(refused, placed(at, err))
		case at.Kind == "entity":
			valid.Entities = append(valid.Entities, d.all.Entities[at.Index])
		case at.Kind == "query" && d.db != nil:
			valid.Queries = append(valid.Queries, compiled.Queries[at.Name])
		case at.Kind == "mutation":
			valid.Mutations = append(valid.Mutations, DeclaredMutation{d.all.Mutations[at.Index], compiled.Mutations[at.Name].Write})
		}
	}
	return valid, refused
}

// placed returns the error of a declaration with its place, by which its line in a file is found.
func placed(at declared.Declaration, err error) error {
	if errors.Is(err, ErrUnreachable) {
		return fmt.Errorf("%s: %w", at, err)
	}
	return config.Errorf("%s: %s", at, query.ReasonOf(at.Name, err))
}

// table describes a table. It returns nil without a database.
func (d *declaring) table(ctx context.Context, from string) (*row.Table, error) {
	if d.db == nil {
		return nil, nil
	}
	table, err := dbschema.In(ctx, d.db).Table(ctx, row.ParseName(d.db.Engine(), from))
	if err != nil {
		return nil, fmt.Errorf("from: %w", MarkOutage(d.db, err))
	}
	return table, nil
}

// policy compiles a policy for the rows of a table. It returns nil for an empty text.
func (d *declaring) policy(ctx context.Context, from, text string) (live.Policy, error) {
	if text == "" {
		return nil, nil
	}
	table, err := d.table(ctx, from)
	if err != nil {
		return nil, err
	}
	policy, err := celrules.NewPolicy(table, text)
	if err != nil {
		return nil, fmt.Errorf("policy: %w", err)
	}
	return policy, nil
}

// declareEntity declares an entity even if it is wrong, so that the rules which name it have no
// error of their own. A node with an error never serves.
func (d *declaring) declareEntity(ctx context.Context, e declared.Entity) error {
	entity := e.Definition()
	var policyErr, hideErr error
	entity.Policy, policyErr = d.policy(ctx, e.From, e.Policy)
	if entity.Policy != nil {
		entity.PolicyColumns = celrules.ColumnsRead(e.Policy)
	}
	if d.db == nil {
		return policyErr
	}
	if len(e.Hide) > 0 {
		var table *row.Table
		if table, hideErr = d.table(ctx, e.From); hideErr == nil {
			entity.Columns, hideErr = e.Shown(table)
		}
	}
	return cmp.Or(hideErr, policyErr, d.tw.Entity(entity))
}

func (d *declaring) declareQuery(ctx context.Context, q declared.Query) error {
	guard, err := d.guards.compile("query", q.Name, q.Guard, celrules.QueryActions)
	if err != nil {
		return fmt.Errorf("guard: %w", err)
	}
	policy, err := d.policy(ctx, cmp.Or(q.From, d.all.EntityNamed(q.Entity).From), q.Policy)
	if err != nil || d.db == nil {
		return err
	}
	inputs := guardInputs(q.Guard)
	if len(inputs) > 0 {
		guard = d.typedGuard(q)
	}
	err = d.tw.Query(node.Query{
		Definition: q.Definition(), Entity: q.Entity, Guard: guard, GuardInputs: inputs,
		Policy: policy, PolicyClaims: celrules.ClaimsRead(d.cfg.Policies(q)...),
	})
	if err != nil {
		return cmp.Or(d.explainColumns(ctx, q), err)
	}
	return nil
}

// explainColumns returns an error for a column of a query that is misspelled or looks secret. The
// node refuses such a column before it has seen the table, as one that the entity does not show.
func (d *declaring) explainColumns(ctx context.Context, q declared.Query) error {
	entity, known := d.tw.DeclaredCatalog(ctx).Entities[q.Entity]
	if !known {
		return nil
	}
	table, err := d.table(ctx, entity.From)
	for _, column := range q.Columns {
		if err == nil {
			err = entity.CheckChosen(q.Entity, table, column)
		}
	}
	return err
}

// typedGuard returns the guard of a query that reads inputs. It denies everything until the query
// has been compiled, since only then are the types of its inputs known.
func (d *declaring) typedGuard(q declared.Query) node.Guard {
	var typed node.Guard
	d.completions[q.Name] = func(compiled *query.Query) (err error) {
		typed, err = celrules.NewQueryGuard(d.guards.env, q.Name, q.Guard, compiled.InputParams())
		return err
	}
	return func(ctx context.Context, a node.Access) error {
		if typed == nil {
			return node.ErrDenied
		}
		return typed(ctx, a)
	}
}

// guardInputs returns the value for [exposure.Query.GuardInputs].
func guardInputs(guard string) []string {
	if strings.TrimSpace(guard) == declared.ByApp {
		return nil
	}
	if read := celrules.InputsRead(guard); read != nil {
		return read
	}
	return []string{exposure.AnyInput}
}

func (d *declaring) declareMutation(m declared.Mutation, caller *app.Caller) error {
	guard, err := d.guards.compile("mutate", m.Name, m.Guard, celrules.MutationActions)
	if err != nil {
		return fmt.Errorf("guard: %w", err)
	}
	mutation := node.Mutation{Name: m.Name, Aliases: m.Aliases, Guard: guard, Input: m.Inputs(), Webhooks: webhookTypes(m.Webhooks)}
	if d.db != nil {
		mutation.Require = m.Require
	}
	if m.Call != "" {
		mutation.Run = app.Mutation{Caller: caller, Path: m.Call}
		return d.tw.Mutation(mutation)
	}
	if d.db == nil {
		return nil
	}
	mutation.Write = m.Definition()
	if !slices.ContainsFunc(m.PlainWrites(), func(w declared.Mutation) bool { return d.all.EntityNamed(w.Entity).Policy != "" }) {
		mutation.Claims = d.guards.claims(m.Guard)
	}
	return d.tw.Mutation(mutation)
}

// declareToServe is [declareData] for a node that is to serve. Only such a node needs the
// privileges for locks, since other commands may run under a role that only reads.
func declareToServe(ctx context.Context, tw *node.Node, db feed.Database, cfg config.Config, backend *app.Authorizer) error {
	ctx = Prefetch(ctx, db, cfg)
	valid, refused := declareData(ctx, tw, db, cfg, backend)
	for _, m := range valid.Mutations {
		if m.Write == nil {
			continue
		}
		if err := m.Write.CheckLocks(ctx); err != nil {
			refused = append(refused, placed(cfg.Declared().Find("mutation", m.Name), MarkOutage(db, err)))
		}
	}
	return errors.Join(refused...)
}
