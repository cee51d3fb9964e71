package live

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/rowcheck"
	"github.com/tidewire/tidewire/internal/live/ties"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/rls/rlsplan"
	"github.com/tidewire/tidewire/internal/rls/secure"
)

// RowSecurity says which PostgreSQL role and settings stand for an actor, for entities with
// [Entity.RowSecurity]. The zero value fits Supabase.
type RowSecurity struct {
	// Role is the role of actors with an id. Empty means authenticated.
	Role string
	// AnonymousRole is the role of the others. Empty means anon.
	AnonymousRole string
	// Settings maps the names that policies pass to current_setting to their values. A value is the
	// path of a claim, where sub is the actor's id, or the same as in rules ($actor.id,
	// $actor.org); "$claims" for all claims as JSON; an SQL string such as "'off'" for a constant;
	// "$unset" for no value; or a map[string]any of these, which becomes a JSON object. If no
	// setting holds a claim, request.jwt.claims is "$claims".
	Settings map[string]any
	// AllowedRoles are the roles that the claim role may choose, at most 16. An actor whose claim
	// names another role of the database, which may have less access than Role, is refused.
	AllowedRoles []string
	// IgnoreRoleClaim runs such an actor as Role, for tokens whose claim role means something else.
	IgnoreRoleClaim bool
}

// RowSecurityPlan says how an entity with row-level security is read.
type RowSecurityPlan struct {
	Entity string
	// Plan is one of these:
	//   - translated: the policies have become a rule, which costs what a hand-written one does.
	//   - evaluated: PostgreSQL evaluates them, for each actor.
	//   - closed: the entity shows no rows.
	//   - copied: only the rules that were imported apply.
	Plan string
	// Reason is the construct that was not translated, or why the entity is closed.
	Reason string
	// Interval is what the policies depend on that no change announces, such as the clock. Results
	// are then reread at an interval, unless a translation knows the times at which they change. It
	// is empty if there is nothing.
	Interval string
	Findings []RowSecurityFinding
}

// RowSecurityFinding is a problem that needs an operator.
type RowSecurityFinding struct{ Code, Message, Fix string }

// RefreshRowSecurity checks the database's catalog, as a running engine does every two seconds.
// When it returns nil, the policies and grants that were committed before the call apply to writes
// and to the results that are acquired.
func (e *Engine) RefreshRowSecurity(ctx context.Context) error {
	if err := e.policies.Refresh(ctx); err != nil {
		return err
	}
	return e.declared.check(ctx)
}

// RowSecurityPlans returns the plans that are in force, by entity. It does not ask the database, so
// it lacks the entities that were declared since the last check of the catalog.
func (e *Engine) RowSecurityPlans() (all []RowSecurityPlan) {
	set := e.policies.Last()
	if set == nil {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(set.Plans)) {
		if rlsplan.IsNeed(name) {
			continue
		}
		p := set.Plans[name]
		plan := RowSecurityPlan{Entity: name, Plan: string(p.Kind), Reason: p.Reason, Interval: p.Interval}
		for _, f := range set.FindingsOf(name) {
			plan.Findings = append(plan.Findings, RowSecurityFinding{f.Code, f.Message, f.Fix})
		}
		all = append(all, plan)
	}
	return all
}

// policyUse is what a query has to do with row-level security and the clock. Its windows share it.
type policyUse struct {
	entities []string // the names of the plans that it uses; guarded by the engine's mu
	// All its results are reread at always, and those with unknown boundaries also at ifPartial.
	always, ifPartial sharedInterval
}

// errPolicies marks a valid query that the present policies or grants rule out. It does not keep
// the engine from starting.
var errPolicies = errors.New("under the present row-level security")

// secured is how row-level security applies to one template.
type secured struct {
	watcher  *secure.Watcher
	view     secure.View
	entities []string // the names of the plans that the template uses
	reads    *footprint
	// bypassed is why the template's statement must not run, or nil.
	bypassed error
	// ungranted is the first grant that the role lacks, or nil. The role is then denied the whole
	// query, unless withheld has the relations that are emptied instead.
	ungranted *rlsplan.Ungranted
	withheld  []row.Name
	// depends has the tables that the policies read, if the query runs as the role.
	depends []watchedTable
	// searchable are the columns of the query's table by which tied rows can be found.
	searchable []string
	// unfollowed are those of depends that the feed cannot deliver.
	unfollowed []row.Name
	// every is the interval at which its policies need a read, or zero, and cause says why.
	every time.Duration
	cause string
}

func (s *secured) periodic() bool { return s.every > 0 }

func (s *secured) lacksSameGrants(o *secured) bool {
	return reflect.DeepEqual(s.ungranted, o.ungranted) && slices.Equal(s.withheld, o.withheld)
}

func (s *secured) rereadEvery(every time.Duration, entity, dependency string) {
	s.every = shortest(s.every, every)
	s.cause = cmp.Or(s.cause, fmt.Sprintf("the policies of entity %q depend on %s", entity, dependency))
}

// secure limits a template's definition and catalog by the policies of the entities that it reads.
// The error is temporary.
func (d *declarations) secure(ctx context.Context, tp *template, table *row.Table, r *resolved) error {
	if len(d.policies.Entities()) == 0 && !tp.def.RowSecurity {
		return nil
	}
	reads := d.footprintOf(tp, table, r.Catalog)
	tp.invalid.Store(reads.invalid)
	entities := reads.planNames()
	if len(entities) == 0 {
		return nil
	}
	// From here on, a change of one of these plans replaces the template. Any earlier one is in
	// set.
	d.mu.Lock()
	tp.use.entities = slices.Compact(slices.Sorted(slices.Values(slices.Concat(tp.use.entities, entities))))
	d.mu.Unlock()
	set, err := d.plansFor(ctx, reads)
	if err != nil {
		return err
	}
	s := &secured{watcher: d.policies, entities: entities, reads: reads}
	s.view = secure.View{Set: set.As(tp.standing.role), Roles: rlsplan.RoleOf(tp.standing.anonymous)}
	s.view.AsRole = tp.standing.evaluated || slices.ContainsFunc(entities, s.view.Evaluates)
	s.ungranted = s.view.Set.Ungranted(s.view.Roles, tp.def.Entity, reads.accesses)
	// The default role lacks a grant by mistake. The others are often kept out that way, and their
	// pages expect an empty result.
	isDefaultRole := !tp.standing.anonymous && tp.standing.role == ""
	if s.ungranted != nil && !isDefaultRole && set != nil {
		s.withheld = s.view.Set.Withheld(s.view.Roles, reads.accesses)
	}
	declared := r.Catalog
	r.def, r.Catalog = s.apply(tp, declared)
	if !s.view.AsRole {
		// Translations that compile one by one may exceed the compiler's bounds together. A
		// statement may also name a table with its schema, which only PostgreSQL can filter.
		if _, err := query.CompileWith(r.def, table, r.Catalog); err != nil {
			s.view.AsRole = true
			r.def, r.Catalog = s.apply(tp, declared)
		}
	}
	if reads.filtered {
		r.def = s.view.PinColumns(r.def, table)
	}
	s.describeDependencies(r.Table, r.intervals)
	if tp.def.From != "" {
		s.searchable = ties.SearchableColumns(ctx, d.db, table, tiesOf(s.depends))
	}
	r.secured = s
	return nil
}

// plansFor checks the catalog ahead of time if a migration has added a column. Its grant would
// otherwise be unknown, and the query denied.
func (d *declarations) plansFor(ctx context.Context, reads *footprint) (*rlsplan.Set, error) {
	needs := slices.Concat(reads.needs, reads.updates)
	set, err := d.policies.PlansWith(ctx, needs)
	if err != nil || !slices.ContainsFunc(reads.accesses, set.LacksColumn) {
		return set, err
	}
	if err := d.policies.Refresh(ctx); err != nil {
		return nil, err
	}
	return d.policies.PlansWith(ctx, needs)
}

func (s *secured) apply(tp *template, declared query.Catalog) (query.Definition, query.Catalog) {
	if tp.def.RowSecurity {
		return tp.def, s.applyToStatement(tp, declared)
	}
	// The catalog limits all secured entities, so that it has none without its policies.
	def, catalog := tp.def, s.view.Catalog(s.watcher, declared, s.reads.declared)
	if own, found := ownRead(def); found && s.reads.limits(own) {
		def = s.view.Definition(def, rlsplan.TableNeed(own.Table).Name)
	} else if s.reads.isSecured(def.Entity) {
		def = s.view.Definition(def, def.Entity)
	}
	catalog.Limit = func(read query.TableRead) query.PolicyLimit {
		if !s.reads.limits(read) {
			return query.PolicyLimit{}
		}
		return s.view.Limit(rlsplan.TableNeed(read.Table).Name)
	}
	if s.reads.filtered {
		catalog.GrantedByColumn = s.view.GrantedByColumn
	}
	if s.withheld != nil {
		s.view.Withhold(&def, &catalog, s.withheld)
	}
	catalog.WholeRows = tp.policy != nil
	hasClock := func(entity string) bool { return s.view.Set.Plan(entity).Clock }
	// A translated policy with now() has always stood in for the query's own every. A query that
	// relies on that must neither stop compiling nor let clients choose its $now.
	reliesOnPolicy := s.reads.invalid || s.reads.takesNow
	if def.Every == 0 && reliesOnPolicy && !s.view.AsRole && slices.ContainsFunc(s.entities, hasClock) {
		def.Every = defaultInterval
	}
	return def, catalog
}

// applyToStatement returns the catalog of a sql query with row_security. PostgreSQL applies all
// policies, so the entities keep only their own rules.
func (s *secured) applyToStatement(tp *template, declared query.Catalog) query.Catalog {
	if len(s.reads.needs) == 0 { // the statement does not compile
		return declared
	}
	plan := s.reads.needs[0].Name
	if !tp.def.Unfiltered {
		s.bypassed = checkCalled(s.view.Set.Plan(plan).Called, declared.Entities)
		declared.Called = s.view.CalledWithColumns(plan, declared.Entities)
	}
	declared.Role = s.view.Set.RoleName(s.view.Roles)
	declared.MayName = s.view.MayName
	declared.Updates = s.view.Updates(s.reads.declared)
	declared.StatementClosed = !s.view.Evaluates(plan)
	return declared
}

// describeDependencies adds the tables that PostgreSQL's evaluation reads to the feed, and finds
// the interval for all that the feed does not announce.
func (s *secured) describeDependencies(describe func(row.Name) (*row.Table, error), declared intervals) {
	for _, entity := range s.entities {
		p := s.view.Set.Plan(entity)
		owner := cmp.Or(p.Entity, entity)
		followsClock := p.Clock && !s.view.Evaluates(entity) // The translation has boundaries.
		if p.Interval != "" && p.Readers&s.view.Roles != 0 && !followsClock {
			s.rereadEvery(declared.forClock(owner), owner, p.Interval)
		}
		if !s.view.Evaluates(entity) {
			continue
		}
		for _, d := range p.Depends {
			// The plan has reported its unfollowed tables, and trying to publish one would lock it.
			if !slices.Contains(p.Unfollowed, d.Table) {
				if t, err := describe(d.Table); err == nil {
					w := dependencyOn(t, d.Columns)
					w.tieTo(ties.Resolve(t, d.Ties))
					s.depends = append(s.depends, w)
					continue
				}
			}
			s.unfollowed = append(s.unfollowed, d.Table)
			s.rereadEvery(declared.forUnfollowed(owner), owner, d.Table.String()+", which cannot be followed")
		}
	}
}

// finish completes a query that was compiled with the policies. It returns nil unless the query
// runs as the role, or is denied to it.
func (s *secured) finish(q *query.Query) (*delegation, error) {
	if s.bypassed != nil {
		return nil, s.bypassed
	}
	q.Definition.Every = shortest(q.Definition.Every, s.every)
	for _, entity := range s.entities {
		if unpoliced := rlsplan.IsNeed(entity) && s.view.Set.Plan(entity).Kind == rlsplan.Copied; !unpoliced {
			q.RowSecurity = append(q.RowSecurity, s.describe(entity))
		}
	}
	if s.ungranted != nil && s.withheld == nil {
		q.Role = s.view.Set.RoleName(s.view.Roles)
		q.Class, q.Reason = query.Rerun, "denied: "+s.ungranted.Error()
		return &delegation{denial: s.ungranted}, nil
	}
	if !slices.ContainsFunc(s.entities, s.view.Evaluates) {
		return nil, nil
	}
	q.Role = s.view.Set.RoleName(s.view.Roles)
	q.Class, q.Reason = query.Rerun, "PostgreSQL evaluates row-level security for each actor"
	d, err := newDelegation(s, q)
	if err != nil {
		return nil, err
	}
	q.RowSecurity = append(q.RowSecurity, describeTies(d.watched)...)
	return d, nil
}

// describe says how the policies of an entity apply to the query.
func (s *secured) describe(entity string) string {
	p := s.view.Set.Plan(entity)
	how := string(p.Kind)
	switch {
	case p.Kind == rlsplan.Copied:
	case p.Kind == rlsplan.Closed:
		how += ": " + p.Reason
	case p.Readers&s.view.Roles == 0:
		how = "closed to the role " + s.view.Set.RoleName(s.view.Roles)
	case p.Kind == rlsplan.Evaluated:
		how = "evaluated by PostgreSQL: " + p.Reason
	case s.view.AsRole:
		how = "evaluated by PostgreSQL, because the query as a whole cannot use translations"
	}
	return "row security of " + rlsplan.Subject(entity) + ": " + how
}

// policiesChanged replaces the queries that read entities whose plans have changed, as a reload
// does. The results that PostgreSQL evaluates are read again, since any change may concern them.
func (e *Engine) policiesChanged(entities []string) {
	if len(entities) > 0 {
		e.replaceReadersOf(entities)()
	}
	e.delegates.rereadAll()
	e.declared.warnings.rouse()
}

func (e *Engine) replaceReadersOf(entities []string) (end func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.declared.replaceReadersLocked(entities)
	return e.endUninForceLocked()
}

// checkPrompt returns an error if a revocation may reach the results of a row guard only at an
// interval, and the guard has not accepted one.
func (p *plan) checkPrompt() error {
	if !p.periodic() || p.catalog.intervals.guard > 0 {
		return nil
	}
	return fmt.Errorf("%w: %s, so they are only reread at an interval: to accept that delay, add every to the row guard, such as every: 10s",
		rowcheck.ErrClosed, p.catalog.secured.cause)
}
