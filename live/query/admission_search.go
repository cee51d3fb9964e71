package query

import (
	"encoding/json"
	"slices"
	"strconv"

	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/syntax"
	"github.com/tidewire/tidewire/live/internal/candidates"
	"github.com/tidewire/tidewire/live/internal/plans"
	"github.com/tidewire/tidewire/live/row"
)

// No column can stand for the end of a range, or for an input of a subquery. If the guard may read
// such an input, a second admission keeps the guard's inputs as parameters, and is run with
// candidates for them. This file finds the terms from which those come, and writes the statements
// that read their values for one record.

// maxSamples bounds those statements. Inputs get no values from further terms.
const maxSamples = 16

// sample is a term whose values are read.
type sample struct {
	term   int
	within []*subquery // from the outermost
	result *row.Table
}

// sampler plans the search of an admission.
type sampler struct {
	*compiler
	inputs  []candidates.Input
	samples []sample
}

// planSearch is called while the parameters still say whether they are optional.
func (c *compiler) planSearch(where *node) *plans.InputSearch {
	s := &sampler{compiler: c}
	for _, p := range c.q.params {
		if !isClientInput(p.name) || !c.admission.GuardReads(p.name) {
			continue
		}
		in := candidates.Input{Name: p.name, Type: p.inputType(), List: p.list, Optional: p.spec.Optional || p.spec.Default != nil}
		in.Literals = c.q.literalsComparedWith(p.name)
		if !p.list {
			in.MaxBytes = p.spec.Max
		}
		s.inputs = append(s.inputs, in)
	}
	s.visit(where, nil, true)
	q, samples := c.q, s.samples
	return &plans.InputSearch{
		Inputs:  s.inputs,
		Samples: func(key, actor json.RawMessage) ([]plans.Sample, error) { return q.readSamples(samples, key, actor) },
	}
}

// literalsComparedWith returns, as JSON, the literals of tests such as $view = 'all'.
func (q *Query) literalsComparedWith(input string) (literals []string) {
	for _, t := range q.tests {
		for _, sides := range [][2]syntax.Operand{{t.left, t.right}, {t.right, t.left}} {
			switch literal := sides[1]; {
			case sides[0].Kind != syntax.IsParam || sides[0].Text != input:
			case literal.Kind == syntax.IsString:
				quoted, _ := json.Marshal(literal.Text) // A string always has an encoding.
				literals = append(literals, string(quoted))
			case literal.Kind == syntax.IsNumber:
				literals = append(literals, literal.Text)
			}
		}
	}
	return literals
}

// visit notes the sources in a condition. necessary means that it must hold if its inputs are
// given.
func (s *sampler) visit(n *node, within []*subquery, necessary bool) {
	switch {
	case !n.leaf():
		alternatives := slices.DeleteFunc(slices.Clone(n.kids), func(kid *node) bool { return kid.op == opParamNull })
		for _, kid := range alternatives {
			s.visit(kid, within, necessary && (n.op == opAnd || len(alternatives) == 1))
		}
	case n.op == opExists:
		within = append(slices.Clip(within), n.sub)
		s.visit(n.sub.where, within, necessary)
		if n.sub.link != nil {
			s.visit(n.sub.link, within, necessary)
		}
	case n.sub == nil:
		s.visitTest(n, within, necessary)
	}
}

func (s *sampler) visitTest(n *node, within []*subquery, necessary bool) {
	read := s.q.operandsOf(n)
	for i := range s.inputs {
		if in := &s.inputs[i]; slices.Contains(read.inputs, in.Name) {
			sources := slices.Concat(s.sourcesOf(n, n.col, within), s.sourcesOf(n, n.col2, within))
			in.Sources = append(in.Sources, sources...)
			in.Determined = in.Determined || len(sources) > 0 && necessary && n.col2 < 0 && within == nil
		}
	}
}

func (s *sampler) sourcesOf(n *node, side int, within []*subquery) (sources []candidates.Source) {
	for _, relation := range relationsOf(n, side) {
		for _, term := range s.knowableTerms(n, side, within) {
			if at, ok := s.place(sample{term: term, within: within}); ok {
				sources = append(sources, candidates.Source{Type: s.typ(term), Relation: relation, Sample: at})
			}
		}
	}
	return sources
}

// place returns the position of a sample, unless there are too many.
func (s *sampler) place(from sample) (at int, ok bool) {
	at = slices.IndexFunc(s.samples, func(other sample) bool {
		return other.term == from.term && slices.Equal(other.within, from.within)
	})
	if at < 0 && len(s.samples) < maxSamples {
		at = len(s.samples)
		from.result = &row.Table{Name: plans.NoTable, Engine: s.q.Table.Engine, Columns: []row.Column{{Type: s.typ(from.term)}}}
		s.samples = append(s.samples, from)
	}
	return at, at >= 0
}

// relationsOf says how an input may satisfy a test, given the value of one of its sides.
func relationsOf(n *node, side int) []candidates.Relation {
	switch {
	case n.arg.words, n.op == opLike && (n.arg.substring || n.col2 >= 0): // The input has no wildcards.
		return []candidates.Relation{candidates.Part}
	case side == n.col:
		return relationsToLeft[n.op]
	}
	return relationsToRight[n.op]
}

var (
	relationsToLeft = map[op][]candidates.Relation{
		opEq: {candidates.Equal}, opNotDistinct: {candidates.Equal}, opIn: {candidates.Equal},
		opLt: {candidates.Greater}, opLe: {candidates.AtLeast}, opGt: {candidates.Less}, opGe: {candidates.AtMost},
		opLike: {candidates.Pattern}, opContains: {candidates.Member},
		opTrue: {candidates.Member, candidates.Part}, // an operator such as && or @@
	}
	relationsToRight = map[op][]candidates.Relation{
		opEq: {candidates.Equal}, opNotDistinct: {candidates.Equal},
		opLt: {candidates.Less}, opLe: {candidates.AtMost}, opGt: {candidates.Greater}, opGe: {candidates.AtLeast},
	}
)

// knowableTerms returns the side of a test or, if that has an input itself, its columns. It leaves
// out secrets, whose values the client could not send.
func (s *sampler) knowableTerms(n *node, side int, within []*subquery) []int {
	isUnknown := func(term int) bool { return s.isSecret(term) || s.mayBeOfHiddenRow(term, within) }
	read := &operands{q: s.q}
	read.add(side)
	if len(read.inputs) == 0 && len(read.columns) > 0 && !slices.ContainsFunc(read.columns, isUnknown) {
		return []int{side}
	}
	if n.search != nil && side == n.col && within == nil { // On SQLite, it reads only an index.
		read.columns = nil
		for _, name := range n.search.Columns {
			read.columns = append(read.columns, s.q.Table.Column(name))
		}
	}
	return slices.DeleteFunc(read.columns, func(term int) bool {
		from := s.q.terms[term].source
		inScope := from.index == 0 || slices.ContainsFunc(within, func(sub *subquery) bool { return slices.Contains(sub.sources, from) })
		return !inScope || isUnknown(term)
	})
}

// mayBeOfHiddenRow reports whether a subquery reads a column without the rule of its entity, as for
// the code of somebody else's share link. The key of a junction only names other rows.
func (s *sampler) mayBeOfHiddenRow(term int, within []*subquery) bool {
	from := s.q.terms[term].source
	isJunctionKey := len(from.table.Key) > 1 && slices.Contains(from.table.Key, term-from.base)
	appliesRule := func(sub *subquery) bool { return sub.visible != nil && slices.Equal(sub.sources, []*source{from}) }
	if from.index == 0 || isJunctionKey || slices.ContainsFunc(within, appliesRule) {
		return false
	}
	for _, e := range s.catalog.Entities {
		if e.isOver(from.table) && (e.Visible != "" || e.Policy) {
			return true
		}
	}
	return false
}

// readSamples implements [plans.InputSearch.Samples].
func (q *Query) readSamples(samples []sample, key, actor json.RawMessage) (reads []plans.Sample, err error) {
	in, err := q.Input(key, actor)
	if err != nil {
		return nil, err
	}
	b, err := q.Bind(in)
	if err != nil {
		return nil, err
	}
	for _, s := range samples {
		w := newWriter(b.Guarded())
		w.sample(s)
		reads = append(reads, plans.Sample{SQL: w.String(), Args: w.args, Result: s.result})
	}
	return reads, nil
}

// sample joins the query's table with the subqueries around a term, and selects that.
func (w *writer) sample(s sample) {
	w.nested++
	w.text("SELECT ")
	w.column(s.term)
	w.text(" FROM ")
	w.table(w.q.sources[0])
	w.text(" AS ", sqltext.Quote(w.q.Table.Identity().Table))
	conditions := []*node{w.q.where}
	for _, sub := range s.within {
		for _, inner := range sub.sources {
			w.text(", ")
			w.table(inner)
			w.text(" AS ", inner.alias())
		}
		conditions = append(conditions, sub.where)
		if sub.link != nil {
			conditions = append(conditions, sub.link)
		}
	}
	w.text(" WHERE ")
	w.node(w.q.withoutInputs(conjunction(conditions)))
	w.text(" LIMIT ", strconv.Itoa(candidates.Max))
}

// withoutInputs returns a copy of a condition in which each test of an input holds.
func (q *Query) withoutInputs(n *node) *node {
	if len(q.operandsOf(n).inputs) == 0 {
		return n
	}
	copied := *n
	switch {
	case !n.leaf():
		copied.kids = nil
		for _, kid := range n.kids {
			copied.kids = append(copied.kids, q.withoutInputs(kid))
		}
	case n.op == opExists:
		copied.sub = new(*n.sub)
		copied.sub.where = q.withoutInputs(n.sub.where)
		if len(q.operandsOf(n.sub.link).inputs) > 0 {
			copied.sub.link = nil
		}
	default:
		return conjunction(nil)
	}
	return &copied
}
