package write

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/db/dbschema"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/rls/rlsplan"
	"github.com/tidewire/tidewire/internal/write/exposure"
)

// scopeName is the entity of a declared write, or the table of a RETURNING column.
type scopeName struct {
	entity string
	table  row.Name
	// compares marks the scope that decides which values are compared with before.
	compares bool
}

// scope has the views of an entity or a table, sorted by what they mean for one actor.
type scope struct {
	table *row.Table
	// keepsFilters means that the actor's own rows get no views without fixed filters.
	keepsFilters bool
	// open show every row that the write can return.
	open []*exposure.View
	// conditional show some rows.
	conditional []*view
	// undecided may show any row, but their guards have not said so.
	undecided []*exposure.View
	// misread has the keys of written rows whose JSON would find other rows.
	misread []string
}

// view is a view whose guard has not denied the actor, with the query that finds a record in it.
type view struct {
	*exposure.View
	*decision
	*query.Admission
	// guard is the guard's verdict. It is Undecided if that depends on the row.
	guard exposure.Verdict
	// whereDecides means that no policy, rule of the entity or input of the guard needs the row.
	whereDecides bool
	// roleDecides means that the view has every row that SQL can return under the actor's role.
	roleDecides bool
}

// shows reports whether the view has a column that the actor's role may read.
func (v *view) shows(column string) bool {
	return v.Shows(column) && (v.granted == nil || slices.Contains(v.granted, column))
}

func (v *view) statement(s feed.Select) sqltx.Statement {
	return sqltx.Statement{Select: s, Unprepared: v.decision.view.AsRole}
}

func anyShows(views []*exposure.View, column string) bool {
	return slices.ContainsFunc(views, func(v *exposure.View) bool { return v.Shows(column) })
}

// covers reports whether the open views have all columns of another, also after a migration.
func (s *scope) covers(v *exposure.View) bool {
	if v.Columns == nil {
		return slices.ContainsFunc(s.open, func(open *exposure.View) bool { return open.Columns == nil })
	}
	return !slices.ContainsFunc(v.Columns, func(column string) bool { return !anyShows(s.open, column) })
}

// prepare finds the scopes that restrict the response. It may need connections and wait for guards.
func (a *audience) prepare(ctx context.Context) error {
	if a.w.def.SQL != nil {
		return a.prepareReturning(ctx)
	}
	for _, part := range append(a.w.parts(), a.w) {
		name := scopeName{entity: part.entity.Name}
		if !part.returnsRows() || a.scopes[name] != nil {
			continue
		}
		s := a.scopeOf(ctx, name)
		if s == nil {
			continue
		}
		a.scopes[name] = s
		if p := part.plan.Load(); p != nil {
			s.table = p.table
			continue
		}
		var err error
		if s.table, err = a.w.presentSchema(ctx).Table(ctx, part.table); err != nil {
			return catalogError(ctx, err)
		}
	}
	a.prepareComparison(ctx)
	return nil
}

// scopeOf returns nil if the actor can query all that anybody can.
func (a *audience) scopeOf(ctx context.Context, name scopeName) *scope {
	views := exposure.Views(a.shown, name.entity, name.table)
	slices.SortStableFunc(views, func(x, y *exposure.View) int { return cmp.Compare(costOf(x), costOf(y)) })
	ctx = context.WithValue(ctx, beganKey{}, time.Now())
	s := &scope{}
	form := query.AdmissionForm{IgnoresFilters: name.compares, ForList: a.w.hasList() || a.w.def.SQL != nil}
	for _, v := range views {
		if !s.covers(v) {
			a.addView(ctx, s, v, form)
		}
	}
	if !slices.ContainsFunc(views, func(v *exposure.View) bool { return !s.covers(v) }) {
		return nil
	}
	// A search costs most, and is needless once another view has shown the columns.
	searches := slices.DeleteFunc(slices.Clone(s.conditional), func(v *view) bool { return v.Search == nil })
	s.conditional = append(slices.DeleteFunc(s.conditional, func(v *view) bool { return v.Search != nil }), searches...)
	return s
}

// costOf puts the views first that may spare a statement or the call of a guard.
func costOf(v *exposure.View) int {
	switch {
	case v.Query != nil && v.Query.GuardMayWait():
		return 3
	case len(v.Path) > 0:
		return 2
	case v.Query != nil && !isPlain(v):
		return 1
	}
	return 0
}

// isPlain reports whether a view of a query has no conditions of its own.
func isPlain(v *exposure.View) bool {
	def := &v.Query.Definition
	conditions := strings.TrimSpace(def.Where) + query.Restriction(def.Visible)
	return len(v.Path) == 0 && v.Query.Policy == nil && conditions == ""
}

const noInput = "{}"

func (a *audience) addView(ctx context.Context, s *scope, declared *exposure.View, form query.AdmissionForm) {
	q := declared.Query
	if q == nil {
		s.open = append(s.open, declared)
		return
	}
	if err := a.checkGrants(ctx, declared); err != nil {
		reportUnlessDenied(q, err)
		return
	}
	// A declared write has applied the rules of its entity, but statements of SQL have not.
	e, _ := q.Entity(declared.Entity)
	isOpen := query.Restriction(e.Visible) == "" && e.Policy == nil
	entityHolds := a.w.def.SQL == nil || isOpen && !e.RowSecurity && e.ImportedPolicies == ""
	v := &view{View: a.shownIn(declared, form), Admission: &query.Admission{Always: true}, guard: exposure.Undecided}
	if !entityHolds || !isPlain(declared) || a.mayNeedInputOfInclude(ctx, q) {
		var err error
		if v.decision, err = a.w.deciderOf(declared, form).decisionFor(ctx, a.attributes()); err != nil {
			reportUnlessDenied(q, err)
			return
		}
		v.Admission = v.q.Admission
	}
	if len(v.GuardInput) == 0 && !v.GuardLacksInput {
		v.guard = a.ask(ctx, q, exposure.RowInput{JSON: []byte(noInput)})
	}
	v.whereDecides = entityHolds && q.Policy == nil && len(v.GuardInput) == 0
	v.roleDecides = a.w.def.RowSecurity && isOpen && q.Policy == nil && v.Always
	switch {
	case v.guard == exposure.Denied && !q.GuardReadsInputs():
		return
	case v.guard == exposure.Denied, v.GuardLacksInput:
	case !v.Always || !v.whereDecides:
		s.conditional = append(s.conditional, v)
		if v.NeedsOtherRules {
			a.addForm(ctx, s, declared, form)
		}
	case v.guard == exposure.Allowed:
		s.open = append(s.open, v.View)
	default:
		s.undecided = append(s.undecided, v.View)
	}
	if v.FiltersOwnRows && !form.ForOwnRow && !s.keepsFilters && declared.Entity != "" {
		unfiltered := form
		unfiltered.ForOwnRow = true
		if !s.covers(a.shownIn(declared, unfiltered)) {
			a.addView(ctx, s, declared, unfiltered)
		}
	}
	if v.NeedsSearch && !s.covers(v.View) {
		form.Searches = true
		form.ForList = false
		a.addForm(ctx, s, declared, form)
	}
}

// shownIn returns a view with the columns that it has in a form. Without its fixed filters, it has
// only those that all views of its entity show, since a filter may be what protects the others.
func (a *audience) shownIn(v *exposure.View, form query.AdmissionForm) *exposure.View {
	if !form.ForOwnRow {
		return v
	}
	common := v.Copy()
	for _, other := range exposure.Views(a.shown, v.Entity, row.Name{}) {
		common.Columns = query.NarrowColumns(common.Columns, other.Columns)
	}
	return common
}

// mayNeedInputOfInclude reports whether the guard of a query without conditions does not allow the
// empty input, but might allow one that the query's includes use.
func (a *audience) mayNeedInputOfInclude(ctx context.Context, q *exposure.Query) bool {
	if !q.GuardReadsInputs() || !mayNameTables(q.Definition.Include) {
		return false
	}
	return a.ask(ctx, q, exposure.RowInput{JSON: []byte(noInput)}) != exposure.Allowed
}

// addForm adds the view once more, for the rows that it has only with other inputs.
func (a *audience) addForm(ctx context.Context, s *scope, declared *exposure.View, form query.AdmissionForm) {
	form.UsesOtherRules = true
	d, err := a.w.deciderOf(declared, form).decisionFor(ctx, a.attributes())
	if err != nil {
		reportUnlessDenied(declared.Query, err)
		return
	}
	s.conditional = append(s.conditional, &view{View: a.shownIn(declared, form), decision: d, Admission: d.q.Admission, guard: exposure.Undecided})
}

// reportUnlessDenied reports why a query adds no columns, unless that is a verdict on the actor.
func reportUnlessDenied(q *exposure.Query, err error) {
	_, refused := errors.AsType[*sqlrole.RefusedRole](err)
	_, ungranted := errors.AsType[*rlsplan.Ungranted](err)
	if !refused && !ungranted {
		q.Report(err)
	}
}

// deciderOf returns what compiles the admission of a view.
func (w *Write) deciderOf(v *exposure.View, form query.AdmissionForm) *decider {
	d, isKnown := v.Compiled.Load(form)
	if !isKnown {
		d, _ = v.Compiled.LoadOrStore(form, w.newDecider(v, form))
	}
	return d.(*decider)
}

func (w *Write) newDecider(v *exposure.View, form query.AdmissionForm) *decider {
	return &decider{db: w.db, catalog: w.catalog, define: func(ctx context.Context, described *dbschema.Description) (question, error) {
		own := v.Query.Definition
		entity, _ := v.Query.Entity(own.Entity)
		table, err := described.Table(ctx, row.ParseName(w.db.Engine(), cmp.Or(entity.From, own.From)))
		if err != nil {
			return question{}, err
		}
		def := query.Definition{
			Name: own.Name, Entity: own.Entity, Where: own.Where, Visible: own.Visible, EntityVisible: cmp.Or(entity.Visible, own.EntityVisible),
			Input: own.Input, Include: own.Include, Columns: []string{},
			Every: time.Hour, // Any interval makes $now the clock.
		}
		capacities := map[string]int{}
		for i := range table.Key {
			capacities[query.KeysParam+strconv.Itoa(i)] = query.MaxKeys
		}
		return question{def: def, table: table, capacities: capacities, policy: entity.Policy, admits: v, form: form}, nil
	}}
}
