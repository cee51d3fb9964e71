package write

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/db/dbschema"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/write/exposure"
)

// matcher is the where of a step. It is safe for concurrent use.
type matcher struct {
	// condition has a plain parameter in place of each $step.NAME.column, which references has.
	condition  string
	references map[string]string
	write      *Write
	decider    decider
	compiled   atomic.Pointer[compiledWhere] // nil until it is prepared
}

// compiledWhere is a condition without the rules of its entity.
type compiledWhere struct {
	*query.Query
	of    *declaredQuestion
	reads []query.TableRead // of its subqueries
}

// parseWhere notes the parameters that the condition reads.
func (s *step) parseWhere(all []*step) error {
	if s.Where == "" {
		return nil
	}
	m := &matcher{references: map[string]string{}}
	copied := 0
	for _, t := range sqltext.Significant(s.Where, sqltext.PostgreSQL) {
		if t.Kind != sqltext.Param {
			continue
		}
		if err := s.note(t.Text, all); err != nil {
			return fmt.Errorf("where: %w", err)
		}
		if strings.HasPrefix(t.Text, stepPrefix) {
			name := "_step_" + strconv.Itoa(len(m.references))
			m.references[name] = t.Text
			m.condition += s.Where[copied:t.Pos] + "$" + name
			copied = t.End()
		}
	}
	m.condition += s.Where[copied:]
	s.where = m
	return query.Rule{Name: "condition", Where: m.condition}.Check()
}

// serve names the write whose rows the condition finds.
func (m *matcher) serve(w *Write) {
	m.write = w
	m.decider.db = w.db
	m.decider.define = func(ctx context.Context, described *dbschema.Description) (question, error) {
		table, err := described.Table(ctx, w.table)
		if err != nil {
			return question{}, catalogError(ctx, err)
		}
		return question{table: table, sparse: true, capacities: w.declaredInput().Capacities(), def: query.Definition{
			Name: w.name, Entity: w.entity.Name, Where: m.condition, EntityVisible: w.entity.Visible, Columns: []string{},
			Every: time.Hour, // Any interval makes $now the clock.
		}}, nil
	}
}

func (w *Write) matchers() (all []*matcher) {
	for _, s := range w.steps {
		if s.where != nil {
			all = append(all, s.where)
		}
	}
	return all
}

func (m *matcher) prepare(ctx context.Context) (*compiledWhere, error) {
	if m.write.entity.Policy != nil {
		return nil, misdeclared("where cannot skip the rows that the entity's policy hides: state that rule in visible")
	}
	declared, catalog, err := m.decider.declared(ctx)
	if err != nil {
		return nil, err
	}
	if last := m.compiled.Load(); last != nil && last.of == declared {
		return last, nil
	}
	c := &compiledWhere{of: declared}
	catalog.Limit = func(read query.TableRead) query.PolicyLimit {
		c.reads = append(c.reads, read)
		return query.PolicyLimit{}
	}
	def := declared.def
	def.EntityVisible = ""
	def.Generated = false
	if c.Query, err = query.CompileWith(def, declared.table, catalog); err != nil {
		return nil, err
	}
	for _, read := range c.reads {
		if read.Entity == "" {
			return nil, misdeclared("where reads all of %s, so its count would tell of hidden rows: select FROM VISIBLE and an entity", read.Table)
		}
	}
	m.compiled.Store(c)
	return c, nil
}

// errExposes marks a condition that would tell more than the queries do.
var errExposes = fmt.Errorf("%w: where", query.ErrDefinition)

// checkWhere fails if a count would tell more than the queries do. It takes every guard to allow,
// since those are asked for each call.
func (w *Write) checkWhere(ctx context.Context, shown *exposure.Columns) error {
	var unknown error
	isOpen := func(v *exposure.View, suffices func(*query.Admission) bool) bool {
		if v.Query == nil || isPlain(v) {
			return true
		}
		d := w.newDecider(v, query.AdmissionForm{}) // The node's own writes may have another catalog.
		declared, _, err := d.declared(ctx)
		if err != nil {
			unknown = err
			return false
		}
		admission := declared.compiled.Admission
		return suffices(admission) && v.Query.Policy == nil && len(admission.GuardInput) == 0
	}
	isAllowed := func(*exposure.View) bool { return true }
	for _, m := range w.matchers() {
		if err := m.checkExposure(ctx, shown, isOpen, isAllowed); err != nil {
			return m.write.errorf("%w", cmp.Or(unknown, err))
		}
	}
	return nil
}

// openness reports whether the caller gets a view, and whether its conditions leave enough rows.
type openness func(v *exposure.View, suffices func(*query.Admission) bool) bool

// hasAllRows reports whether a view lacks only rows that no input selects.
func hasAllRows(a *query.Admission) bool { return a.OnlyInputs() }

// isSameForAll reports whether a view has rows, and at most filters them alike for all its users.
func isSameForAll(a *query.Admission) bool { return a.OnlyInputs() || !a.Personal && !a.Never }

// checkExposure fails if the count could reveal a row or a column that no query shows.
// isAllowed reports whether the caller may get any rows of a view.
func (m *matcher) checkExposure(ctx context.Context, shown *exposure.Columns, isOpen openness, isAllowed func(*exposure.View) bool) error {
	c, err := m.prepare(ctx)
	if err != nil {
		return err
	}
	w, uses := m.write, c.Query.Uses()
	hasRule := strings.TrimSpace(w.entity.Visible) != "" || w.secured()
	isForAllUsers := func(v *exposure.View) bool { return isOpen(v, hasAllRows) }
	if !hasRule && !uses.Actor && !slices.ContainsFunc(exposure.Views(shown, w.entity.Name, w.table), isForAllUsers) {
		return fmt.Errorf("%w would match the rows of all users, because only queries restrict %s: give it a visible rule, or compare with $actor",
			errExposes, w.entity.Name)
	}
	for _, probed := range uses.Probed {
		name := probed.Table.Columns[probed.Column].Name
		reveals := fmt.Errorf("%w compares an input with %s.%s, which its count would reveal", errExposes, probed.Table.Table, name)
		entities := c.entitiesOf(probed)
		if len(entities) == 0 {
			return fmt.Errorf("%w: compare a column of an entity", reveals)
		}
		if slices.Contains(probed.Table.Key, probed.Column) {
			continue
		}
		for _, entity := range entities {
			views := exposure.Views(shown, entity, probed.Table.Name)
			isSecret := probed.Table.Columns[probed.Column].Secret
			if isSecret && slices.ContainsFunc(views, func(v *exposure.View) bool { return v.Columns == nil }) {
				return fmt.Errorf("%w, since it looks secret and is withheld: compare a key or, to send it "+
					"to clients, list it in the columns of entity %q", reveals, entity)
			}
			isKnown := func(v *exposure.View) bool { return v.Shows(name) && isAllowed(v) }
			// A total has no rows from which it could keep a column. It counts only against a
			// caller who gets the column from no other view.
			lacking := slices.IndexFunc(views, func(v *exposure.View) bool {
				return !v.Shows(name) && (!isTotal(v) || !slices.ContainsFunc(views, isKnown))
			})
			isCommon := func(v *exposure.View) bool { return v.Shows(name) && isOpen(v, isSameForAll) }
			if lacking >= 0 && !slices.ContainsFunc(views, isCommon) {
				return fmt.Errorf("%w, since %s lacks that column: show it there or in a query that has "+
					"no access condition of its own, or compare a key", reveals, views[lacking])
			}
		}
	}
	return nil
}

func isTotal(v *exposure.View) bool { return v.Query != nil && v.Query.Definition.Derived() }

// entitiesOf returns those through which the condition may read a column. A set has none.
func (c *compiledWhere) entitiesOf(probed query.ProbedColumn) (entities []string) {
	if probed.Own {
		return []string{c.Definition.Entity}
	}
	for _, read := range c.reads {
		if read.Table == probed.Table.Name || read.Table == probed.Table.Identity() {
			entities = append(entities, read.Entity)
		}
	}
	return entities
}

// readsClock reports whether a prepared condition has $now.
func (m *matcher) readsClock() bool {
	c := m.compiled.Load()
	return c != nil && readsClock(c.Query)
}

// describe adds a prepared condition and its inputs to the description of its write.
func (m *matcher) describe(d *Description) {
	c := m.compiled.Load()
	if c == nil {
		return
	}
	for _, p := range c.InputParams() {
		switch {
		case m.references[p.Name] != "":
		case p.List:
			d.Params = withParam(d.Params, Param{Name: p.Name, List: true, Items: []Param{{Type: p.Type}}})
		default:
			d.Params = withParam(d.Params, Param{Name: p.Name, Type: p.Type})
		}
	}
	d.Where = c.Predicate()
	m.nameReferences(d.Where.Where)
}

func (m *matcher) nameReferences(n *query.PredicateNode) {
	n.Param = cmp.Or(m.references[n.Param], n.Param)
	for _, arg := range n.Args {
		m.nameReferences(arg)
	}
}
