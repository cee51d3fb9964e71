package write

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/base/timing"
	"github.com/tidewire/tidewire/internal/base/turn"
	"github.com/tidewire/tidewire/internal/db/dbschema"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/lanes"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/internal/db/survey"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/rls/rlsplan"
	"github.com/tidewire/tidewire/internal/rls/secure"
	"github.com/tidewire/tidewire/internal/write/exposure"
	"github.com/tidewire/tidewire/mutation"
)

// question is a condition that the database decides once, for one actor.
type question struct {
	def   query.Definition
	table *row.Table
	// capacities replace the usual bounds of some inputs.
	capacities map[string]int
	// command is the one whose policies apply to the row of def.Entity as well, or empty.
	command survey.Command
	// policy is the function that is asked about that row, or nil.
	policy live.Policy
	// sparse means that statements name only the columns that they need, and so outlast migrations.
	sparse bool
	// admits is the view whose admission def is compiled to, or nil.
	admits *exposure.View
	form   query.AdmissionForm
}

// decider compiles a question under the present declarations and row-level security. Unlike the
// rules of a write, the question may read entities whose policies PostgreSQL evaluates. A decider
// is safe for concurrent use.
type decider struct {
	db      feed.Database
	catalog func(context.Context) secure.Catalog
	define  func(context.Context, *dbschema.Description) (question, error)

	compiling turn.Turn // of last
	last      atomic.Pointer[declaredQuestion]
}

// beganKey is the context key of the time at which a request began to ask several deciders. They
// then share one read of the schema's version.
type beganKey struct{}

// declaredQuestion is a question as it compiles without row-level security.
type declaredQuestion struct {
	question
	version  string        // of the schema
	source   secure.Source // its Watcher is nil if the catalog is no engine's
	compiled *query.Query
	needs    []rlsplan.Need
	secured  []string          // the names of all plans that it uses
	limited  []query.TableRead // see [declaredQuestion.noteLimits]
	accesses []sqlinfo.Access  // those of an admitted query to which the grants of the role apply

	decisions sync.Map // secure.View to *decision
}

// decision is a question as it is asked for some actors.
type decision struct {
	question
	q    *query.Query
	view secure.View
	// probes means that PostgreSQL is asked about the policies of updates or deletes.
	probes bool
	// permit is what the policies of the question's command require.
	permit query.Permit
	// granted are the columns of an admitted row that the role may read. Nil means all.
	granted []string
}

// declared returns the question for the present declarations. The error wraps
// [query.ErrDefinition] if it does not fit them.
func (d *decider) declared(ctx context.Context) (*declaredQuestion, query.Catalog, error) {
	catalog, source := d.declarations(ctx)
	cache := catalog.SchemaCache
	began, isTogether := ctx.Value(beganKey{}).(time.Time)
	if !isTogether {
		began = time.Now()
	}
	version := cache.Version(ctx, d.db, timing.Checks.Duration())
	described := cache.Describe(ctx, d.db, began)
	catalog = withDescription(ctx, catalog, described)
	dq := d.last.Load()
	if !dq.isFor(version, source) {
		err := d.compiling.Do(ctx, func() (err error) {
			dq = d.last.Load()
			if !dq.isFor(version, source) {
				dq = &declaredQuestion{version: version, source: source}
				err = d.declare(ctx, dq, described, catalog)
			}
			return err
		})
		if err != nil {
			return nil, catalog, err
		}
	}
	catalog.Sparse = dq.sparse
	return dq, catalog, nil
}

// isFor reports whether a question, which may be nil, was compiled for a schema and declarations.
func (dq *declaredQuestion) isFor(version string, source secure.Source) bool {
	return dq != nil && dq.version == version && dq.source.Same(source)
}

// declare defines and compiles a question, and makes it the last one.
func (d *decider) declare(ctx context.Context, dq *declaredQuestion, described *dbschema.Description, catalog query.Catalog) (err error) {
	if dq.question, err = d.define(ctx, described); err != nil {
		return err
	}
	dq.def.Generated = dq.table.Name != query.NoTable // A require stands alone.
	catalog.Sparse = dq.sparse
	if err := dq.compile(catalog); err != nil {
		return err
	}
	d.last.Store(dq)
	return nil
}

// declarations returns the catalog without row-level security. It reads with the given context.
func (d *decider) declarations(ctx context.Context) (query.Catalog, secure.Source) {
	var c secure.Catalog
	if d.catalog != nil {
		c = d.catalog(ctx)
	}
	if c.Source.Watcher == nil {
		return c.Catalog, c.Source
	}
	return c.Source.Declared(c.Catalog), c.Source
}

// compile compiles the question without policies, and notes the plans that it needs.
func (dq *declaredQuestion) compile(catalog query.Catalog) (err error) {
	var entities []rlsplan.Entity
	if dq.source.Watcher != nil {
		entities = dq.source.Entities()
	}
	note := func(name string) {
		if slices.ContainsFunc(entities, func(e rlsplan.Entity) bool { return e.Name == name }) {
			dq.secured = appendNew(dq.secured, name)
		}
	}
	note(dq.def.Entity)
	if len(dq.secured) > 0 && dq.command != "" {
		dq.needs = append(dq.needs, rlsplan.CommandNeed(dq.def.Entity, dq.command))
	}
	dq.noteLimits(catalog, entities)
	dq.requestAdmission(&catalog)
	catalog.Uses = note
	catalog.Updates = secure.NoteUpdates(entities, &dq.needs)
	dq.compiled, err = query.CompileWith(dq.def, dq.table, catalog)
	if err == nil {
		dq.compiled.Capacities = dq.capacities
	}
	for _, need := range dq.needs {
		dq.secured = append(dq.secured, need.Name)
	}
	return err
}

// decisionFor returns how the question is asked for the attributes of an actor. It may need a
// connection, so it is called before a transaction begins. The error may be a
// [*sqlrole.RefusedRole].
func (d *decider) decisionFor(ctx context.Context, actor json.RawMessage) (*decision, error) {
	dq, catalog, err := d.declared(ctx)
	if err != nil {
		return nil, err
	}
	if len(dq.secured) == 0 {
		return &decision{question: dq.question, q: dq.compiled}, nil
	}
	view, err := dq.viewOf(ctx, actor)
	if err != nil {
		return nil, err
	}
	if known, found := dq.decisions.Load(view); found {
		return known.(*decision), nil
	}
	made, err := dq.under(view, catalog)
	if errors.Is(err, query.ErrDefinition) && !view.AsRole { // translations may exceed the compiler's bounds together
		made, err = dq.under(secure.View{Set: view.Set, Roles: view.Roles, AsRole: true}, catalog)
	}
	if err != nil { // The declaration is valid, so the cause may pass.
		return nil, mutation.Unavailable(errors.New("under the present row-level security: " + err.Error()))
	}
	dq.decisions.Store(view, made)
	return made, nil
}

// plans returns the present plans, including those that the question needs.
func (dq *declaredQuestion) plans(ctx context.Context) (*rlsplan.Set, error) {
	set, err := dq.source.PlansWith(ctx, dq.needs)
	if err != nil {
		return nil, catalogError(ctx, err)
	}
	if set == nil {
		return nil, mutation.Unavailable(errors.New("a reload has replaced the entities"))
	}
	return set, nil
}

// viewOf returns the plans and the role that apply to an actor.
func (dq *declaredQuestion) viewOf(ctx context.Context, actor json.RawMessage) (view secure.View, err error) {
	view.Set, err = dq.plans(ctx)
	if err != nil {
		return view, err
	}
	view.Roles = rlsplan.RoleOf(sqlrole.Anonymous(actor))
	if !view.Set.Governs(dq.secured) {
		return view, nil
	}
	if view.Set, err = view.Set.For(actor); err != nil {
		return view, err
	}
	for _, name := range dq.secured {
		p := view.Set.Plan(name)
		lacksRole := slices.IndexFunc(p.Findings, func(f finding.Finding) bool { return f.Code == rlsplan.CodeRole })
		if p.Kind == rlsplan.Closed && lacksRole >= 0 {
			f := p.Findings[lacksRole]
			return view, mutation.Unavailable(&rlsplan.MissingGrant{Problem: f.Message, Fix: f.Fix})
		}
	}
	view.AsRole = slices.ContainsFunc(dq.secured, view.Evaluates) || !view.Set.Translates(dq.secured, actor)
	return view, nil
}

// under compiles the question under the policies of a view.
func (dq *declaredQuestion) under(view secure.View, declared query.Catalog) (_ *decision, err error) {
	made := &decision{question: dq.question, view: view}
	def, catalog := dq.def, view.Catalog(dq.source.Watcher, declared, dq.source.Entities())
	catalog.Sparse = dq.sparse
	catalog.WholeRows = dq.policy != nil
	if dq.admits != nil {
		dq.requestAdmission(&catalog)
		def = dq.limit(view, &catalog, def)
		made.granted = catalog.Granted[dq.admits.Entity]
	}
	if slices.Contains(dq.secured, def.Entity) {
		def = view.Definition(def, def.Entity)
		if dq.command != "" {
			if made.permit, err = view.Permit(def.Entity, dq.command); err != nil {
				return nil, err
			}
		}
		def.Visible = query.Both(def.Visible, made.permit.Condition)
	}
	made.probes = slices.ContainsFunc(dq.needs, func(need rlsplan.Need) bool { return view.Evaluates(need.Name) })
	if made.q, err = query.CompileWith(def, dq.table, catalog); err != nil {
		return nil, err
	}
	made.q.Capacities = dq.capacities
	return made, secure.CheckNegations(made.q, view.Set.Policed)
}

// bind returns the question for an input and an actor. The error wraps [query.ErrInput].
func (d *decision) bind(input, actor json.RawMessage) (*query.Bound, error) {
	in, err := d.q.Input(input, actor)
	if err != nil {
		return nil, err
	}
	b, err := d.q.Bind(in)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", query.ErrInput, err)
	}
	return b.Guarded(), nil
}

// identity returns the one under which the question is asked, or nil if that is Tidewire's own.
func (d *decision) identity(actor json.RawMessage) *sqlrole.Identity {
	if !d.q.AsRole() {
		return nil
	}
	return new(d.view.Set.WriteIdentity("", actor))
}

// rowReader runs statements that return rows. Snapshots and transactions are such.
type rowReader interface {
	Select(ctx context.Context, s feed.Select) ([]row.Row, error)
}

// askAlone calls ask in a snapshot of its own, under the role if the decision needs that.
func (d *decision) askAlone(ctx context.Context, db feed.Database, actor json.RawMessage, ask func(rowReader) (bool, error)) (yes bool, err error) {
	if d.probes {
		ctx = sqlrole.WithProbes(ctx)
	}
	id := d.identity(actor)
	if !lanes.WorkOf(ctx).Second {
		ctx = lanes.With(ctx, lanes.Work{Repeat: lanes.InPlace, Access: true})
	}
	err = db.Read(ctx, func(s feed.Snapshot) (err error) {
		if id == nil {
			yes, err = ask(s)
			return err
		}
		switcher, ok := s.(sqlrole.Snapshot)
		if !ok {
			return errors.New("the database cannot switch roles")
		}
		if err := switcher.Assume(ctx, id); err != nil {
			return err
		}
		yes, err = orRejected(ask(s))
		return err
	})
	if err != nil {
		return false, catalogError(ctx, err)
	}
	return yes, nil
}

// askWithin is askAlone for the transaction of a write. After a no, that can only be rolled back.
func (d *decision) askWithin(ctx context.Context, tx Tx, actor json.RawMessage, ask func(rowReader) (bool, error)) (bool, error) {
	reader := d.within(tx, actor)
	yes, err := ask(reader)
	if reader.raisedAsRole {
		return orRejected(yes, err)
	}
	return yes, err
}

// decisionReader runs the statements of a decision in the transaction of a write.
type decisionReader struct {
	tx       Tx
	identity *sqlrole.Identity // nil for Tidewire's own
	// raisedAsRole means that a statement has failed, and not the switch to the role.
	raisedAsRole bool
}

func (d *decision) within(tx Tx, actor json.RawMessage) *decisionReader {
	return &decisionReader{tx: tx, identity: d.identity(actor)}
}

// Select implements [rowReader].
func (r *decisionReader) Select(ctx context.Context, s feed.Select) ([]row.Row, error) {
	var opening, closing []sqltx.Statement
	if r.identity != nil {
		opening = []sqltx.Statement{command("SAVEPOINT deciding"), r.identity.Assume()}
		// The rollback ends the role, and removes the settings that policies have cached.
		closing = []sqltx.Statement{command("ROLLBACK TO deciding"), command("RELEASE deciding")}
	}
	results, err := batch(ctx, r.tx, slices.Concat(opening, []sqltx.Statement{{Select: s, Unprepared: true}}, closing))
	if err != nil {
		r.raisedAsRole = r.identity != nil && len(results) == len(opening)
		return nil, err
	}
	return results[len(opening)].Rows, nil
}

// orRejected turns an error with which PostgreSQL would also reject the actor's own statement into
// a no: a missing privilege, a policy that raises, or a claim that it cannot cast.
func orRejected(yes bool, err error) (bool, error) {
	const invalidAuthorization = "28"
	var raised interface{ SQLState() string }
	if denied(err) || errors.As(err, &raised) && (sqlinfo.DependsOnData(raised.SQLState()) || raised.SQLState()[:2] == invalidAuthorization) {
		return false, nil
	}
	return yes && err == nil, err
}

// oneNumber describes the result of SELECT 1.
func oneNumber(engine row.Engine) *row.Table {
	return &row.Table{Name: query.NoTable, Engine: engine, Columns: []row.Column{{Type: row.Type{Kind: row.Int, Engine: engine}}}, Key: []int{0}}
}

// finds reports whether a SELECT 1 returns a row.
func finds(ctx context.Context, s rowReader, engine row.Engine, sql string, args []any) (bool, error) {
	rows, err := s.Select(ctx, feed.Select{Table: oneNumber(engine), SQL: sql, Args: args})
	return len(rows) > 0, err
}
