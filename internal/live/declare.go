package live

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/route"
	"github.com/tidewire/tidewire/internal/query"
)

// template is a declared query.
type template struct {
	service

	def       query.Definition
	table     row.Name
	policy    Policy
	entity    string // the name of the entity that it is over, if there is one
	plan      atomic.Pointer[plan]
	catalog   atomic.Pointer[resolved]
	compiling chan struct{} // a lock that a context can give up waiting for
	err       atomic.Pointer[error]
	size      atomic.Int64 // about the bytes of one result
	pace      pace         // guarded by the mu of [reads]

	failures atomic.Uint64 // how often the policy could not decide
	warned   atomic.Int64  // when this was logged last

	watchMisses atomic.Uint64

	// The engine's mu guards both maps.
	windows map[variant]*template
	forms   map[query.Window]*template
	form    *form // nil unless it is among the forms of another template

	standing standing    // of the actors that it is the variant for
	use      *policyUse  // shared with its windows
	invalid  atomic.Bool // it does not compile even without the policies of its entities

	// whole is set in the template of shared entries, to that of their viewers.
	whole *template
	// checkedKey is set in the hidden query of row checks, to the columns of its key.
	checkedKey []string
	// guardEvery is the delay that the row guard of a hidden query accepts, or zero.
	guardEvery time.Duration

	generation uint64       // of the engine, when it came into force
	cost       *readCost    // shared with its windows
	served     *atomic.Bool // likewise: see [query.Environment.Served]
	joins      *servedJoins // likewise
}

func (tp *template) refuse(err error) {
	tp.plan.Store(nil)
	tp.err.Store(&err)
}

// reads returns the columns that must be known of a row. With a policy these are all columns,
// because it may look at any.
func (tp *template) reads(q *query.Query) row.Mask {
	m := q.Reads
	if tp.policy != nil {
		for i := range q.Table.Columns {
			m = m.With(i)
		}
	}
	return m
}

// Declare declares a query, before or during Run. The query is compiled when Run begins, or when it
// is first used. If it is refused then, Run or Acquire returns [ErrRefused].
func (e *Engine) Declare(def query.Definition) error { return e.DeclareWith(def, nil) }

// DeclareWith declares a query whose rows also pass a policy. Each actor has entries of its own:
// the JSON of the actor is part of an entry's identity.
func (e *Engine) DeclareWith(def query.Definition, policy Policy) error {
	return e.declared.declareWith(def, policy)
}

func (d *declarations) declareWith(def query.Definition, policy Policy) error {
	d.mu.Lock()
	err := d.ownTableLocked(def)
	d.mu.Unlock()
	if err != nil {
		return err
	}
	return d.declare(def, policy, "")
}

func (d *declarations) declare(def query.Definition, policy Policy, entity string) error {
	if def.Name == "" || def.From == "" && def.SQL == "" {
		return fmt.Errorf("%w: a query needs a name and a table", query.ErrDefinition)
	}
	if def.Derived() && policy != nil {
		return query.Invalidf("query", def.Name, "sql, group and values cannot apply a policy: move the condition to visible")
	}
	if err := checkWindows(def, entity); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.templates[def.Name] = d.newTemplate(def, policy, entity, d.forQueries)
	return nil
}

func (d *declarations) newTemplate(def query.Definition, policy Policy, entity string, s service) *template {
	def.Entity = entity
	table := row.ParseName(d.db.Engine(), def.From)
	if def.Derived() { // its rows are no records of the entity
		table, entity = row.Name{Schema: derivedSchema, Table: def.Name}, ""
	}
	return &template{service: s, def: def, table: table, policy: policy, entity: entity, compiling: make(chan struct{}, 1), cost: &readCost{}, use: &policyUse{}, served: &atomic.Bool{}, joins: &servedJoins{}}
}

// QueryInfo describes a declared query to operators.
type QueryInfo struct {
	Name     string
	Table    string
	Compiled bool        // Class and Reason are known
	Class    query.Class // how its results are kept up to date
	Reason   string      // why the class is [query.Rerun], or why the query was refused
	Policy   bool
	Entries  int
	// Reads counts the results that were read from the database, which took ReadTime.
	Reads    uint64
	ReadTime time.Duration
	// WatchMisses counts the audits that found a change which no watch had reported.
	WatchMisses uint64
}

// Queries lists the declared queries by name.
func (e *Engine) Queries() []QueryInfo {
	e.mu.Lock()
	defer e.mu.Unlock()
	counts := map[*template]int{}
	for id := range e.entries {
		counts[e.declared.templates[id.t.def.Name]]++
	}
	out := []QueryInfo{}
	for _, tp := range e.declared.templates {
		q := QueryInfo{Name: tp.def.Name, Table: tp.table.String(), Policy: tp.policy != nil, Entries: counts[tp]}
		q.WatchMisses = tp.watchMisses.Load()
		for _, window := range tp.windows {
			q.WatchMisses += window.watchMisses.Load()
		}
		if p := tp.plan.Load(); p != nil {
			q.Compiled, q.Class, q.Reason = true, p.q.Class, p.q.Reason
		} else if err := tp.err.Load(); err != nil {
			q.Reason = (*err).Error()
		}
		q.Reads, q.ReadTime = tp.cost.reads.Load(), time.Duration(tp.cost.time.Load())
		out = append(out, q)
	}
	slices.SortFunc(out, func(a, b QueryInfo) int { return cmp.Compare(a.Name, b.Name) })
	return out
}

// Compiled returns a declared query as it is compiled now.
func (e *Engine) Compiled(ctx context.Context, name string) (*query.Query, error) {
	tp := e.declared.query(name)
	if tp == nil {
		return nil, ErrUnknown
	}
	p, err := e.compile(ctx, tp)
	if err != nil {
		return nil, err
	}
	return p.q, nil
}

// compile returns the plan of a declared query, and makes it if there is none.
func (e *Engine) compile(ctx context.Context, tp *template) (*plan, error) {
	if p := tp.plan.Load(); p != nil {
		return p, nil
	}
	select {
	case tp.compiling <- struct{}{}:
		defer func() { <-tp.compiling }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if p := tp.plan.Load(); p != nil {
		return p, nil
	}
	p, err := e.compileNow(ctx, tp)
	switch {
	case err == nil && tp.form != nil: // Its declared query has had the warnings.
		return p, nil
	case err == nil:
		if literal := p.q.ClockLiteral; literal != "" && !tp.unreported {
			e.log.Warn("a query depends on the clock but declares no every; assuming every: 1m", "query", tp.def.Name, "literal", literal)
		}
		e.reportUnlisted(p.q)
		return p, nil
	case errors.Is(err, feed.ErrNoTable), errors.Is(err, feed.ErrTableUnfit), errors.Is(err, query.ErrDefinition):
		err = fmt.Errorf("%w: %s: %w", ErrRefused, tp.def.Name, err)
		tp.refuse(err) // the next use tries again, as the table may fit by then
	case ctx.Err() == nil:
		err = fmt.Errorf("%w: %s: %w", ErrRead, tp.def.Name, err)
	}
	return nil, err
}

func (e *Engine) compileNow(ctx context.Context, tp *template) (*plan, error) {
	if tp.form != nil {
		return compileForm(tp)
	}
	def, err := e.declared.describe(ctx, tp.table)
	if err != nil {
		return nil, err
	}
	e.mu.Lock()
	t := e.tables[def.Identity()]
	if t == nil {
		t = &table{name: def.Identity(), def: def, index: route.New[Entry](def), plans: map[*template]*plan{}, refreshing: make(chan struct{}, 1)}
		e.tables[t.name] = t
	}
	e.mu.Unlock()
	if err := e.declared.resolve(ctx, def, tp); err != nil {
		return nil, err
	}
	e.replan(t, def)
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.planLocked(tp)
}
