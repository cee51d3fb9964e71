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
	"github.com/tidewire/tidewire/internal/node/accesslint"
	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/rls/secure"
	"github.com/tidewire/tidewire/internal/server/app"
	"github.com/tidewire/tidewire/internal/server/celrules"
	"github.com/tidewire/tidewire/internal/server/config"
	"github.com/tidewire/tidewire/internal/write"
	"github.com/tidewire/tidewire/internal/write/exposure"
	"github.com/tidewire/tidewire/internal/write/inputs/usage"
	"github.com/tidewire/tidewire/wire"
)

// Declared are the queries and the writes of a configuration, as they were compiled. That of a
// [Server] has no queries, because its node keeps them: see [Declared.Served].
type Declared struct {
	tables    map[string]*row.Table // by entity
	entities  map[string]node.Entity
	Queries   []*query.Query
	Mutations []DeclaredMutation
	// Plans are the Queries together with their entities' conditions.
	Plans []*query.Query
	// Exposure says which queries show the rows of the Mutations.
	Exposure *exposure.Columns
}

// DeclaredMutation is a mutation with the write that it was compiled to, if it is one.
type DeclaredMutation struct {
	declared.Mutation
	// Write is not prepared in the declarations of a [Server], unless it takes locks.
	Write *write.Write
	// blank makes a copy of Write that is not prepared. It is nil if Write is prepared.
	blank func() *write.Write
}

// Trial returns a write that the caller may prepare without the server keeping its plans.
func (m DeclaredMutation) Trial() *write.Write {
	if m.blank == nil {
		return m.Write
	}
	return m.blank()
}

// plainWrites returns each mutation once for each insert, update or delete that it may do.
func (d Declared) plainWrites() (plain []DeclaredMutation) {
	for _, m := range d.Mutations {
		for _, single := range m.PlainWrites() {
			plain = append(plain, DeclaredMutation{Mutation: single, Write: m.Write})
		}
	}
	return plain
}

// entity finds an entity that was declared.
func (d Declared) entity(name string) (node.Entity, bool) {
	e, found := d.entities[name]
	return e, found
}

// Rights returns what the mutations of entities need on their tables, in PostgreSQL or MySQL. A
// record that is deleted is locked first, which takes UPDATE.
func (d Declared) Rights() map[row.Name][]string {
	rights := map[row.Name][]string{}
	for _, m := range d.plainWrites() {
		if m.Entity == "" {
			continue
		}
		for _, inner := range m.Write.Locks() {
			rights[inner] = append(rights[inner], "UPDATE")
		}
		table := row.ParseName(row.PostgreSQL, d.entities[m.Entity].From)
		switch e := d.entities[m.Entity]; {
		case e.RowSecurity: // the client role writes; Tidewire locks the record to check its own rules
			hasRules := e.Policy != nil || e.Visible+e.Write+e.Update+e.UpdateCheck+e.Delete != ""
			if m.Insert == nil && (hasRules || m.Where != "" || len(m.Webhooks) > 0 || m.Conflict == declared.ServerWins) {
				rights[table] = append(rights[table], "UPDATE")
			}
		case m.Insert != nil:
			rights[table] = append(rights[table], "INSERT")
			for _, c := range d.tables[m.Entity].Columns {
				if _, set := m.Insert[c.Name]; !set && strings.HasPrefix(c.Default, "nextval(") {
					rights[table] = append(rights[table], "USAGE")
				}
			}
		case m.Delete:
			rights[table] = append(rights[table], "UPDATE", "DELETE")
		default:
			rights[table] = append(rights[table], "UPDATE")
		}
	}
	return rights
}

// DeclareAll declares the entities, the live queries and the mutations, and compiles them against
// their tables. It returns an error for each declaration that was refused. Without a database it
// declares nothing that needs one, and only checks what it can.
func DeclareAll(ctx context.Context, tw *node.Node, db feed.Database, cfg config.Config) (d Declared, refused []error) {
	var queries, plans []*query.Query
	d, refused = declareAll(ctx, tw, db, cfg, nil, func(compiled, plan *query.Query) {
		queries, plans = append(queries, compiled), append(plans, plan)
	})
	d.Queries, d.Plans = queries, plans
	return d, append(refused, d.applyRowSecurity(ctx, tw, cfg)...)
}

// declareAll passes each valid query to keep. If that is nil, the result has nothing compiled that
// the node has too.
func declareAll(
	ctx context.Context, tw *node.Node, db feed.Database, cfg config.Config, backend *app.Authorizer, keep func(compiled, plan *query.Query),
) (d Declared, refused []error) {
	env, err := newGuards(backend)
	if err != nil {
		return d, []error{err}
	}
	lacksZone := false
	refuse := func(err error, list string, i int, name string) {
		place := fmt.Sprintf("%s[%d] %q", list, i, name)
		if errors.Is(err, ErrUnreachable) {
			refused = append(refused, fmt.Errorf("%s: %w", place, err))
			return
		}
		if errors.Is(err, row.ErrUnknownZone) { // One setting cures all tables.
			if lacksZone {
				return
			}
			lacksZone = true
		}
		refused = append(refused, config.Errorf("%s: %s", place, reason(err, name)))
	}
	ctx = Prefetch(ctx, db, cfg)
	catalog := catalogOf(ctx, db, cfg)
	if invalid := checkFile(cfg, catalog); len(invalid) > 0 {
		return d, invalid
	}
	ctx = tryTogether(ctx, db, catalog, cfg)
	for i, r := range cfg.Rules {
		err := r.Definition().Check()
		if err == nil && db != nil {
			err = tw.Rule(r.Definition())
		}
		if err != nil {
			refuse(err, "rules", i, r.Name)
		}
	}
	for i, s := range cfg.Sets {
		if err := declareSet(tw, db, catalog, s.Definition()); err != nil {
			refuse(err, "sets", i, s.Name)
		}
	}
	d.entities = map[string]node.Entity{}
	whole := map[string]*query.Query{} // a query for all of each entity; refused entities have none
	d.tables = map[string]*row.Table{}
	for i, e := range cfg.Entities {
		all, entity, err := declareEntity(ctx, tw, db, catalog, e)
		if err != nil {
			refuse(err, "entities", i, e.Name)
			continue
		}
		whole[e.Name], d.entities[e.Name] = all, entity
		if all != nil {
			d.tables[e.Name] = all.Table
		}
	}
	for i, q := range cfg.Queries {
		all, known := whole[q.Entity]
		if q.Entity != "" && !known {
			continue // the entity was refused, not the query
		}
		compiled, plan, err := declareQuery(ctx, env, tw, db, catalog, q, all, celrules.ClaimsRead(cfg.Policies(q)...))
		if err != nil {
			refuse(err, "queries", i, q.Name)
		} else if compiled != nil && keep != nil {
			keep(compiled, plan)
		}
	}
	var caller *app.Caller
	if cfg.App.URL != "" {
		if caller, err = app.New(appOptions(cfg)); err != nil {
			return d, append(refused, err)
		}
	}
	for i, m := range cfg.Mutations {
		if slices.ContainsFunc(m.PlainWrites(), func(w declared.Mutation) bool {
			_, known := d.entities[w.Entity]
			return w.Entity != "" && !known && slices.ContainsFunc(cfg.Entities, func(e declared.Entity) bool { return e.Name == w.Entity })
		}) {
			continue // the entity was refused, not the mutation
		}
		compiled := DeclaredMutation{Mutation: m}
		err := d.declareMutation(ctx, env, tw, db, catalog, &compiled, caller)
		// Only a server needs the privileges. Other commands may run under a role that only reads.
		if err == nil && keep == nil && compiled.Write != nil {
			err = MarkOutage(db, compiled.Write.CheckLocks(ctx))
		}
		if err != nil {
			refuse(err, "mutations", i, m.Name)
			continue
		}
		if keep != nil || compiled.Write == nil || compiled.Write.Locks() != nil {
			compiled.blank = nil
		}
		compiled.Write = compiled.Trial()
		d.Mutations = append(d.Mutations, compiled)
	}
	d.Exposure = tw.Exposure()
	refused = append(refused, verifyDocuments(ctx, db, cfg, d.entities)...)
	return d, append(refused, verifyRowGuards(ctx, tw, cfg, d.entities)...)
}

// declareMutation declares a mutation. It notes the write that it was compiled to, if it is one.
func (d Declared) declareMutation(ctx context.Context, env guards, tw *node.Node, db feed.Database, catalog query.Catalog, m *DeclaredMutation, caller *app.Caller) error {
	guard, err := env.compile("mutate", m.Name, m.Guard, celrules.MutationActions)
	if err != nil {
		return fmt.Errorf("guard: %w", err)
	}
	mutation := node.Mutation{Name: m.Name, Aliases: m.Aliases, Guard: guard, Input: m.Inputs(), Webhooks: webhookTypes(m.Webhooks)}
	require, err := requirementOf(ctx, db, catalog, m.Mutation)
	if err != nil {
		return err
	}
	if require != nil {
		mutation.Require = m.Require
	}
	if m.Call != "" {
		mutation.Run = app.Mutation{Caller: caller, Path: m.Call}
		return tw.Mutation(mutation)
	}
	if db == nil {
		return nil
	}
	mutation.Write = m.Definition()
	if !slices.ContainsFunc(m.PlainWrites(), func(w declared.Mutation) bool { return d.entities[w.Entity].Policy != nil }) {
		mutation.Claims = env.claims(m.Guard)
	}
	if err := tw.Mutation(mutation); err != nil {
		return err
	}
	if _, err := write.NewSteps(m.Name, *mutation.Write, d.entity, db); err != nil {
		return err
	}
	m.blank = func() *write.Write {
		w, _ := write.NewSteps(m.Name, *mutation.Write, d.entity, db) // It has just succeeded.
		w.UseRequirement(require)
		w.UseCatalog(fixedCatalog(catalog))
		return w
	}
	m.Write = m.blank()
	err = m.Write.Prepare(ctx)
	if err == nil {
		err = m.Write.CheckResponses(ctx, tw.Exposure())
	}
	if err != nil {
		return MarkOutage(db, err)
	}
	return usage.Check(m.InputRules(), mutation.Write, m.Write)
}

// requirementOf compiles the condition of a mutation. It returns nil if there is none, or if there
// is no database because the configuration is only checked.
func requirementOf(ctx context.Context, db feed.Database, catalog query.Catalog, m declared.Mutation) (*write.Requirement, error) {
	if m.Require == "" || db == nil {
		return nil, nil
	}
	require, err := write.NewRequirement(m.Name, m.Require, db, fixedCatalog(catalog))
	if err != nil {
		return nil, err
	}
	require.UseInput(m.InputRules())
	return require, MarkOutage(db, require.Prepare(ctx))
}

// reason returns the text of an error without the name, which the place contains already.
func reason(err error, name string) string {
	text := err.Error()
	if e := (*wire.Error)(nil); errors.As(err, &e) {
		text = e.Message
	}
	for _, kind := range []string{"query", "mutation", "set"} {
		if _, rest, ok := strings.Cut(text, fmt.Sprintf("%s %q: ", kind, name)); ok {
			text = rest
		}
	}
	return strings.TrimPrefix(strings.TrimPrefix(text, fmt.Sprintf("entity %q: ", name)), "query: ")
}

// entityOf returns an entity without what depends on its table: its columns and its policy.
func entityOf(e declared.Entity) node.Entity {
	entity := node.Entity{Name: e.Name, From: e.From, Visible: e.Visible, Writable: declared.NoneIsNil(e.Writable), Write: e.Write, SkipDropped: len(e.Hide) > 0}
	entity.Insert, entity.Update, entity.Delete = e.Insert, e.Update, e.Delete
	entity.Strict = e.Strict != nil && *e.Strict
	entity.NeverStrict = e.Strict != nil && !*e.Strict
	entity.UpdateCheck = e.UpdateCheck
	entity.RowSecurity, entity.ImportedPolicies = e.RowSecurity, e.ImportedPolicies
	entity.Unfiltered = e.Unfiltered
	entity.EvaluatePolicies = e.EvaluatePolicies
	entity.Every = e.Every
	return entity
}

// declareEntity declares an entity. It returns the query for all of it too.
func declareEntity(ctx context.Context, tw *node.Node, db feed.Database, catalog query.Catalog, e declared.Entity) (*query.Query, node.Entity, error) {
	entity := entityOf(e)
	table, err := tableOf(ctx, db, e.From)
	if err != nil {
		return nil, entity, err
	}
	if entity.Columns, err = e.Shown(table); err != nil {
		return nil, entity, err
	}
	if err := cmp.Or(e.CheckWrites(table), checkWriteRules(ctx, db, catalog, e, table)); err != nil {
		return nil, entity, err
	}
	whole, policy, err := compile(wholeOf(e, entity.Columns), e.Policy, table, catalog)
	entity.Policy = policy
	if policy != nil {
		entity.PolicyColumns = celrules.ColumnsRead(e.Policy)
	}
	if err == nil {
		err = tryQuery(ctx, db, whole)
	}
	if err == nil && db != nil {
		err = tw.Entity(entity)
	}
	return whole, entity, err
}

// declareQuery declares a query. whole is the query for all of its entity, or nil.
func declareQuery(ctx context.Context, env guards, tw *node.Node, db feed.Database, catalog query.Catalog, q declared.Query, whole *query.Query, policyClaims []string) (compiled, full *query.Query, err error) {
	guard, err := env.compile("query", q.Name, q.Guard, celrules.QueryActions)
	if err != nil {
		return nil, nil, fmt.Errorf("guard: %w", err)
	}
	var table *row.Table
	if whole != nil {
		table = whole.Table
	} else if q.SQL != "" && db != nil {
		table = &row.Table{Engine: db.Engine()}
	} else if q.Entity == "" {
		if table, err = tableOf(ctx, db, q.From); err != nil {
			return nil, nil, err
		}
	}
	d := definitionOf(q, whole, catalog)
	compiled, policy, err := compile(d, q.Policy, table, catalog)
	if err == nil {
		err = cmp.Or(ambiguousInclude(compiled), tryQuery(ctx, db, compiled))
	}
	if err == nil && db != nil && len(guardInputs(q.Guard)) > 0 { // Only now are the types of the inputs known.
		guard, err = celrules.NewQueryGuard(env.env, q.Name, q.Guard, compiled.InputParams())
	}
	if err == nil && db != nil {
		err = tw.Query(node.Query{
			Definition: q.Definition(), Entity: q.Entity, Policy: policy, PolicyClaims: policyClaims,
			Guard: guard, GuardInputs: guardInputs(q.Guard),
		})
	}
	if err == nil && whole != nil && whole.Definition.Visible != "" { // the entity's condition is part of the query's
		d.EntityVisible = whole.Definition.Visible
		full, err = query.CompileWith(d, table, catalog)
		if err != nil {
			return nil, nil, err
		}
		compiled.Class, compiled.Reason = full.Class, full.Reason
	}
	return compiled, cmp.Or(full, compiled), err
}

// ambiguousInclude returns an error if an include could join in two directions. q may be nil.
func ambiguousInclude(q *query.Query) error {
	if q == nil {
		return nil
	}
	for _, n := range q.AllNested() {
		if n.Ambiguous {
			return fmt.Errorf("include %s: both tables have the column that by names, and no foreign key says which refers to the other, "+
				"so it could show the wrong rows: write by: {RELATED_COLUMN: PARENT_COLUMN}, or declare the foreign key", n.Name)
		}
	}
	return nil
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

// wholeOf defines the query for all of an entity.
func wholeOf(e declared.Entity, shown []string) query.Definition {
	return query.Definition{Name: e.Name, Visible: e.Visible, Columns: shown, Every: withClock}
}

// definitionOf defines a query with the table and the columns of its entity. whole may be nil.
func definitionOf(q declared.Query, whole *query.Query, catalog query.Catalog) query.Definition {
	d := q.Definition()
	d.NeedsRules = accesslint.NeedsRules(q.Guard)
	if whole == nil {
		return d
	}
	d.From, d.Entity = catalog.Entities[q.Entity].From, q.Entity
	if d.Columns == nil {
		d.Columns = whole.Definition.Columns
	}
	return d
}

// compile checks a definition against its table, and compiles its policy, if it has one. The table
// is nil without a database.
func compile(d query.Definition, policy string, table *row.Table, catalog query.Catalog) (compiled *query.Query, p live.Policy, err error) {
	if table != nil {
		if compiled, err = query.CompileWith(d, table, catalog); err != nil {
			return nil, nil, err
		}
	}
	if policy == "" {
		return compiled, nil, nil
	}
	if table != nil && slices.ContainsFunc(table.Columns, func(c row.Column) bool { return c.Unreadable }) {
		return nil, nil, fmt.Errorf("a policy needs SELECT on all columns of %s", table.Name)
	}
	if p, err = celrules.NewPolicy(table, policy); err != nil {
		return nil, nil, fmt.Errorf("policy: %w", err)
	}
	return compiled, p, nil
}

// tableOf describes the table of a declaration. It reads the name as package live does.
func tableOf(ctx context.Context, db feed.Database, from string) (*row.Table, error) {
	if db == nil {
		return nil, nil
	}
	table, err := dbschema.In(ctx, db).Table(ctx, row.ParseName(db.Engine(), from))
	err = MarkOutage(db, err)
	if err == nil {
		err = table.RequireZone()
	}
	if err != nil && !errors.Is(err, ErrUnreachable) {
		return nil, fmt.Errorf("from: %w", err)
	}
	return table, err
}

// declare declares the channels and the objects. In development it also opens all others.
func declare(tw *node.Node, cfg config.Config, dev *Development, backend *app.Authorizer) error {
	env, err := newGuards(backend)
	if err != nil {
		return fmt.Errorf("guards: %w", err)
	}
	if err := dev.declareOwn(tw); err != nil {
		return err
	}
	for i, c := range cfg.Channels {
		guard, err := env.compile("subscribe", c.Pattern, c.Guard, celrules.ChannelActions)
		if err != nil {
			return config.Errorf("channels[%d] %q: guard: %v", i, c.Pattern, err)
		}
		guard, row := rowGuardOf(tw, guard, c.Row)
		write := config.ClientsWrite(c.Write, c.Guard)
		if dev != nil && row == nil { // The start page may write where other clients may not.
			guard = guard.ForWrites(write || c.Publish != "")
			write = true
		}
		if row == nil || accesslint.NeedsRules(c.Guard) { // The node cannot see through the wrapper.
			guard = dev.guard(guard)
		}
		if err := tw.Channel(c.Pattern, env.hooked(c, node.ChannelOptions{Guard: guard, Write: write, Row: row, Presence: c.Presence, Policy: node.Policy(c.Policy), History: c.History.Options(), FlushInterval: c.FlushInterval})); err != nil {
			return config.Errorf("channels[%d]: %s", i, wire.AsError(err).Message)
		}
	}
	for i, c := range cfg.Objects {
		guard, err := env.compile("object", c.Pattern, c.Guard, celrules.ObjectActions)
		if err != nil {
			return config.Errorf("objects[%d] %q: guard: %v", i, c.Pattern, err)
		}
		guard, row := rowGuardOf(tw, guard, c.Row)
		write := config.ClientsWrite(c.Write, c.Guard)
		if err := tw.Object(c.Pattern, node.ObjectOptions{Guard: guard, Write: write, Row: row}); err != nil {
			return config.Errorf("objects[%d]: %s", i, wire.AsError(err).Message)
		}
	}
	if err := declareDurableStreams(tw, env, cfg); err != nil {
		return err
	}
	if err := declareDocuments(tw, env, cfg); err != nil {
		return err
	}
	return dev.declareRest(tw, cfg)
}

// fixedCatalog gives a write a catalog that no engine has made.
func fixedCatalog(c query.Catalog) func(context.Context) secure.Catalog {
	return func(context.Context) secure.Catalog { return secure.Catalog{Catalog: c} }
}
