package query

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// A query is split along the top-level ANDs of its conditions. Take
//
//	where:   project_id = $p AND NOT closed
//	visible: project_id IN (SELECT project_id FROM member WHERE person_id = $actor.id)
//
// The first clause pins project_id, which is the only column that the last clause reads. So the
// last clause has one value for all rows of the result, and becomes the gate. The shared query has
// the first two clauses, which do not read the actor.

// Split divides a query whose inputs pin every column that some of its rules read. Those rules are
// then one truth value for each actor. If it is true, the query's result is that of Shared, less
// the included rows that fail Checks; otherwise the query selects no row.
type Split struct {
	// Gate has those rules, and the conditions that pin the columns. It takes the query's input.
	Gate *Query
	// Shared is the query without those rules. It reads only SharedParams of the input.
	Shared       *Query
	SharedParams []string
	// Checks has, by the index of each include, the rule that Shared leaves out of it, or nil. Each
	// takes the query's input. The slice is nil if Shared has the rules of all includes.
	Checks []*Query
	// WideChecks are the same rules with a watch for every table. Checks have none for the tables
	// that Shared has proofs of, so these serve where a proof has too many rows.
	WideChecks []*Query
	// Empty is the one row that the query returns if it selects none, or nil. Only totals have one.
	Empty row.Row

	pins []*node
}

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
	checks  []*Query        // by include: those that take the place of rules, or nil
	reads   map[string]bool // the parameters and value tests that the compiler has met
}

// clausesOf returns the operands of a top-level AND.
func clausesOf(e syntax.Expr) []syntax.Expr {
	and, ok := e.(syntax.Logical)
	if !ok || and.Op != "and" {
		return []syntax.Expr{e}
	}
	var all []syntax.Expr
	for _, operand := range and.Args {
		all = append(all, clausesOf(operand)...)
	}
	return all
}

// excerpt returns nil when the whole query is compiled.
func (c *compiler) excerpt() *excerpt { return cmp.Or(c.root, c.q).Definition.excerpt }

// excerptOf compiles the chosen clauses of one of the query's own conditions.
func (c *compiler) excerptOf(e syntax.Expr) *node {
	var parts []*node
	for i, operand := range clausesOf(e) {
		if slices.Contains(c.excerpt().clauses, clause{c.part, i}) {
			parts = append(parts, c.node(operand, false))
		}
		if slices.Contains(c.excerpt().rules, clause{c.part, i}) {
			c.q.accessRules = append(c.q.accessRules, accessRule{c.scope.sources[0], parts[len(parts)-1]})
			c.q.Restricted = true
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
	if !slices.Contains(c.nested.Params, name) {
		c.nested.Params = append(c.nested.Params, name)
	}
}

// actorReads returns what the excerpt reads of the actor.
func (x *excerpt) actorReads() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(x.reads)), func(name string) bool {
		return !strings.HasPrefix(name, actorPrefix)
	})
}

// splitter finds the [Split] of a query.
type splitter struct {
	whole   *Query
	def     Definition // as it was declared
	table   *row.Table // as it was given to the compiler
	catalog Catalog
	// lifted are the checks that the compiled queries leave the rules of their includes to, or nil.
	lifted []*Query
}

// compile compiles some clauses of a definition. It returns nil if that fails, in which case the
// query is simply not split.
func (s splitter) compile(def Definition, table *row.Table, clauses, rules []clause) *Query {
	def.excerpt = &excerpt{whole: s.whole, clauses: clauses, rules: rules, checks: s.lifted, reads: map[string]bool{}}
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
		e, _ := syntax.ParseScaled(text, generatedScale) // the whole query has compiled
		for i := range clausesOf(e) {
			all = append(all, clause{part, i})
		}
	}
	return all
}

// split prefers to keep the rules of includes in the shared query, because checks cost each viewer
// memory and time.
func (s splitter) split() *Split {
	if s.def.SQL != "" || len(s.whole.InnerTables()) == 0 || len(s.whole.ActorParams()) == 0 {
		return nil
	}
	checks := s.checks()
	if len(s.clauses()) < 2 && checks == nil {
		return nil
	}
	d, ok := s.divide()
	if !ok {
		return nil
	}
	var gatedOnly *Split
	if len(d.gated) > 0 {
		gatedOnly = s.assemble(d)
	}
	if gatedOnly != nil && !perActor(gatedOnly) {
		return gatedOnly
	}
	if checks != nil {
		s.lifted = checks
		if checked := s.assemble(d); checked != nil && !perActor(checked) {
			return checked
		}
	}
	if gatedOnly != nil && s.prove() != nil { // Proofs save more than a gate that few can share.
		return nil
	}
	return gatedOnly
}

// perActor reports whether no two actors can have the same shared result.
func perActor(split *Split) bool {
	return slices.Contains(split.SharedParams, actorPrefix+"id")
}

// division sorts the clauses of a query.
type division struct {
	pins    []*node // the compiled form of pinning
	pinning []clause
	gated   []clause
	rest    []clause // those of the shared query, which include pinning
	rules   []clause // those of pinning that count as access rules
}

// divide returns false if a clause does not compile on its own.
func (s splitter) divide() (d division, ok bool) {
	all := s.clauses()
	filters := map[clause]*Query{}
	for _, cl := range all {
		q := s.filter(cl)
		switch {
		case q == nil:
			return d, false
		case q.pinsColumn():
			d.pins = append(d.pins, q.where)
			d.pinning = append(d.pinning, cl)
		default:
			filters[cl] = q
		}
	}
	for _, cl := range all {
		if q := filters[cl]; q != nil && q.gatedBy(d.pins) {
			d.gated = append(d.gated, cl)
		} else {
			d.rest = append(d.rest, cl)
		}
	}
	// A row whose pinned columns change may be hidden by the gate's rules. The shared query has to
	// treat that as a revocation, although it lacks these rules.
	for i, cl := range d.pinning {
		readsPin := func(g clause) bool { return g.part != "where" && filters[g].Filter.Has(d.pins[i].col) }
		if slices.ContainsFunc(d.gated, readsPin) {
			d.rules = append(d.rules, cl)
		}
	}
	return d, true
}

// assemble returns nil if the shared query still tells apart all actors that the gate and the
// checks do. A gate without gated clauses is open, unless the input contradicts itself.
func (s splitter) assemble(d division) *Split {
	gate := s.filter(slices.Concat(d.pinning, d.gated)...)
	shared := s.compile(s.def, s.table, d.rest, d.rules)
	if gate == nil || shared == nil {
		return nil
	}
	private := gate.Definition.excerpt.actorReads()
	for _, check := range s.lifted {
		if check != nil {
			private = append(private, check.Definition.excerpt.actorReads()...)
		}
	}
	reads := shared.Definition.excerpt.reads
	if !slices.ContainsFunc(private, func(name string) bool { return !reads[name] }) {
		return nil
	}
	for _, p := range s.whole.InputParams() {
		reads[p.Name] = true
	}
	checks, err := s.proveChecks(shared)
	if err != nil {
		return nil
	}
	var empty row.Row
	if s.def.Derived() {
		empty = s.whole.sources[0].derived.owner.emptyTotals
	}
	return &Split{
		Empty:        empty,
		Gate:         gate,
		pins:         d.pins,
		Shared:       shared,
		SharedParams: slices.Sorted(maps.Keys(reads)),
		Checks:       checks,
		WideChecks:   s.lifted,
	}
}

// pinsColumn reports whether the predicate is column = value, and no other condition can tell the
// values apart that meet it. A rule could do so under a collation that ignores case or padding.
func (q *Query) pinsColumn() bool {
	n := q.where
	if n.op != opEq || !n.exact || n.bare || n.col2 >= 0 || n.col >= len(q.Table.Columns) {
		return false
	}
	return equalMeansSame(n.collate)
}

func equalMeansSame(c row.Collation) bool { return c == row.C || c == row.CUTF8 || c == row.Locale }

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

// Pinned returns a row of the gate's table with the values that an input pins.
func (s *Split) Pinned(input string) (row.Row, error) {
	given, err := Input{Text: input}.values()
	if err != nil {
		return nil, err
	}
	r := make(row.Row, len(s.Gate.Table.Columns))
	for _, pin := range s.pins {
		r[pin.col], err = given.resolve(pin.arg)
		if err != nil {
			return nil, err
		}
	}
	return r, nil
}
