package query

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/live/internal/plans"
	"github.com/tidewire/tidewire/live/row"
)

// A query is split along the top-level ANDs of its conditions. Take
//
//	where:   project_id = $p AND NOT closed
//	visible: project_id IN (SELECT project_id FROM member WHERE person_id = $actor.id)
//
// The first clause pins project_id, which is the only column that the last clause reads. So the
// last clause has one value for all rows of the result, and becomes the gate. The shared query has
// the first two clauses, which do not read the actor.

// clause names one operand of the top-level AND of where, visible or the entity's rule.
type clause struct {
	part  string
	index int
}

// ownCondition is one of the three conditions of a definition.
type ownCondition struct {
	part string
	text *string
}

func (d *Definition) conditions() []ownCondition {
	return []ownCondition{{"where", &d.Where}, {"visible", &d.Visible}, {"entity", &d.EntityVisible}}
}

// excerpt makes the compiler leave out clauses of a definition. The result takes the input of the
// whole query, so it has that query's parameters and names for value tests.
type excerpt struct {
	whole   *Query
	clauses []clause        // those that are compiled
	rules   []clause        // those of them that count as access rules, wherever they stand
	reads   map[string]bool // the parameters and value tests that the compiler has met
}

// clausesOf returns the operands of a top-level AND.
func clausesOf(e expr) []expr {
	and, ok := e.(logical)
	if !ok || and.op != "and" {
		return []expr{e}
	}
	var all []expr
	for _, operand := range and.args {
		all = append(all, clausesOf(operand)...)
	}
	return all
}

// excerpt returns nil when the whole query is compiled.
func (c *compiler) excerpt() *excerpt { return cmp.Or(c.root, c.q).Definition.excerpt }

// excerptOf compiles the chosen clauses of one of the query's own conditions.
func (c *compiler) excerptOf(e expr) *node {
	var parts []*node
	for i, operand := range clausesOf(e) {
		if slices.Contains(c.excerpt().clauses, clause{c.part, i}) {
			parts = append(parts, c.node(operand, false))
		}
		if slices.Contains(c.excerpt().rules, clause{c.part, i}) {
			c.q.accessRules = append(c.q.accessRules, accessRule{c.scope.sources[0], parts[len(parts)-1]})
			plans.Of(c.q).Restricted = true
		}
	}
	return conjunction(parts)
}

// noteRead records that the condition which is being compiled reads a member of the input.
func (c *compiler) noteRead(name string) {
	if x := c.excerpt(); x != nil {
		x.reads[name] = true
	}
	if c.nested == nil {
		return
	}
	if plan := plans.Of(c.nested); !slices.Contains(plan.Params, name) {
		plan.Params = append(plan.Params, name)
	}
}

// actorReads returns what the excerpt reads of the actor.
func (x *excerpt) actorReads() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(x.reads)), func(name string) bool {
		return !strings.HasPrefix(name, actorPrefix)
	})
}

// splitter finds the [plans.Split] of a query.
type splitter struct {
	whole   *Query
	def     Definition // as it was declared
	table   *row.Table // as it was given to the compiler
	catalog Catalog
}

// compile compiles some clauses of a definition. It returns nil if that fails, in which case the
// query is simply not split.
func (s splitter) compile(def Definition, table *row.Table, clauses, rules []clause) *Query {
	def.excerpt = &excerpt{whole: s.whole, clauses: clauses, rules: rules, reads: map[string]bool{}}
	for _, condition := range def.conditions() {
		if !slices.ContainsFunc(clauses, func(cl clause) bool { return cl.part == condition.part }) {
			*condition.text = ""
		}
	}
	q, err := CompileWith(def, table, s.catalog)
	if err != nil {
		return nil
	}
	return q
}

// filter compiles some clauses as a query that has nothing else.
func (s splitter) filter(clauses ...clause) *Query {
	def := Definition{
		Name: s.def.Name, Entity: s.def.Entity, Input: s.def.Input, Every: s.def.Every, Columns: []string{},
		Where: s.def.Where, Visible: s.def.Visible, EntityVisible: s.def.EntityVisible,
	}
	if s.def.Derived() {
		return s.compile(def, s.whole.sources[1].table, clauses, nil)
	}
	return s.compile(def, s.table, clauses, nil)
}

func (s splitter) clauses() (all []clause) {
	for _, condition := range s.def.conditions() {
		part, text := condition.part, *condition.text
		if strings.TrimSpace(text) == "" {
			continue
		}
		e, _ := parseWhere(part, text) // the whole query has compiled
		for i := range clausesOf(e) {
			all = append(all, clause{part, i})
		}
	}
	return all
}

func (s splitter) split() *plans.Split[Query] {
	if s.def.SQL != "" || len(s.whole.InnerTables()) == 0 || len(s.whole.ActorParams()) == 0 {
		return nil
	}
	all := s.clauses()
	if len(all) < 2 {
		return nil
	}
	filters := map[clause]*Query{}
	var pins []*node
	var pinning []clause
	for _, cl := range all {
		q := s.filter(cl)
		switch {
		case q == nil:
			return nil
		case q.pinsColumn():
			pins = append(pins, q.where)
			pinning = append(pinning, cl)
		default:
			filters[cl] = q
		}
	}
	var gated, rest []clause
	for _, cl := range all {
		if q := filters[cl]; q != nil && q.gatedBy(pins) {
			gated = append(gated, cl)
		} else {
			rest = append(rest, cl)
		}
	}
	if len(gated) == 0 {
		return nil
	}
	gate := s.filter(slices.Concat(pinning, gated)...)
	// A row whose pinned columns change may be hidden by the gate's rules. The shared query has to
	// treat that as a revocation, although it lacks these rules.
	var rules []clause
	for i, cl := range pinning {
		if slices.ContainsFunc(gated, func(g clause) bool { return g.part != "where" && filters[g].Filter.Has(pins[i].col) }) {
			rules = append(rules, cl)
		}
	}
	shared := s.compile(s.def, s.table, rest, rules)
	if gate == nil || shared == nil {
		return nil
	}
	return s.describe(gate, shared, pins)
}

// describe returns nil if the shared query still tells apart all actors that the gate does.
func (s splitter) describe(gate, shared *Query, pins []*node) *plans.Split[Query] {
	reads := shared.Definition.excerpt.reads
	if !slices.ContainsFunc(gate.Definition.excerpt.actorReads(), func(name string) bool { return !reads[name] }) {
		return nil
	}
	for _, p := range s.whole.InputParams() {
		reads[p.Name] = true
	}
	var empty row.Row
	if s.def.Derived() {
		empty = s.whole.sources[0].derived.owner.emptyTotals
	}
	return &plans.Split[Query]{
		Empty:        empty,
		Gate:         gate,
		Pinned:       func(input string) (row.Row, error) { return pinnedRow(gate.Table, pins, Input{Text: input}) },
		Shared:       shared,
		SharedParams: slices.Sorted(maps.Keys(reads)),
	}
}

// pinsColumn reports whether the predicate is column = value, and no other condition can tell the
// values apart that meet it. A rule could do so under a collation that ignores case or padding.
func (q *Query) pinsColumn() bool {
	n := q.where
	if n.op != opEq || !n.exact || n.bare || n.col2 >= 0 || n.col >= len(q.Table.Columns) {
		return false
	}
	return slices.Contains([]row.Collation{row.C, row.CUTF8, row.Locale}, n.collate)
}

// gatedBy reports whether memory can decide the predicate from the actor and pinned columns.
func (q *Query) gatedBy(pins []*node) bool {
	if q.Class == Rerun || len(q.Definition.excerpt.actorReads()) == 0 {
		return false
	}
	for i := range q.Table.Columns {
		if q.Filter.Has(i) && !slices.ContainsFunc(pins, func(pin *node) bool { return pin.col == i }) {
			return false
		}
	}
	return true
}

func pinnedRow(t *row.Table, pins []*node, in Input) (row.Row, error) {
	given, err := in.values()
	if err != nil {
		return nil, err
	}
	r := make(row.Row, len(t.Columns))
	for _, pin := range pins {
		r[pin.col], err = given.resolve(pin.arg)
		if err != nil {
			return nil, err
		}
	}
	return r, nil
}
